package assign

import (
	"cmp"
	"math"
	"slices"
	"time"

	"dfs/sched/gpu"
	"dfs/sched/plane"
)

// startedLoad is a running attempt.
type startedLoad struct {
	load
	cards gpu.Set
	start int64 // UTC nanoseconds
}

// blockedSince returns the start of the oldest attempt that must end before t fits on c, if younger ones end first. It
// returns math.MaxInt64 if only tasks of the present plan are in the way, or if no starts are known.
func (c *CandidatePeer) blockedSince(t *plane.Ready) int64 {
	need := loadOf(t.Needs())
	cards := c.matchingCards(t)
	var staying load
	for _, a := range c.attempts {
		staying = staying.plus(a.load)
		cards &^= a.cards
		if !c.fits(need, staying) || uint64(cards.Len()) < t.GPUs {
			return a.start
		}
	}
	return math.MaxInt64
}

// shortage returns the share of c that its tasks must leave before t fits, in slots or in memory.
func (c *CandidatePeer) shortage(t *plane.Ready) float64 {
	sum := c.running.plus(loadOf(t.Needs()))
	offer := c.offerFor(sum.isWide)
	share := float64(sum.CPUs) / float64(max(offer.CPUs, 1))
	if t.Reserves {
		share = max(share, float64(sum.Memory)/float64(max(offer.Memory, 1)))
	}
	return share - 1
}

// roomKeeper chooses the peers that keep room in one plan. Kept room stands idle, so only the first task that may run
// anywhere gets some. A task that is bound to a peer keeps room there, and does not use up that turn.
type roomKeeper struct {
	peers         []CandidatePeer
	keptForAnyone bool
}

// candidates returns the peers that may keep room for t. A task keeps no CPUs or memory while its cards are taken.
func (k *roomKeeper) candidates(t *plane.Ready) (peers []*CandidatePeer) {
	if !t.Needs().IsLarge() || (k.keptForAnyone && t.OnlyPeer == "") {
		return nil
	}
	for i := range k.peers {
		if p := &k.peers[i]; p.kept.task == 0 && p.hasCardsFor(t) && p.FitsWhenEmpty(*t) {
			peers = append(peers, p)
		}
	}
	return peers
}

func (k *roomKeeper) canKeep(t *plane.Ready) bool {
	return len(k.candidates(t)) > 0 || len(k.cardCandidates(t)) > 0
}

// keep makes later tasks of the plan leave room or cards for t, for which canKeep must be true. It reports whether t
// keeps CPUs.
func (k *roomKeeper) keep(t *plane.Ready) bool {
	forRoom := k.candidates(t)
	keeper, choice := chooseKeeper(t, slices.Concat(forRoom, k.cardCandidates(t)))
	if choice != nil {
		keeper.choices = append(keeper.choices, *choice)
	}
	keeper.keepCards(t)

	if !slices.Contains(forRoom, keeper) {
		if t.OnlyPeer == "" {
			keeper.keptCards.awaited |= keeper.matchingCards(t)
		}
		return false
	}

	need := loadOf(t.Needs())
	need.isWide = true // also a single kept slot must not go to a task that was taken in advance
	keeper.kept = keptRoom{task: t.ID, load: need, all: !keeper.fits(need, load{})}
	k.keptForAnyone = k.keptForAnyone || t.OnlyPeer == ""
	return true
}

// chooseKeeper returns the peer that keeps room or cards for t. That is the peer that the log names. Otherwise it is
// the peer whose blocking tasks are youngest, and among equal ones the peer that is closest to having room. The choice
// is nil if there is nothing to record.
func chooseKeeper(t *plane.Ready, candidates []*CandidatePeer) (*CandidatePeer, *keeperChoice) {
	youngest := slices.MinFunc(candidates, func(a, b *CandidatePeer) int {
		return cmp.Or(
			cmp.Compare(b.blockedSince(t), a.blockedSince(t)),
			cmp.Compare(a.missingCards(t), b.missingCards(t)),
			cmp.Compare(a.shortage(t), b.shortage(t)),
		)
	})

	keeper := youngest
	var recorded *plane.KeptRoom
	for _, room := range youngest.recordedRoom {
		i := slices.IndexFunc(candidates, func(p *CandidatePeer) bool { return room.ID == t.ID && p.Peer == room.Peer })
		if i >= 0 {
			keeper = candidates[i]
			recorded = &room
		}
	}

	// Without attempts, the task only waits for a Take of this plan.
	if t.OnlyPeer != "" || len(keeper.attempts) == 0 {
		return keeper, nil
	}
	return keeper, &keeperChoice{
		task:                 t.ID,
		recorded:             recorded,
		blockedSince:         keeper.blockedSince(t),
		youngest:             youngest.Peer,
		youngestBlockedSince: youngest.blockedSince(t),
	}
}

// keeperChoice has the facts by which a peer decides whether to pass on the room that it keeps.
type keeperChoice struct {
	task         uint64
	recorded     *plane.KeptRoom // nil: the log does not name this peer
	blockedSince int64

	youngest             string // the peer whose blocking tasks are youngest; may be this one
	youngestBlockedSince int64
}

// moveFactor says how much longer than another peer's the blocking tasks must have run before the room moves.
const moveFactor = 4

// RoomOp returns the op that the peer c must propose after Plan, or nil. The op records that c keeps room, or passes
// the room on.
func (c *CandidatePeer) RoomOp(now time.Time) *plane.KeepRoom {
	for _, choice := range c.choices {
		if op := choice.op(c.Peer, now); op != nil {
			return op
		}
	}
	return nil
}

func (choice *keeperChoice) op(keeper string, now time.Time) *plane.KeepRoom {
	if choice.recorded == nil {
		return &plane.KeepRoom{ID: choice.task, Peer: keeper}
	}

	ageOf := func(start int64) int64 { return max(now.UnixNano()-start, 0) }
	age := ageOf(choice.blockedSince)
	isMuchOlder := age > 0 && age/moveFactor >= ageOf(choice.youngestBlockedSince)
	// Other peers start new tasks all the time. Without this bound, two peers could pass the room back and forth.
	delaysMuch := age >= ageOf(choice.recorded.Since)/moveFactor
	if !isMuchOlder || !delaysMuch || choice.youngest == keeper {
		return nil
	}
	return &plane.KeepRoom{ID: choice.task, Peer: choice.youngest}
}
