package assign

import (
	"cmp"
	"iter"
	"slices"

	"dfs/sched/plane"
)

// ownerQueue has the ready tasks of one member of a task group, or those of all other owners.
type ownerQueue struct {
	waitingTasks   []int  // positions in the order of the discipline
	slotsInUse     uint64 // by its tasks, with the room that is kept for one
	lastStartOrder uint64 // higher if the member's last task began later
}

// fairQueues decides whose task gets the next slot. The discipline decides whether it goes to a member at all, and
// orders each queue. Of the members, the one with the fewest slots gets it.
type fairQueues struct {
	tasks      []plane.Ready
	nonMembers ownerQueue
	members    map[string]*ownerQueue
}

func newFairQueues(tasks []plane.Ready, memberTasks []plane.Task) *fairQueues {
	qs := &fairQueues{tasks: tasks, members: map[string]*ownerQueue{}}
	for i := range tasks {
		q := &qs.nonMembers
		if member := tasks[i].Member(); member != "" {
			if qs.members[member] == nil {
				qs.members[member] = &ownerQueue{}
			}
			q = qs.members[member]
		}
		q.waitingTasks = append(q.waitingTasks, i)
	}

	for _, t := range memberTasks {
		switch q := qs.members[plane.OwnerName(t.Owner)]; {
		case q == nil:
		case t.State == plane.TaskRunning:
			q.slotsInUse += t.Needs().CPUs
		default:
			q.lastStartOrder = t.Token
		}
	}
	return qs
}

// Order yields the IDs of the tasks in the order in which Plan would assign them if every task fitted.
func Order(tasks []plane.Ready, memberTasks []plane.Task) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		queues := newFairQueues(tasks, memberTasks)
		fits := func(*plane.Ready) bool { return true }
		for t := queues.next(fits); t != nil; t = queues.next(fits) {
			if !yield(t.ID) {
				return
			}
		}
	}
}

// next returns the next task that fits, and counts it as running. It returns nil if there is none. A task that does
// not fit is dropped, because a plan only uses up room.
func (qs *fairQueues) next(fits func(*plane.Ready) bool) *plane.Ready {
	var chosen *ownerQueue
	earliest := len(qs.tasks) // of any member
	for _, q := range qs.members {
		if !qs.skipToFitting(q, fits) {
			continue
		}
		earliest = min(earliest, q.waitingTasks[0])
		if chosen == nil || q.goesBefore(chosen) {
			chosen = q
		}
	}

	// The discipline decides between members and other owners: the others win if their task comes before that of any
	// member.
	if q := &qs.nonMembers; qs.skipToFitting(q, fits) && q.waitingTasks[0] < earliest {
		chosen = q
	}
	if chosen == nil {
		return nil
	}

	t := &qs.tasks[chosen.waitingTasks[0]]
	chosen.waitingTasks = chosen.waitingTasks[1:]
	chosen.slotsInUse += t.Needs().CPUs
	return t
}

// uncount is called if the task that next has returned neither gets nor keeps CPUs.
func (qs *fairQueues) uncount(t *plane.Ready) {
	cmp.Or(qs.members[t.Member()], &qs.nonMembers).slotsInUse -= t.Needs().CPUs
}

// skipToFitting drops the tasks before the first one that fits, and reports whether there is one.
func (qs *fairQueues) skipToFitting(q *ownerQueue, fits func(*plane.Ready) bool) bool {
	first := slices.IndexFunc(q.waitingTasks, func(i int) bool { return fits(&qs.tasks[i]) })
	if first < 0 {
		q.waitingTasks = nil
		return false
	}
	q.waitingTasks = q.waitingTasks[first:]
	return true
}

// goesBefore orders two members. With more members than slots, several have no running task whenever a slot is free.
// They then take turns, or a single task would still wait for a whole batch.
func (q *ownerQueue) goesBefore(other *ownerQueue) bool {
	return cmp.Or(
		cmp.Compare(q.slotsInUse, other.slotsInUse),
		cmp.Compare(q.lastStartOrder, other.lastStartOrder),
		cmp.Compare(q.waitingTasks[0], other.waitingTasks[0]),
	) < 0
}
