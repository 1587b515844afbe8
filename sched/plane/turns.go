package plane

import (
	"maps"
	"slices"

	"dfs/cluster/level"
)

// The key of a member's last turn, since level.Everyday.
//
//	03 'K' member    the fencing token of the member's newest attempt
const keyTurn = 'K'

// recordMemberTurn records that an attempt of t has begun.
func (m *stateMutator) recordMemberTurn(t *Task) {
	if IsMember(t.Owner) && m.hasLevel(level.Everyday) {
		m.save(key(keyTurn, OwnerName(t.Owner)), new(countRecord(t.Token)))
	}
}

// memberSlotUsage returns the facts by which slots are shared, if several members of a task group have ready tasks.
// There is a running Task with the CPUs of each attempt of a member, and a pending Task with the Token of each waiting
// member's last turn. Of the other fields, only Owner is set.
func (v View) memberSlotUsage(work []Ready, attempts []Attempt) (turns []Task, err error) {
	waitingMembers := map[string]bool{}
	for i := range work {
		if member := work[i].Member(); member != "" {
			waitingMembers[member] = true
		}
	}
	if len(waitingMembers) < 2 {
		return nil, nil
	}

	for _, member := range slices.Sorted(maps.Keys(waitingMembers)) {
		var lastToken countRecord
		if _, err := loadRecord(v.reader, key(keyTurn, member), &lastToken); err != nil {
			return nil, err
		}
		turns = append(turns, Task{Owner: memberPrefix + member, Token: uint64(lastToken)})
	}

	for _, a := range attempts {
		t, err := v.Task(a.ID)
		if err != nil {
			return nil, err
		}
		if IsMember(t.Owner) && a.Needs().CPUs > 0 {
			turns = append(turns, Task{Owner: t.Owner, State: TaskRunning, Spec: Spec{CPUs: a.CPUs}})
		}
	}
	return turns, nil
}
