package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func tasksOf(owner string, n int) *Submit {
	return &Submit{Owner: owner, Program: []byte("x"), Tasks: slices.Repeat([]Spec{program("a")}, n)}
}

// fillQueue submits n tasks of root.
func (w *world) fillQueue(n int) {
	w.t.Helper()
	for ; n > 0; n -= TasksAtOnce {
		w.ok(tasksOf("root", min(n, TasksAtOnce)))
	}
}

func TestEndOfTheQueueIsKeptForOwnersWithFewTasks(t *testing.T) {
	ann := MemberOwner(1000)
	bob := MemberOwner(1001)
	w := newWorld(t)
	w.raiseLevel(level.WayBack)
	w.fillQueue(TasksMax - tasksReserved - FewTasks - 1)

	first := w.ok(tasksOf(ann, FewTasks+1)).ID
	w.fails(fault.Quota, tasksOf(ann, 1))
	w.fails(fault.Quota, tasksOf(bob, FewTasks+1))
	w.ok(tasksOf(bob, FewTasks))
	w.fails(fault.Quota, tasksOf(bob, 1))

	// An ended task makes room, and a retry needs room.
	w.ok(&CancelAll{IDs: []uint64{first, first + 1}})
	w.ok(&Retry{ID: first})
	w.fails(fault.Quota, &Retry{ID: first + 1})

	// Root may fill the end of the queue only while members have run nothing.
	w.ok(tasksOf("root", FewTasks+1))
	w.take(w.session("host-a"), first)
	w.fails(fault.Quota, tasksOf("root", 1))
}

func TestTasksOfAnEarlierLevelAreNotCounted(t *testing.T) {
	ann := MemberOwner(1000)
	w := newWorld(t)
	w.raiseLevel(level.Everyday)
	w.fillQueue(TasksMax - tasksReserved)
	old := w.ok(tasksOf(ann, FewTasks+1)).ID
	if n := w.count(key(keyOpenTasks)); n != 0 {
		t.Fatalf("%d counts below their level", n)
	}

	w.raiseLevel(level.WayBack)
	young := w.ok(tasksOf(ann, 1)).ID
	w.ok(&CancelAll{IDs: []uint64{old, old + 1, young}})
	if n := w.count(key(keyOpenTasks)); n != 0 {
		t.Fatalf("%d counts are left", n)
	}
}
