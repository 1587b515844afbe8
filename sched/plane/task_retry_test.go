package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func TestRequeueWaitsAgainAndRetryDoesNot(t *testing.T) {
	w := newWorld(t)
	w.raiseLevel(level.TrueResults)
	session := w.session("peer")
	part := w.submit(program("part"))
	after := program("merge")
	after.After = []uint64{part}
	merge := w.submit(after, follower(part), after)
	w.ok(ended(part, w.take(session, part), 1))
	w.ringAllBut(session)

	w.fails(fault.Refused, &Requeue{merge})
	w.fails(fault.Refused, &Requeue{merge + 1})
	w.ok(&Requeue{part})
	w.ok(&Requeue{merge})
	w.ok(&Requeue{merge + 1})
	w.ok(&Retry{merge + 2})
	if ready := w.work(); !slices.Equal(ready, []uint64{part, merge + 2}) {
		t.Fatalf("%v are ready", ready)
	}

	w.ok(ended(part, w.take(session, part), 0))
	if ready := w.work(); len(ready) != 3 {
		t.Errorf("%v are ready", ready)
	}
}

func TestAForgottenDependencyHoldsBackOnlyTasksThatNeverStarted(t *testing.T) {
	testenv.NeedAll(t, "it fills the history")
	w := newWorld(t)
	w.raiseLevel(level.TrueResults)
	session := w.session("peer")
	part := w.submit(program("part"))
	after := program("merge")
	after.After = []uint64{part}
	merge := w.submit(after, after, follower(part))
	w.ok(ended(part, w.take(session, part), 0))
	for range TasksRemembered / TasksAtOnce {
		first := w.submit(slices.Repeat([]Spec{program("other")}, TasksAtOnce)...)
		cancel := &CancelAll{}
		for i := range uint64(TasksAtOnce) {
			cancel.IDs = append(cancel.IDs, first+i)
		}
		w.ok(cancel)
	}
	w.ok(ended(merge, w.take(session, merge), 1))
	w.ok(&CancelAll{IDs: []uint64{merge + 1, merge + 2}})

	w.ok(&Requeue{merge})
	w.fails(fault.Refused, &Requeue{merge + 1})
	w.fails(fault.Refused, &Requeue{merge + 2})
}
