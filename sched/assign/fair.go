package assign

import (
	"cmp"
	"slices"

	"dfs/sched/plane"
)

// ownerQueue has the ready tasks of one member of a task group, or those of all other owners.
type ownerQueue struct {
	waiting []int  // positions in the order of the discipline
	running int    // tasks that use a CPU slot
	served  uint64 // higher if the member's last task began later
}

// fairQueues decides whose task gets the next slot. The discipline decides whether it goes to a member at all, and
// orders each queue. Of the members, the one with the fewest running tasks gets it.
type fairQueues struct {
	tasks   []plane.Ready
	others  ownerQueue
	members map[string]*ownerQueue
}

func newFairQueues(tasks []plane.Ready, turns []plane.Task) *fairQueues {
	qs := &fairQueues{tasks: tasks, members: map[string]*ownerQueue{}}
	for i := range tasks {
		q := &qs.others
		if member := tasks[i].Member(); member != "" {
			if qs.members[member] == nil {
				qs.members[member] = &ownerQueue{}
			}
			q = qs.members[member]
		}
		q.waiting = append(q.waiting, i)
	}

	for _, t := range turns {
		switch q := qs.members[plane.OwnerName(t.Owner)]; {
		case q == nil:
		case t.State == plane.TaskRunning:
			q.running++
		default:
			q.served = t.Token
		}
	}
	return qs
}

// next returns the next task that fits, and counts it as running. It returns nil if there is none. A task that does
// not fit is dropped, because a plan only uses up room.
func (qs *fairQueues) next(fits func(plane.Ready) bool) *plane.Ready {
	var first *ownerQueue
	earliest := len(qs.tasks) // of any member
	for _, q := range qs.members {
		if !qs.skipToFitting(q, fits) {
			continue
		}
		earliest = min(earliest, q.waiting[0])
		if first == nil || q.goesBefore(first) {
			first = q
		}
	}

	// The discipline decides between members and other owners: the others win if their task comes before that of any
	// member.
	if q := &qs.others; qs.skipToFitting(q, fits) && q.waiting[0] < earliest {
		first = q
	}
	if first == nil {
		return nil
	}

	t := &qs.tasks[first.waiting[0]]
	first.waiting = first.waiting[1:]
	if !t.Terminal {
		first.running++
	}
	return t
}

// skipToFitting drops the tasks before the first one that fits, and reports whether there is one.
func (qs *fairQueues) skipToFitting(q *ownerQueue, fits func(plane.Ready) bool) bool {
	first := slices.IndexFunc(q.waiting, func(i int) bool { return fits(qs.tasks[i]) })
	if first < 0 {
		q.waiting = nil
		return false
	}
	q.waiting = q.waiting[first:]
	return true
}

// goesBefore orders two members. With more members than slots, several have no running task whenever a slot is free.
// They then take turns, or a single task would still wait for a whole batch.
func (q *ownerQueue) goesBefore(other *ownerQueue) bool {
	return cmp.Or(
		cmp.Compare(q.running, other.running),
		cmp.Compare(q.served, other.served),
		cmp.Compare(q.waiting[0], other.waiting[0]),
	) < 0
}
