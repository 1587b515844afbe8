package member

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// CopyVerifier knows whether the copies that the maps name really exist.
type CopyVerifier interface {
	// Verified reports whether this peer has had all data of a leaving member verified on the remaining ones.
	Verified(id cluster.PeerID) bool
	// StoreCondition asks a member. It returns fault.Unsupported until all peers are updated.
	StoreCondition(ctx context.Context, id cluster.PeerID) (StoreCondition, error)
}

// StoreCondition is a member's answer about its store. Its hints say some of the same, but may be out of date.
type StoreCondition struct {
	Surveying   bool   `json:"surveying"`
	Bad         uint64 `json:"bad"`
	Damaged     uint64 `json:"damaged"`
	DiskTrouble string `json:"disk_trouble"`
	Unverified  bool   `json:"unverified,omitempty"` // the maps name copies of a returned disk that nobody has read

	Copying bool                  `json:"copying"`           // it leads, and is making missing copies
	Leaving *cluster.Verification `json:"leaving,omitempty"` // of its own data on the other members
}

// VerifiesItself reports whether a leaving member has its data verified before it tells the leader that it has
// finished. A member may return with an old program at any level of the cluster.
func VerifiesItself(p *cluster.Peer) bool { return p.Seen != cluster.Dead && p.Level >= level.Homes }

// AwaitsVerification reports whether this peer is to leave, and the other members have not verified all its data yet.
func (mb *Membership) AwaitsVerification() bool {
	return mb.Declared.Load() && !mb.Verifier.Verified(mb.ID.ID())
}

// IsFullyCopied reports whether a member's data has as many other copies as all members, or the present ones, can hold.
func IsFullyCopied(withAll, withPresent RemovalDataRisk) bool {
	return mayLeave(withAll, withPresent, absentPeerWait)
}

// verification returns how far the data of a leaving member is verified, or nil if that is unknown or has not begun.
func (mb *Membership) verification(ctx context.Context, id cluster.PeerID) *cluster.Verification {
	s, err := mb.Verifier.StoreCondition(ctx, id)
	if err != nil || s.Leaving == nil {
		return nil
	}
	s.Leaving.Problem = admin.Printable(s.Leaving.Problem)
	return s.Leaving
}

// isVerifying reports whether the data of a leaving member is being verified or healed.
func (mb *Membership) isVerifying(ctx context.Context, id cluster.PeerID) bool {
	v := mb.verification(ctx, id)
	return v != nil && !v.Done && (v.Problem == "" || v.Healing)
}

// isLeaderCopying reports whether the leader may be in the middle of a batch of copies, which takes long on a slow
// link.
func (mb *Membership) isLeaderCopying(ctx context.Context) bool {
	leader := mb.State.Group.Status().Leader
	if leader.IsZero() {
		return false
	}
	s, err := mb.Verifier.StoreCondition(ctx, leader)
	return s.Copying || errors.Is(err, fault.Unsupported)
}

// freshHints returns the members' hints, corrected by the answers of those that store data and can be asked.
// unverified describes one of them whose answer has Unverified, or is "". The member ignored is left out, so that it
// cannot hold up its own removal.
func (mb *Membership) freshHints(
	ctx context.Context, ignored cluster.PeerID,
) (_ map[cluster.PeerID]roster.GossipedPeerStatus, unverified string) {
	hints := maps.Clone(mb.Roster.AllHints())
	delete(hints, ignored)
	var mu sync.Mutex // guards the results
	var calls sync.WaitGroup

	for _, p := range mb.Roster.View().Peers {
		if p.ID == ignored || p.NoStore || p.Seen == cluster.Dead {
			continue
		}
		calls.Go(func() {
			condition, err := mb.Verifier.StoreCondition(ctx, p.ID)
			mu.Lock()
			defer mu.Unlock()

			h := hints[p.ID]
			if err == nil {
				h.Surveying = condition.Surveying
				h.Bad = condition.Bad
				h.Damaged = condition.Damaged
				h.DiskTrouble = condition.DiskTrouble
			} else if p.Available() && !errors.Is(err, fault.Unsupported) {
				h.Surveying = true // its copies count, and gossip may not say yet that they are unverified
			}
			hints[p.ID] = h
			if condition.Unverified {
				unverified = h.ScrubLeft.Describe(p.Name)
			}
		})
	}

	calls.Wait()
	return hints, unverified
}

// awaitSurveys waits until the other members know which copies they lack. It reads no blocks, because a dead member
// may be stolen. It returns why that member may have the last copies of something although the maps deny it, or "".
func (mb *Membership) awaitSurveys(ctx context.Context, id cluster.PeerID) (lastCopyRisk string, err error) {
	effect, _, err := mb.Holdings.EffectOfRemoval(id)
	if err != nil || effect.Held.Extents == 0 {
		return "", err
	}
	for {
		v := mb.Roster.View()
		hints, unverified := mb.freshHints(ctx, id)
		if lastCopyRisk = describeMissingDisk(v, hints, id, effect); lastCopyRisk != "" ||
			!awaitsSurvey(v, hints, id, effect) {
			return cmp.Or(lastCopyRisk, unverified, describeUnhealed(v, hints)), mb.State.Applied.CatchUp(ctx)
		}
		if !clock.Sleep(ctx, stage.CheckInterval) {
			return "",
				fault.Advise(fault.New("peer remove", fault.KindOfContext(ctx), "another peer still checks its copies"),
					"try again; or do not wait, with --force-lost")
		}
	}
}

// describeUnhealed names a living member with bad copies that an absent one might heal, or returns "".
func describeUnhealed(v cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus) string {
	for _, p := range v.Peers {
		if h := hints[p.ID]; p.Seen != cluster.Dead && h.Bad > h.Damaged {
			return p.Name + " has bad copies that are not healed yet"
		}
	}
	return ""
}
