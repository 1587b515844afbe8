package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func dependentSpec(after ...uint64) Spec {
	spec := taskSpec("stage")
	spec.After = after
	return spec
}

// newFailedStage returns a cluster at this level, a session, and a task that has failed.
func newFailedStage(t *testing.T, format uint32) (f *planeFixture, session, failed uint64) {
	f = newFixture(t)
	f.raiseLevel(format)
	session = f.openSession("peer")
	failed = f.submit(taskSpec("first"))
	f.mustPropose(finishOp(failed, f.take(session, failed), 1))
	return f, session, failed
}

func (f *planeFixture) requireRevived(ids []uint64, want ...uint64) {
	f.t.Helper()
	if got := f.mustPropose(&Revive{IDs: ids}).Tokens; !slices.Equal(got, want) {
		f.t.Fatalf("%v are revived, want %v", got, want)
	}
}

func TestFollowersOfFailedTaskAreAcceptedAndRevivedInOrder(t *testing.T) {
	f, session, first := newFailedStage(t, level.Cooperation)
	second := f.submit(dependentSpec(first), dependentSpec(first))
	third := f.submit(followerSpec(second))
	followers := []uint64{second, second + 1, third}
	if n := f.countTasks(func(t Task) bool { return t.State == TaskCancelled }); n != len(followers) {
		t.Fatalf("%d tasks are cancelled, want %d", n, len(followers))
	}

	f.requireRevived(followers)
	f.mustPropose(&Requeue{first})
	f.requireRevived(followers, followers...)

	for _, want := range [][]uint64{{first}, {second, second + 1}, {third}} {
		if ready := f.readyTasks(); !slices.Equal(ready, want) {
			t.Fatalf("%v are ready, want %v", ready, want)
		}
		for _, id := range want {
			f.mustPropose(finishOp(id, f.take(session, id), 0))
		}
	}
	f.checkTaskInvariants(nil)
}

func TestCancelKeepsFollowerAndItsFollowersFromRevival(t *testing.T) {
	f, _, first := newFailedStage(t, level.Cooperation)
	unwanted := f.submit(dependentSpec(first))
	wanted := f.submit(dependentSpec(first))
	last := f.submit(dependentSpec(unwanted, wanted))

	f.mustPropose(&Cancel{unwanted})
	f.mustPropose(&Requeue{first})

	f.requireRevived([]uint64{unwanted, wanted, last}, wanted)
}

func TestRedundantRetrySucceedsUnlessAnAncestorHasFailed(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.Cooperation)
	session := f.openSession("peer")
	first := f.submit(taskSpec("first"))
	second := f.submit(dependentSpec(first))
	third := f.submit(followerSpec(second))
	f.mustPropose(finishOp(first, f.take(session, first), 1))

	f.requireRefused(fault.Refused, &Requeue{third}) // it is pending until the alarms ring
	f.mustPropose(&Requeue{first})
	f.requireRefused(fault.Conflict, &Retry{second})
	f.requireRefused(fault.Conflict, &RetryWith{ID: second, Memory: 1})

	for _, id := range []uint64{first, second, third} {
		if got := f.mustPropose(&Requeue{third}).Outcome; got != Repeat {
			t.Fatalf("the outcome before task %d runs is %v, want Repeat", id, got)
		}
		f.mustPropose(finishOp(id, f.take(session, id), 0))
	}
	f.mustPropose(&Requeue{third})
	f.requireRefused(fault.Conflict, &Requeue{first})
	if got := f.task(third).State; got != TaskDone {
		t.Errorf("a redundant retry has made the task %s", got)
	}
}

func TestPipelinesKeepTheirRulesBelowCooperation(t *testing.T) {
	f, session, first := newFailedStage(t, level.SafeDefaults)
	f.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{dependentSpec(first)}})
	f.mustPropose(&Requeue{first})
	f.requireRefused(fault.Conflict, &Requeue{first})

	second := f.submit(dependentSpec(first))
	f.mustPropose(finishOp(first, f.take(session, first), 1))
	f.fireAlarmsExcept(session)

	if f.task(first).Retried || f.task(second).Revivable {
		t.Error("a task has a field that release 0.11.0 cannot decode")
	}
}
