package plane

import (
	"maps"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func follower(batches ...uint64) Spec {
	spec := program("merge")
	spec.AfterBatches = batches
	return spec
}

// ringAllBut rings alarms until only that of a session is left.
func (w *world) ringAllBut(session uint64) {
	for len(w.alarms) > 1 {
		ids := slices.Sorted(maps.Keys(w.alarms))
		w.ring(slices.DeleteFunc(ids, func(id uint64) bool { return id == session })[0])
	}
}

func (w *world) countTasks(is func(Task) bool) int {
	all, _ := w.view().Tasks(0, noLimit)
	return len(slices.DeleteFunc(all, func(t Task) bool { return !is(t) }))
}

func TestFollowersStartAfterAllTasksOfTheirBatches(t *testing.T) {
	const followers = 2*dependentsPerOpMax + 1
	w := newWorld(t)
	w.raiseLevel(level.WayBack)
	session := w.session("peer")
	a := w.submit(program("a"), program("a"), program("a"))
	b := w.submit(program("b"), program("b"))
	w.ok(ended(a+1, w.take(session, a+1), 0))
	w.submit(slices.Repeat([]Spec{follower(a, b)}, followers)...)

	// A retry that comes before the cancellation keeps the followers waiting.
	w.ok(ended(b, w.take(session, b), 1))
	w.fails(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{follower(b)}})
	w.ok(&Retry{b})

	isWaiting := func(t Task) bool { return t.Waits == ForDependency }
	for _, id := range []uint64{a + 2, b, a, b + 1} {
		if n := w.countTasks(isWaiting); n != followers {
			t.Fatalf("%d followers wait before task %d ends", n, id)
		}
		w.ok(ended(id, w.take(session, id), 0))
		w.ringAllBut(session)
	}

	w.submit(follower(a, b))
	if n := w.countTasks(func(t Task) bool { return t.State == TaskPending && t.Waits == ForPeer }); n != followers+1 {
		t.Errorf("%d followers are ready", n)
	}
	if n := w.count(key(keyFollower)) + w.count(key(keyRemainder)); n > 0 {
		t.Errorf("%d records are left", n)
	}
}

// So many followers are cancelled that the failed task would leave the history before the last of them.
func TestOneFailureCancelsAllFollowers(t *testing.T) {
	w := newWorld(t)
	w.raiseLevel(level.WayBack)
	session := w.session("peer")
	batch := w.submit(program("a"), program("a"))
	for range TasksRemembered/TasksAtOnce + 1 {
		w.submit(slices.Repeat([]Spec{follower(batch)}, TasksAtOnce)...)
	}

	w.ok(ended(batch+1, w.take(session, batch+1), 1))
	w.ringAllBut(session)
	if s, _ := w.view().Schedule(); s.Pending != 1 || s.Canceled != TasksRemembered+TasksAtOnce {
		t.Fatalf("%+v", s)
	}

	w.ok(ended(batch, w.take(session, batch), 0))
	w.fails(fault.NotExist, &Retry{batch + 1})
	w.fails(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{follower(batch)}})
}
