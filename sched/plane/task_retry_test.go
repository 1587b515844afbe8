package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func TestRequeueWaitsAgainAndRetryDoesNot(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.TrueResults)
	session := f.openSession("peer")
	part := f.submit(taskSpec("part"))
	dependent := taskSpec("merge")
	dependent.After = []uint64{part}
	merge := f.submit(dependent, followerSpec(part), dependent)
	f.mustPropose(finishOp(part, f.take(session, part), 1))
	f.fireAlarmsExcept(session)

	f.requireRefused(fault.Refused, &Requeue{merge})
	f.requireRefused(fault.Refused, &Requeue{merge + 1})
	f.mustPropose(&Requeue{part})
	f.mustPropose(&Requeue{merge})
	f.mustPropose(&Requeue{merge + 1})
	f.mustPropose(&Retry{merge + 2})
	if ready := f.readyTasks(); !slices.Equal(ready, []uint64{part, merge + 2}) {
		t.Fatalf("%v are ready", ready)
	}

	f.mustPropose(finishOp(part, f.take(session, part), 0))
	if ready := f.readyTasks(); len(ready) != 3 {
		t.Errorf("%v are ready", ready)
	}
}

func TestForgottenDependencyBlocksOnlyUnstartedTasks(t *testing.T) {
	testenv.NeedAll(t, "it fills the history")
	f := newFixture(t)
	f.raiseLevel(level.TrueResults)
	session := f.openSession("peer")
	part := f.submit(taskSpec("part"))
	dependent := taskSpec("merge")
	dependent.After = []uint64{part}
	merge := f.submit(dependent, dependent, followerSpec(part))
	f.mustPropose(finishOp(part, f.take(session, part), 0))

	for range TasksRemembered / TasksAtOnce {
		first := f.submit(slices.Repeat([]Spec{taskSpec("other")}, TasksAtOnce)...)
		cancel := &CancelAll{}
		for i := range uint64(TasksAtOnce) {
			cancel.IDs = append(cancel.IDs, first+i)
		}
		f.mustPropose(cancel)
	}

	f.mustPropose(finishOp(merge, f.take(session, merge), 1))
	f.mustPropose(&CancelAll{IDs: []uint64{merge + 1, merge + 2}})

	f.mustPropose(&Requeue{merge})
	f.requireRefused(fault.Refused, &Requeue{merge + 1})
	f.requireRefused(fault.Refused, &Requeue{merge + 2})
}
