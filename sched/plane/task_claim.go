package plane

import (
	"fmt"

	"dfs/osmodel/banker"
)

// bankName returns the name of a task in the bank.
func bankName(id uint64) string { return fmt.Sprintf("task %d", id) }

// takeClaims takes all of t's claims from the bank, or none. Granting free units to a task is always safe in the sense
// of Banker's algorithm: the task asks for nothing more, so it can always finish and return them.
func (m *stateMutator) takeClaims(t *Task) bool {
	if len(t.Claims) == 0 {
		return true
	}

	bank := m.loadBank()
	want, err := bank.unitVector(t.Claims)
	if err != nil || len(bank.Processes) >= BankersMax {
		return false
	}

	model, err := bank.Model()
	if err != nil {
		return false
	}
	if err := model.Register(bankName(t.ID), want, make([]int64, len(want))); err != nil {
		return false
	}
	if outcome, err := model.Request(bankName(t.ID), want); err != nil || outcome != banker.Granted {
		return false
	}

	bank.setFromModel(model)
	m.save(key(keyBank), bank)
	m.notifyTopic(TopicBank)
	return true
}

// releaseClaims gives the claims of t back.
func (m *stateMutator) releaseClaims(t *Task) {
	if len(t.Claims) > 0 {
		m.leaveBank(bankName(t.ID))
	}
}

// Free returns the free units of each resource.
func (b *Bank) Free() map[string]int64 {
	free := map[string]int64{}
	for i, name := range b.Types {
		free[name] = b.Total[i]
		for _, p := range b.Processes {
			free[name] -= p.Allocated[i]
		}
	}
	return free
}
