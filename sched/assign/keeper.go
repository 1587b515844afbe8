package assign

import (
	"cmp"
	"math"
	"slices"
	"time"

	"dfs/sched/plane"
)

// startedLoad is a running attempt.
type startedLoad struct {
	load
	start int64 // UTC nanoseconds
}

// blockedSince returns the start of the oldest attempt that must end before t fits on c, if younger ones end first. It
// returns math.MaxInt64 if only tasks of the present plan are in the way, or if no starts are known.
func (c *CandidatePeer) blockedSince(t *plane.Ready) int64 {
	need := loadOf(t.Needs())
	var staying load
	for _, a := range c.attempts {
		staying = staying.plus(a.load)
		if !c.fits(need, staying) {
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

	keptCardsForAnyone bool // for a task that waits for more of them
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

// keep is called for a task that cannot start, and has a candidate or a cardKeeper. It reports whether t keeps CPUs.
func (k *roomKeeper) keep(t *plane.Ready) bool {
	if candidates := k.candidates(t); len(candidates) > 0 {
		k.keepRoom(t, candidates)
		return true
	}

	k.cardKeeper(t).keepCards(t)
	k.keptCardsForAnyone = k.keptCardsForAnyone || t.OnlyPeer == ""
	return false
}

// keepRoom makes later tasks of the plan leave room for t. The room stays on the peer that the log names. Otherwise it
// goes to the peer whose blocking tasks are youngest, and among equal ones to the peer that is closest to having room.
func (k *roomKeeper) keepRoom(t *plane.Ready, candidates []*CandidatePeer) {
	youngest := slices.MinFunc(candidates, func(a, b *CandidatePeer) int {
		return cmp.Or(cmp.Compare(b.blockedSince(t), a.blockedSince(t)), cmp.Compare(a.shortage(t), b.shortage(t)))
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

	need := loadOf(t.Needs())
	need.isWide = true // also a single kept slot must not go to a task that was taken in advance
	keeper.kept = keptRoom{task: t.ID, load: need, all: !keeper.fits(need, load{})}
	keeper.keepCards(t)
	k.keptForAnyone = k.keptForAnyone || t.OnlyPeer == ""

	// Without attempts, the task only waits for a Take of this plan.
	if t.OnlyPeer == "" && len(keeper.attempts) > 0 {
		keeper.kept.choice = &keeperChoice{
			recorded:             recorded,
			blockedSince:         keeper.blockedSince(t),
			youngest:             youngest.Peer,
			youngestBlockedSince: youngest.blockedSince(t),
		}
	}
}

// keeperChoice has the facts by which a peer decides whether to pass on the room that it keeps.
type keeperChoice struct {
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
	choice := c.kept.choice
	if choice == nil {
		return nil
	}
	if choice.recorded == nil {
		return &plane.KeepRoom{ID: c.kept.task, Peer: c.Peer}
	}

	ageOf := func(start int64) int64 { return max(now.UnixNano()-start, 0) }
	age := ageOf(choice.blockedSince)
	isMuchOlder := age > 0 && age/moveFactor >= ageOf(choice.youngestBlockedSince)
	// Other peers start new tasks all the time. Without this bound, two peers could pass the room back and forth.
	delaysMuch := age >= ageOf(choice.recorded.Since)/moveFactor
	if !isMuchOlder || !delaysMuch || choice.youngest == c.Peer {
		return nil
	}
	return &plane.KeepRoom{ID: c.kept.task, Peer: choice.youngest}
}
