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
func (f *planeFixture) fireAlarmsExcept(session uint64) {
	for len(f.alarms) > 1 {
		ids := slices.Sorted(maps.Keys(f.alarms))
		f.fireAlarm(slices.DeleteFunc(ids, func(id uint64) bool { return id == session })[0])
	}
}

func (f *planeFixture) countTasks(matches func(Task) bool) int {
	tasks, _ := f.view().Tasks(0, noLimit)
	return len(slices.DeleteFunc(tasks, func(t Task) bool { return !matches(t) }))
}

func TestFollowersStartAfterAllTasksOfTheirBatches(t *testing.T) {
	const followers = 2*dependentsPerOpMax + 1
	f := newFixture(t)
	f.raiseLevel(level.WayBack)
	session := f.openSession("peer")
	a := f.submit(taskSpec("a"), taskSpec("a"), taskSpec("a"))
	b := f.submit(taskSpec("b"), taskSpec("b"))
	f.mustPropose(finishOp(a+1, f.take(session, a+1), 0))
	f.submit(slices.Repeat([]Spec{followerSpec(a, b)}, followers)...)

	// A retry that comes before the cancellation keeps the followers waiting.
	f.mustPropose(finishOp(b, f.take(session, b), 1))
	f.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{followerSpec(b)}})
	f.mustPropose(&Retry{b})

	isWaiting := func(t Task) bool { return t.Waits == ForDependency }
	for _, id := range []uint64{a + 2, b, a, b + 1} {
		if n := f.countTasks(isWaiting); n != followers {
			t.Fatalf("%d followers wait before task %d ends", n, id)
		}
		f.mustPropose(finishOp(id, f.take(session, id), 0))
		f.fireAlarmsExcept(session)
	}

	f.submit(followerSpec(a, b))
	if n := f.countTasks(func(t Task) bool { return t.State == TaskPending && t.Waits == ForPeer }); n != followers+1 {
		t.Errorf("%d followers are ready", n)
	}
	if n := f.countRecords(key(keyFollower)) + f.countRecords(key(keyRemainder)); n > 0 {
		t.Errorf("%d records are left", n)
	}
}

// So many followers are cancelled that the failed task would leave the history before the last of them.
func TestOneFailureCancelsAllFollowers(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.WayBack)
	session := f.openSession("peer")
	batch := f.submit(taskSpec("a"), taskSpec("a"))
	for range TasksRemembered/TasksAtOnce + 1 {
		f.submit(slices.Repeat([]Spec{followerSpec(batch)}, TasksAtOnce)...)
	}

	f.mustPropose(finishOp(batch+1, f.take(session, batch+1), 1))
	f.fireAlarmsExcept(session)
	if s, _ := f.view().Schedule(); s.Pending != 1 || s.Canceled != TasksRemembered+TasksAtOnce {
		t.Fatalf("%+v", s)
	}

	f.mustPropose(finishOp(batch, f.take(session, batch), 0))
	f.requireRefused(fault.NotExist, &Retry{batch + 1})
	f.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{followerSpec(batch)}})
}
