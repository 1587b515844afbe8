package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func sweepSpecs(count int, sweep, maxFailures uint64) []Spec {
	spec := taskSpec("sweep")
	spec.Sweep = sweep
	spec.MaxFailures = maxFailures
	return slices.Repeat([]Spec{spec}, count)
}

func newSweepFixture(t *testing.T) (f *planeFixture, session uint64) {
	f = newFixture(t)
	f.raiseLevel(level.Level28)
	return f, f.openSession("peer")
}

// ringAll lets the alarms of a task ring until none is left.
func (f *planeFixture) ringAll(id uint64) {
	f.t.Helper()
	for f.countRecords(key(keyAlarm, id)) > 0 {
		f.fireAlarm(id)
	}
}

func (f *planeFixture) requireStates(state TaskState, want int) {
	f.t.Helper()
	if got := f.countTasks(func(t Task) bool { return t.State == state }); got != want {
		f.t.Fatalf("%d tasks are %s, want %d", got, state, want)
	}
}

func TestMaxFailuresStopsAllPartsOfOneSweep(t *testing.T) {
	f, session := newSweepFixture(t)
	first := f.submit(sweepSpecs(150, 7, 2)...)
	second := f.submit(sweepSpecs(150, 7, 2)...)
	other := f.submit(sweepSpecs(1, 8, 2)...)
	running := f.take(session, first+1)

	f.mustPropose(finishOp(first, f.take(session, first), 1))
	f.ringAll(first)
	f.requireStates(TaskCancelled, 0)

	f.mustPropose(finishOp(second, f.take(session, second), 1))
	f.ringAll(second)
	f.mustPropose(finishOp(first+1, running, 0))
	f.submit(sweepSpecs(3, 7, 2)...)

	f.requireStates(TaskCancelled, 300)
	f.requireStates(TaskDone, 1)
	if ready := f.readyTasks(); !slices.Equal(ready, []uint64{other}) {
		t.Errorf("%v are ready, want only %d", ready, other)
	}
	f.checkTaskInvariants(nil)
}

func TestNoTaskStartsBeforeTheStopReachesIt(t *testing.T) {
	f, session := newSweepFixture(t)
	first := f.submit(sweepSpecs(2, 0, 1)...)
	f.mustPropose(finishOp(first, f.take(session, first), 1))

	res := f.mustPropose(&Take{Session: session, Peer: "peer", IDs: []uint64{first + 1}, Why: []string{""}})

	if res.Tokens[0] != 0 {
		t.Error("a task of a stopped sweep has started")
	}
	f.requireStates(TaskCancelled, 1)
	f.checkTaskInvariants(nil)
}

func TestFailureWithRetriesLeftDoesNotCount(t *testing.T) {
	f, session := newSweepFixture(t)
	specs := sweepSpecs(2, 7, 1)
	specs[0].Retries = 1
	first := f.submit(specs...)

	f.mustPropose(finishOp(first, f.take(session, first), 1))
	f.ringAll(first)

	f.requireStates(TaskPending, 2)
}

func TestResetFailuresResumesASweep(t *testing.T) {
	f, session := newSweepFixture(t)
	first := f.submit(sweepSpecs(3, 7, 1)...)
	for range 2 {
		f.mustPropose(finishOp(first, f.take(session, first), 1))
		f.ringAll(first)
		f.requireStates(TaskCancelled, 2)
		f.requireRefused(fault.Stale, &Requeue{first + 1})

		f.mustPropose(&ResetFailures{first})
		for id := first; id < first+3; id++ {
			f.mustPropose(&Requeue{id})
		}
		f.requireStates(TaskPending, 3)
	}
	f.checkTaskInvariants(nil)
}

func TestAfterAnyWaitsForTheLastEndOfABatch(t *testing.T) {
	f, session := newSweepFixture(t)
	first := f.submit(taskSpec("a"), taskSpec("b"))
	spec := taskSpec("report")
	spec.AfterAny = []uint64{first}
	followers := 2*dependentsPerOpMax + 1
	f.submit(slices.Repeat([]Spec{spec}, followers)...)
	requireWaiting := func(want int) {
		t.Helper()
		if got := f.countTasks(func(t Task) bool { return t.Waits == ForDependency }); got != want {
			t.Fatalf("%d tasks wait for the batch, want %d", got, want)
		}
	}

	f.mustPropose(finishOp(first, f.take(session, first), 1))
	f.ringAll(first)
	requireWaiting(followers)

	// A retry comes before the alarm of the last end.
	f.mustPropose(&Cancel{first + 1})
	f.mustPropose(&Requeue{first})
	f.ringAll(first + 1)
	requireWaiting(followers)

	f.mustPropose(finishOp(first, f.take(session, first), 1))
	f.ringAll(first)
	f.submit(spec)
	requireWaiting(0)
	f.requireStates(TaskPending, followers+1)
	if n := f.countRecords(key(keyAnyFollower)) + f.countRecords(key(keyUnended)); n > 0 {
		t.Errorf("%d records are left, want none", n)
	}
}

func TestEndingWithoutDetailsNeedsNoNewLevel(t *testing.T) {
	op := &FinishAll{Ends: []Finish{{Ending: Ending{Signal: "SIGSEGV", Replaced: 1}}}}

	DropEndingDetails(op)

	if got := op.level(); got != 0 {
		t.Errorf("the op needs level %d, want none", got)
	}
}
