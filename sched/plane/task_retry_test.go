package plane

import (
	"slices"
	"testing"
	"time"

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

func TestRetryWithChangesOnlyTheGivenLimits(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.SafeDefaults)
	session := f.openSession("peer")
	spec := taskSpec("part")
	spec.Timeout = 5
	spec.Memory = 100
	spec.Same = []byte("digest")
	id := f.submit(spec)
	failAndRetry := func(op *RetryWith) Task {
		f.mustPropose(finishOp(id, f.take(session, id), 1))
		f.mustPropose(op)
		return f.task(id)
	}

	if got := failAndRetry(&RetryWith{ID: id, Memory: 200}); got.Memory != 200 || got.Timeout != 5 || got.CPUs != 0 {
		t.Errorf("with more memory: %+v", got.Spec)
	}
	got := failAndRetry(&RetryWith{ID: id, Timeout: 9, CPUs: 2})
	if got.Memory != 200 || got.Timeout != 9 || got.CPUs != 2 || len(got.Same) > 0 {
		t.Errorf("with more time and CPUs: %+v", got.Spec)
	}

	f.requireRefused(fault.Conflict, &RetryWith{ID: id, Memory: 1})
	for _, op := range []*RetryWith{{Memory: -1}, {Timeout: -1}, {CPUs: CPUsMax + 1}} {
		if err := Check(op); fault.KindOf(err) != fault.Invalid {
			t.Errorf("%+v: %v", op, err)
		}
	}
}

func TestRetryWithCountsAgainstTheQuota(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.SafeDefaults)
	f.mustPropose(&SetQuota{Account: "user:cy", Limits: []Limit{{OfTasks, 3, int64(time.Hour)}}})
	first := f.mustPropose(memberSubmitOp(1002, "cy", 1)).ID
	dependent := memberSubmitOp(1002, "cy", 1)
	dependent.Tasks[0].After = []uint64{first}
	second := f.mustPropose(dependent).ID
	f.mustPropose(&CancelAll{IDs: []uint64{second, first}})

	f.requireRefused(fault.Refused, &RetryWith{ID: second, Memory: 1}) // and so costs nothing
	f.mustPropose(&RetryWith{ID: second, Memory: 1, Now: true})
	f.requireQuotaError("quota user:cy tasks: ", &RetryWith{ID: first, Memory: 1})

	if got := f.task(first); got.State != TaskCancelled || got.Memory != 0 {
		t.Errorf("after a refused retry: %+v", got)
	}
}
