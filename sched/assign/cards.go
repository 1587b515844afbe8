package assign

import (
	"fmt"
	"slices"
	"strings"

	"dfs/net/plural"
	"dfs/sched/gpu"
	"dfs/sched/plane"
)

// keptCards are the cards that a peer keeps for waiting tasks.
type keptCards struct {
	cards gpu.Set
	tasks []uint64

	awaited gpu.Set // the cards, free or not, that suit an unbound task for which the peer collects cards
}

// MarkTaken tells c of cards that are in use, although the log lists no attempt for them.
func (c *CandidatePeer) MarkTaken(cards gpu.Set) { c.takenCards |= cards }

// matchingCards returns the cards of c that t could use, free or not.
func (c *CandidatePeer) matchingCards(t *plane.Ready) gpu.Set {
	return plane.CardsOfType(c.Record.Cards, t.GPUType)
}

// freeCards returns the cards of c that t may take now. The child of a running task may take kept cards; see KeepsOut.
func (c *CandidatePeer) freeCards(t *plane.Ready) gpu.Set {
	free := c.matchingCards(t) &^ c.takenCards
	if c.isParentRunning(t) {
		return free
	}
	return free &^ c.keptCards.cards
}

// missingCards returns how many more cards of c must become free for t.
func (c *CandidatePeer) missingCards(t *plane.Ready) int {
	return max(int(t.GPUs)-c.freeCards(t).Len(), 0)
}

func (c *CandidatePeer) hasCardsFor(t *plane.Ready) bool {
	return t.GPUs == 0 || c.missingCards(t) == 0
}

// LacksCards says why a member has too few cards for t, by its record, or returns "".
func LacksCards(member plane.Report, t plane.Ready) string {
	return (&CandidatePeer{Report: member}).lacksCards(&t)
}

// lacksCards says why c has too few cards for t even without other tasks, or returns "".
func (c *CandidatePeer) lacksCards(t *plane.Ready) string {
	if t.GPUs == 0 || uint64(c.matchingCards(t).Len()) >= t.GPUs {
		return ""
	}
	if len(c.Record.Cards) == 0 {
		return "it offers no GPUs: dfsd doctor, on that peer"
	}

	var names []string
	for _, card := range c.Record.Cards {
		names = append(names, card.Name)
	}
	slices.Sort(names)
	return fmt.Sprintf("it offers %s (%s), and the task needs %s", plural.Count(len(names), "GPU", "GPUs"),
		strings.Join(slices.Compact(names), ", "), describeNeed(t))
}

// explainTakenCards says why t must wait for cards of c.
func (c *CandidatePeer) explainTakenCards(t *plane.Ready) string {
	matching := c.matchingCards(t)
	taken := matching &^ c.freeCards(t)
	return fmt.Sprintf("its tasks use %d of %d suitable GPUs (index %v), and the task needs %s", taken.Len(),
		matching.Len(), taken, describeNeed(t))
}

func describeNeed(t *plane.Ready) string {
	if t.GPUType == "" {
		return fmt.Sprint(t.GPUs)
	}
	return fmt.Sprintf("%d of the type %q", t.GPUs, t.GPUType)
}

// KeepsCardsFor returns the tasks for which Plan has kept cards on c that t could use.
func (c *CandidatePeer) KeepsCardsFor(t plane.Ready) []uint64 {
	if t.GPUs == 0 || c.matchingCards(&t)&c.keptCards.cards == 0 {
		return nil
	}
	return c.keptCards.tasks
}

// keepCards makes later tasks of the plan leave the free cards that t needs.
func (c *CandidatePeer) keepCards(t *plane.Ready) {
	if cards := c.freeCards(t).First(int(t.GPUs)); t.GPUs > 0 && cards != 0 {
		c.keptCards.cards |= cards
		c.keptCards.tasks = append(c.keptCards.tasks, t.ID)
	}
}

// cardCandidates returns the peers that may collect cards for t. Otherwise tasks with one GPU would take each card that
// becomes free. Kept cards stand idle, so t gets none while cards that suit it are collected for an earlier task.
func (k *roomKeeper) cardCandidates(t *plane.Ready) (peers []*CandidatePeer) {
	isBehind := func(p CandidatePeer) bool { return p.keptCards.awaited&p.matchingCards(t) != 0 }
	if t.GPUs < 2 || (t.OnlyPeer == "" && slices.ContainsFunc(k.peers, isBehind)) {
		return nil
	}

	for i := range k.peers {
		if p := &k.peers[i]; p.FitsWhenEmpty(*t) {
			peers = append(peers, p)
		}
	}
	return peers
}
