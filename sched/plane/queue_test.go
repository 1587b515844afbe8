package plane

import (
	"testing"

	"dfs/net/fault"
)

// A long queue is deleted by several ops. Between them it cannot be created, because the next op would delete it again.
func TestQueueCannotBeCreatedWhileItIsDeleted(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateQueue{Name: "jobs"})
	for range deleteBatchMax + 1 {
		f.mustPropose(&Send{Name: "jobs", Body: []byte("job")})
	}

	if got := f.mustPropose(&DeleteQueue{Name: "jobs", Force: true}).Outcome; got != More {
		t.Fatalf("the first deletion has the outcome %v, want %v", got, More)
	}
	f.requireRefused(fault.Conflict, &CreateQueue{Name: "jobs"})

	f.mustPropose(&DeleteQueue{Name: "jobs"})
	if got := f.mustPropose(&CreateQueue{Name: "jobs"}).Outcome; got == Repeat {
		t.Errorf("after the deletion, creating the queue has the outcome %v, want a new queue", got)
	}
}

func TestDeletingQueueDisarmsAlarmsOfReceivedMessages(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateQueue{Name: "jobs"})
	f.mustPropose(&Send{Name: "jobs", Body: []byte("job")})
	f.mustPropose(&Receive{Name: "jobs"})
	if got := len(f.alarms); got != 1 {
		t.Fatalf("a received message has %d alarms, want 1", got)
	}

	f.mustPropose(&DeleteQueue{Name: "jobs", Force: true})

	if len(f.alarms) > 0 {
		t.Errorf("subscribers still have the alarms %+v, want none", f.alarms)
	}
	if stored, err := f.view().Alarms(); err != nil || len(stored) > 0 {
		t.Errorf("the state has the alarms %+v (error: %v), want none", stored, err)
	}
}
