package plane

import (
	"maps"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func followerSpec(batches ...uint64) Spec {
	spec := taskSpec("merge")
	spec.AfterBatches = batches
	return spec
}

// fireAlarmsExcept rings alarms until only that of a session is left.
func (w *planeFixture) fireAlarmsExcept(session uint64) {
	for len(w.alarms) > 1 {
		ids := slices.Sorted(maps.Keys(w.alarms))
		w.fireAlarm(slices.DeleteFunc(ids, func(id uint64) bool { return id == session })[0])
	}
}

func (w *planeFixture) countTasks(is func(Task) bool) int {
	all, _ := w.view().Tasks(0, noLimit)
	return len(slices.DeleteFunc(all, func(t Task) bool { return !is(t) }))
}

func TestFollowersStartAfterAllTasksOfTheirBatches(t *testing.T) {
	const followers = 2*dependentsPerOpMax + 1
	w := newFixture(t)
	w.raiseLevel(level.WayBack)
	session := w.openSession("peer")
	a := w.submit(taskSpec("a"), taskSpec("a"), taskSpec("a"))
	b := w.submit(taskSpec("b"), taskSpec("b"))
	w.mustPropose(finishOp(a+1, w.take(session, a+1), 0))
	w.submit(slices.Repeat([]Spec{followerSpec(a, b)}, followers)...)

	// A retry that comes before the cancellation keeps the followers waiting.
	w.mustPropose(finishOp(b, w.take(session, b), 1))
	w.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{followerSpec(b)}})
	w.mustPropose(&Retry{b})

	isWaiting := func(t Task) bool { return t.Waits == ForDependency }
	for _, id := range []uint64{a + 2, b, a, b + 1} {
		if n := w.countTasks(isWaiting); n != followers {
			t.Fatalf("%d followers wait before task %d ends", n, id)
		}
		w.mustPropose(finishOp(id, w.take(session, id), 0))
		w.fireAlarmsExcept(session)
	}

	w.submit(followerSpec(a, b))
	if n := w.countTasks(func(t Task) bool { return t.State == TaskPending && t.Waits == ForPeer }); n != followers+1 {
		t.Errorf("%d followers are ready", n)
	}
	if n := w.countRecords(key(keyFollower)) + w.countRecords(key(keyRemainder)); n > 0 {
		t.Errorf("%d records are left", n)
	}
}

// So many followers are cancelled that the failed task would leave the history before the last of them.
func TestOneFailureCancelsAllFollowers(t *testing.T) {
	w := newFixture(t)
	w.raiseLevel(level.WayBack)
	session := w.openSession("peer")
	batch := w.submit(taskSpec("a"), taskSpec("a"))
	for range TasksRemembered/TasksAtOnce + 1 {
		w.submit(slices.Repeat([]Spec{followerSpec(batch)}, TasksAtOnce)...)
	}

	w.mustPropose(finishOp(batch+1, w.take(session, batch+1), 1))
	w.fireAlarmsExcept(session)
	if s, _ := w.view().Schedule(); s.Pending != 1 || s.Canceled != TasksRemembered+TasksAtOnce {
		t.Fatalf("%+v", s)
	}

	w.mustPropose(finishOp(batch, w.take(session, batch), 0))
	w.requireRefused(fault.NotExist, &Retry{batch + 1})
	w.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{followerSpec(batch)}})
}
