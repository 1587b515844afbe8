package plane

import (
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func submitOpOf(owner string, n int) *Submit {
	return &Submit{Owner: owner, Program: []byte("x"), Tasks: slices.Repeat([]Spec{taskSpec("a")}, n)}
}

// fillQueue submits n tasks of root.
func (w *planeFixture) fillQueue(n int) {
	w.t.Helper()
	for ; n > 0; n -= TasksAtOnce {
		w.mustPropose(submitOpOf("root", min(n, TasksAtOnce)))
	}
}

func TestEndOfTheQueueIsKeptForOwnersWithFewTasks(t *testing.T) {
	ann := MemberOwner(1000)
	bob := MemberOwner(1001)
	w := newFixture(t)
	w.raiseLevel(level.WayBack)
	w.fillQueue(TasksMax - tasksReserved - FewTasks - 1)

	first := w.mustPropose(submitOpOf(ann, FewTasks+1)).ID
	w.requireRefused(fault.Quota, submitOpOf(ann, 1))
	w.requireRefused(fault.Quota, submitOpOf(bob, FewTasks+1))
	w.mustPropose(submitOpOf(bob, FewTasks))
	w.requireRefused(fault.Quota, submitOpOf(bob, 1))

	// An ended task makes room, and a retry needs room.
	w.mustPropose(&CancelAll{IDs: []uint64{first, first + 1}})
	w.mustPropose(&Retry{ID: first})
	w.requireRefused(fault.Quota, &Retry{ID: first + 1})

	// Root may fill the end of the queue only while members have run nothing.
	w.mustPropose(submitOpOf("root", FewTasks+1))
	w.take(w.openSession("host-a"), first)
	w.requireRefused(fault.Quota, submitOpOf("root", 1))
}

func TestTasksOfAnEarlierLevelAreNotCounted(t *testing.T) {
	ann := MemberOwner(1000)
	w := newFixture(t)
	w.raiseLevel(level.Everyday)
	w.fillQueue(TasksMax - tasksReserved)
	old := w.mustPropose(submitOpOf(ann, FewTasks+1)).ID
	if n := w.countRecords(key(keyOpenTasks)); n != 0 {
		t.Fatalf("%d counts below their level", n)
	}

	w.raiseLevel(level.WayBack)
	young := w.mustPropose(submitOpOf(ann, 1)).ID
	w.mustPropose(&CancelAll{IDs: []uint64{old, old + 1, young}})
	if n := w.countRecords(key(keyOpenTasks)); n != 0 {
		t.Fatalf("%d counts are left", n)
	}
}
