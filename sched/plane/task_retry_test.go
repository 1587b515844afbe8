package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func TestRequeueWaitsAgainAndRetryDoesNot(t *testing.T) {
	w := newFixture(t)
	w.raiseLevel(level.TrueResults)
	session := w.openSession("peer")
	part := w.submit(taskSpec("part"))
	after := taskSpec("merge")
	after.After = []uint64{part}
	merge := w.submit(after, followerSpec(part), after)
	w.mustPropose(finishOp(part, w.take(session, part), 1))
	w.fireAlarmsExcept(session)

	w.requireRefused(fault.Refused, &Requeue{merge})
	w.requireRefused(fault.Refused, &Requeue{merge + 1})
	w.mustPropose(&Requeue{part})
	w.mustPropose(&Requeue{merge})
	w.mustPropose(&Requeue{merge + 1})
	w.mustPropose(&Retry{merge + 2})
	if ready := w.readyTasks(); !slices.Equal(ready, []uint64{part, merge + 2}) {
		t.Fatalf("%v are ready", ready)
	}

	w.mustPropose(finishOp(part, w.take(session, part), 0))
	if ready := w.readyTasks(); len(ready) != 3 {
		t.Errorf("%v are ready", ready)
	}
}

func TestForgottenDependencyBlocksOnlyUnstartedTasks(t *testing.T) {
	testenv.NeedAll(t, "it fills the history")
	w := newFixture(t)
	w.raiseLevel(level.TrueResults)
	session := w.openSession("peer")
	part := w.submit(taskSpec("part"))
	after := taskSpec("merge")
	after.After = []uint64{part}
	merge := w.submit(after, after, followerSpec(part))
	w.mustPropose(finishOp(part, w.take(session, part), 0))

	for range TasksRemembered / TasksAtOnce {
		first := w.submit(slices.Repeat([]Spec{taskSpec("other")}, TasksAtOnce)...)
		cancel := &CancelAll{}
		for i := range uint64(TasksAtOnce) {
			cancel.IDs = append(cancel.IDs, first+i)
		}
		w.mustPropose(cancel)
	}

	w.mustPropose(finishOp(merge, w.take(session, merge), 1))
	w.mustPropose(&CancelAll{IDs: []uint64{merge + 1, merge + 2}})

	w.mustPropose(&Requeue{merge})
	w.requireRefused(fault.Refused, &Requeue{merge + 1})
	w.requireRefused(fault.Refused, &Requeue{merge + 2})
}
