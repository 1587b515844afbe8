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
func (f *planeFixture) fillQueue(n int) {
	f.t.Helper()
	for ; n > 0; n -= TasksAtOnce {
		f.mustPropose(submitOpOf("root", min(n, TasksAtOnce)))
	}
}

func TestEndOfTheQueueIsKeptForOwnersWithFewTasks(t *testing.T) {
	ann := MemberOwner(1000)
	bob := MemberOwner(1001)
	f := newFixture(t)
	f.raiseLevel(level.WayBack)
	f.fillQueue(TasksMax - tasksReserved - FewTasks - 1)

	first := f.mustPropose(submitOpOf(ann, FewTasks+1)).ID
	f.requireRefused(fault.Quota, submitOpOf(ann, 1))
	f.requireRefused(fault.Quota, submitOpOf(bob, FewTasks+1))
	f.mustPropose(submitOpOf(bob, FewTasks))
	f.requireRefused(fault.Quota, submitOpOf(bob, 1))

	// An ended task makes room, and a retry needs room.
	f.mustPropose(&CancelAll{IDs: []uint64{first, first + 1}})
	f.mustPropose(&Retry{ID: first})
	f.requireRefused(fault.Quota, &Retry{ID: first + 1})

	// Root may fill the end of the queue only while members have run nothing.
	f.mustPropose(submitOpOf("root", FewTasks+1))
	f.take(f.openSession("host-a"), first)
	f.requireRefused(fault.Quota, submitOpOf("root", 1))
}

func TestTasksOfAnEarlierLevelAreNotCounted(t *testing.T) {
	ann := MemberOwner(1000)
	f := newFixture(t)
	f.raiseLevel(level.Everyday)
	f.fillQueue(TasksMax - tasksReserved)
	oldTask := f.mustPropose(submitOpOf(ann, FewTasks+1)).ID
	if n := f.countRecords(key(keyOpenTasks)); n != 0 {
		t.Fatalf("%d counts below their level", n)
	}

	f.raiseLevel(level.WayBack)
	newTask := f.mustPropose(submitOpOf(ann, 1)).ID
	f.mustPropose(&CancelAll{IDs: []uint64{oldTask, oldTask + 1, newTask}})
	if n := f.countRecords(key(keyOpenTasks)); n != 0 {
		t.Fatalf("%d counts are left", n)
	}
}
