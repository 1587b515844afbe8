package worker

import (
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/sched/plane"
)

// slowToFreeze is a process that needs a second to stop, as on a busy machine.
type slowToFreeze struct {
	Process
	isFrozen bool // guarded by the lock of its attemptCPUSlotState
}

func (p *slowToFreeze) Freeze() error {
	time.Sleep(time.Second)
	p.isFrozen = true
	return nil
}

func (p *slowToFreeze) Thaw() error {
	p.isFrozen = false
	return nil
}

func (p *slowToFreeze) CPU() time.Duration { return 0 }

func TestAttemptGetsAnotherTurnIfAllOthersEndWhileItFreezes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const quantum = 50 * time.Millisecond
		slots := newCPUSlotScheduler()
		slots.setSlots(2)
		if err := slots.setDiscipline(plane.Schedule{Discipline: "rr", Quantum: int64(quantum)}); err != nil {
			t.Fatal(err)
		}
		go slots.run(t.Context())

		start := func(id string) *attemptCPUSlotState {
			state, err := slots.awaitSlot(t.Context(), id, plane.Task{})
			if err != nil {
				t.Fatal(err)
			}
			return state
		}

		process := &slowToFreeze{}
		slow := start("slow")
		slow.setProcess(process)
		time.Sleep(quantum / 2)
		start("second")
		start("third") // it ends the turn of "slow", but gets the slot of "second"

		slots.removeAttempt("second")
		slots.removeAttempt("third")
		time.Sleep(time.Minute)

		slow.mu.Lock()
		defer slow.mu.Unlock()
		if process.isFrozen {
			t.Error("the only attempt is frozen, although both slots are free")
		}
	})
}
