package assign

import (
	"fmt"
	"slices"
	"strings"

	"dfs/net/plural"
	"dfs/sched/plane"
)

// load is what tasks take of a peer.
type load struct {
	slots, memory uint64
	isWide        bool // a task has several slots
}

func loadOf(t *plane.Ready) load {
	l := load{slots: t.Slots(), isWide: t.CPUs > 1}
	if t.Reserves {
		l.memory = uint64(t.Memory)
	}
	return l
}

func (l load) plus(other load) load {
	return load{l.slots + other.slots, l.memory + other.memory, l.isWide || other.isWide}
}

// keptRoom is the room that a peer keeps for a large task, which fits nowhere yet. Without it, small tasks would take
// every slot that becomes free.
type keptRoom struct {
	task uint64 // 0: none
	load load
	all  bool // the task needs memory that tasks without a reservation use, so the peer takes none of these either

	choice *keeperChoice // nil if there is nothing to record
}

// KeepsRoomFor returns the task for which Plan has kept room on c, or 0.
func (c *CandidatePeer) KeepsRoomFor() uint64 { return c.kept.task }

func (c *CandidatePeer) load() load { return load{c.Running, c.Reserved, c.hasWideTask} }

// slotsFor returns the number of slots that the tasks of c may have together. A peer takes short tasks in advance, but
// not beside a wide one: they could get its slots first.
func (c *CandidatePeer) slotsFor(l load) uint64 {
	if l.isWide && !c.isTimeSliced {
		return min(c.Capacity, c.Slots)
	}
	return c.Capacity
}

// hasSlots reports whether c has the slots for need, beside others.
func (c *CandidatePeer) hasSlots(need, others load) bool {
	sum := need.plus(others)
	return need.slots == 0 || sum.slots <= c.slotsFor(sum)
}

// hasMemory reports whether c has the memory for need, beside others.
func (c *CandidatePeer) hasMemory(need, others load) bool {
	return need.memory == 0 || need.memory+others.memory <= c.Reservable()
}

// lacksRoom says why t does not fit beside the tasks of c, or returns "".
func (c *CandidatePeer) lacksRoom(t *plane.Ready) string {
	need := loadOf(t)
	switch {
	case t.Terminal && c.Terminals >= terminalsMax:
		return fmt.Sprintf("it has %d tasks at terminals, and capacity for %d", c.Terminals, terminalsMax)
	case !c.hasSlots(need, c.load()) && (need.isWide || c.hasWideTask):
		return fmt.Sprintf("its tasks use %d of %d CPUs, and the task needs %d", c.Running,
			c.slotsFor(load{isWide: true}), need.slots)
	case !c.hasSlots(need, c.load()):
		return fmt.Sprintf("it has %s, and capacity for %d", plural.Count(c.Running, "task", "tasks"), c.Capacity)
	case !c.hasMemory(need, c.load()):
		return fmt.Sprintf("its tasks have reserved %d of %d MiB of memory, and the task needs %d", c.Reserved>>20,
			c.Reservable()>>20, need.memory>>20)
	case c.KeepsOut(*t):
		return fmt.Sprintf("it reserves its capacity for task %d, which is larger and comes first", c.kept.task)
	}
	return ""
}

// KeepsOut reports whether t would use room that c keeps for another task. The child of a running task may do so,
// because its parent may wait for it, and the large task for the parent.
func (c *CandidatePeer) KeepsOut(t plane.Ready) bool {
	if c.kept.task == 0 || c.kept.task == t.ID || (t.Parent != 0 && c.runningPIDs[t.Parent]) {
		return false
	}
	need := loadOf(&t)
	others := c.load().plus(c.kept.load)
	return (c.kept.all && need != load{}) || !c.hasSlots(need, others) || !c.hasMemory(need, others)
}

// lacksSize says why t would not fit on c even without other tasks, or returns "".
func (c *CandidatePeer) lacksSize(t *plane.Ready) string {
	switch {
	case t.CPUs > c.Slots:
		return fmt.Sprintf("it gives tasks %d CPUs, and the task needs %d", c.Slots, t.CPUs)
	case t.Reserves && uint64(t.Memory) > c.ReservableWhenEmpty():
		return fmt.Sprintf("it has %d MiB of memory for tasks, and the task needs %d", c.ReservableWhenEmpty()>>20,
			t.Memory>>20)
	case !t.Reserves && t.Memory > 0 && uint64(t.Memory) > c.Memory:
		return fmt.Sprintf("it has %d MiB of memory free, the task may need %d", c.Memory>>20, t.Memory>>20)
	}
	return ""
}

// emptied returns c as it would be without tasks.
func (c *CandidatePeer) emptied() *CandidatePeer {
	empty := &CandidatePeer{Report: c.Report}
	empty.Memory = c.ReservableWhenEmpty()
	return empty
}

// FitsWhenEmpty reports whether c could run t if it had no other tasks.
func (c *CandidatePeer) FitsWhenEmpty(t plane.Ready) bool { return !c.emptied().Refuses(t) }

// FitsNoPeer reports whether t has a size, and no peer that answers could run it even without other tasks.
func FitsNoPeer(t plane.Ready, peers []CandidatePeer) bool {
	return t.IsLarge() && !slices.ContainsFunc(peers, func(p CandidatePeer) bool { return p.FitsWhenEmpty(t) })
}

// LastingRefusals says for each peer why it could not run t even without other tasks. It returns nil if a peer could,
// or if none answers. A peer that is away is judged by its last report, if it has one.
func LastingRefusals(t plane.Ready, reports []plane.Report) (reasons []string) {
	anyAnswers := false
	for _, report := range reports {
		if report.Capacity == 0 || (t.OnlyPeer != "" && t.OnlyPeer != report.Peer) {
			continue
		}
		anyAnswers = anyAnswers || report.Available

		report.Available = true
		peer := (&CandidatePeer{Report: report}).emptied()
		if !peer.Refuses(t) {
			return nil
		}
		reasons = append(reasons, report.Peer+": "+strings.Join(slices.Collect(peer.Refusals(t)), "; "))
	}

	if !anyAnswers {
		return nil
	}
	return reasons
}
