package assign

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"dfs/net/plural"
	"dfs/sched/plane"
)

// load is what tasks take of a peer.
type load struct {
	plane.Resources
	isWide bool // a task has several slots
}

func loadOf(needs plane.Resources) load { return load{needs, needs.CPUs > 1} }

func (l load) plus(other load) load {
	return load{l.Plus(other.Resources), l.isWide || other.isWide}
}

// keptRoom is the room that a peer keeps for a large task, which fits nowhere yet. Without it, small tasks would take
// every slot that becomes free.
type keptRoom struct {
	task uint64 // 0: none
	load load
	all  bool // the task needs memory that tasks without a reservation use, so the peer takes none of these either
}

// KeepsRoomFor returns the task for which Plan has kept room on c, or 0.
func (c *CandidatePeer) KeepsRoomFor() uint64 { return c.kept.task }

// offerFor returns the resources that the tasks of c may have together. A peer takes short tasks in advance, but not
// beside a wide one: they could get its slots first.
func (c *CandidatePeer) offerFor(anyIsWide bool) plane.Resources {
	offer := c.Offer()
	offer.CPUs = c.Capacity
	if anyIsWide && !c.isTimeSliced {
		offer.CPUs = min(c.Capacity, c.Slots)
	}
	return offer
}

// fits reports whether c has room for need, beside others.
func (c *CandidatePeer) fits(need, others load) bool {
	return c.offerFor(need.isWide || others.isWide).Fits(need.Resources, others.Resources)
}

// lacksRoom says why t does not fit beside the tasks of c, or returns "".
func (c *CandidatePeer) lacksRoom(t *plane.Ready, need load) string {
	anyIsWide := need.isWide || c.running.isWide
	offer := c.offerFor(anyIsWide)
	isBusy := !offer.Fits(need.Resources, c.running.Resources)
	switch {
	case t.Terminal && c.Terminals >= terminalsMax:
		return fmt.Sprintf("it has %d tasks at terminals, and capacity for %d", c.Terminals, terminalsMax)
	case !c.hasCardsFor(t):
		return c.explainTakenCards(t)
	case isBusy && !anyIsWide && !offer.Fits(plane.Resources{CPUs: need.CPUs}, c.running.Resources):
		return fmt.Sprintf("it has %s, and capacity for %d", plural.Count(c.SlotsInUse(), "task", "tasks"), c.Capacity)
	case isBusy:
		return offer.TooBusy(need.Resources, c.running.Resources)
	case c.KeepsOut(*t):
		return fmt.Sprintf("it reserves its capacity for task %d, which is larger and comes first", c.kept.task)
	}
	return ""
}

// KeepsOut reports whether t would use room that c keeps for another task. The child of a running task may do so,
// because its parent may wait for it, and the large task for the parent.
func (c *CandidatePeer) KeepsOut(t plane.Ready) bool {
	if c.kept.task == 0 || c.kept.task == t.ID || c.isParentRunning(&t) {
		return false
	}
	need := loadOf(t.Needs())
	return (c.kept.all && need != load{}) || !c.fits(need, c.running.plus(c.kept.load))
}

func (c *CandidatePeer) isParentRunning(t *plane.Ready) bool {
	return t.Parent != 0 && c.runningPIDs[t.Parent]
}

// lacksSize says why t would not fit on c even without other tasks, or returns "".
func (c *CandidatePeer) lacksSize(t *plane.Ready, needs plane.Resources) string {
	reason := cmp.Or(c.lacksCards(t), c.OfferWhenEmpty().TooSmall(needs))
	if reason == "" && !t.Reserves && t.Memory > 0 && uint64(t.Memory) > c.Memory {
		return fmt.Sprintf("it has %d MiB of memory free, the task may need %d", c.Memory>>20, t.Memory>>20)
	}
	return reason
}

// emptied returns c as it would be without tasks.
func (c *CandidatePeer) emptied() *CandidatePeer {
	empty := &CandidatePeer{Report: c.Report}
	empty.Memory = c.OfferWhenEmpty().Memory
	empty.TaskMemory = plane.TaskMemory{Limit: c.TaskMemory.Limit}
	return empty
}

// FitsWhenEmpty reports whether c could run t if it had no other tasks.
func (c *CandidatePeer) FitsWhenEmpty(t plane.Ready) bool { return !c.emptied().Refuses(t) }

// FitsNoPeer reports whether t has a size, and no peer that answers could run it even without other tasks.
func FitsNoPeer(t plane.Ready, peers []CandidatePeer) bool {
	return t.Needs().IsLarge() &&
		!slices.ContainsFunc(peers, func(p CandidatePeer) bool { return p.FitsWhenEmpty(t) })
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
