package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A far peer gets no shard of its own in a stripe. Instead it stores all data shards, and these are the far copy of the
// stripe. The stripe holds one reference to their blocks on each far peer (extent_refcounts.go). So far-only records,
// which add their own references, can outlive the stripe.

// AddFarShards records that a peer has synced the far copy of a stripe.
//
// Errors: fault.Conflict (the stripe is gone, or the peer has a shard or the far copy already), Stale (the peer is no
// member).
type AddFarShards struct {
	Stripe blockstore.ID
	Peer   cluster.PeerID
}

func (AddFarShards) kind() *opDescriptor { return addFarShardsOp }

var addFarShardsOp = registerOp(opSpec[AddFarShards]{
	number:   119,
	name:     "add the far copy of a stripe",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *AddFarShards) {
		wire.Fixed(f, o.Stripe[:])
		wire.Fixed(f, o.Peer[:])
	},
	apply: withoutResult(func(a *opApplier, o AddFarShards) error {
		s, err := a.loadStripe(o.Stripe)
		if err != nil {
			return err
		}
		return a.addFarShards(s, o.Peer)
	}),
})

func (a *opApplier) addFarShards(s *loadedStripe, peer cluster.PeerID) error {
	if s == nil || slices.Contains(s.Peers, peer) || slices.Contains(s.Far, peer) {
		return fault.New("far copy", fault.Conflict, "the stripe has changed")
	}
	err := a.checkMember(peer)
	s.Far = sortPeers(append(slices.Clone(s.Far), peer))
	for i := 0; i < int(s.Data) && err == nil; i++ {
		shard, _ := s.ShardOn(i, peer)
		a.change.Added = append(a.change.Added, InodeExtentPair{Striped, shard})
		err = a.addRefs(shard.Span, []cluster.PeerID{peer})
	}
	return err
}

// ShardOn returns shard i, and whether a peer has it. If the peer has it as part of a far copy, the returned location
// names that peer as the shard's holder. So the peer checks and heals it like any shard.
func (s *Stripe) ShardOn(i int, peer cluster.PeerID) (extent.Extent, bool) {
	e := s.Shard(i)
	if e.Location.HasFarCopy(e.Span.Extent, peer) {
		e.Location.Peers = slices.Clone(s.Peers)
		e.Location.Peers[i] = peer
	}
	return e, slices.Contains(e.Holders(), peer)
}

// needsFarCopy reports whether repair must rewrite the files of s from its far copy, because it cannot restore the
// shards. Either too few shards are left, or a peer that could take one has the far copy.
func (s *Stripe) needsFarCopy(checker *placement.RedundancyChecker) bool {
	if len(s.Far) == 0 {
		return false
	}
	verdict := checker.Verdict(placement.RedundancyGoal{Data: s.Data, Parity: s.Parity}, s.Peers)
	return verdict.SparePieces() < 0 || (!verdict.Safe() && slices.ContainsFunc(s.Far, checker.Counts))
}

// isReadableFrom reports whether the given peers have all data of the stripes in b: enough shards, or a far copy. peers
// must be sorted.
func (b stripeBucket) isReadableFrom(peers []cluster.PeerID) bool {
	have, _ := b.shardCounts(peers)
	return have >= int(b.data) || anyMember(peers, b.far)
}

// wholeCopies returns the peers that each have all bytes of rec: those with a replica or, for a piece of a stripe,
// those with the far copy.
func (v *StateView) wholeCopies(rec extentRecord) ([]cluster.PeerID, error) {
	if !rec.striped() {
		return rec.Location.Peers, nil
	}
	s, _, err := v.Stripe(rec.Span.Extent)
	return s.Far, err
}

// wholeCopies is StateView.wholeCopies within an op.
func (a *opApplier) wholeCopies(rec extentRecord) ([]cluster.PeerID, error) {
	if !rec.striped() {
		return rec.Location.Peers, nil
	}
	s, err := a.loadStripe(rec.Span.Extent)
	if s == nil {
		return nil, err
	}
	return s.Far, nil
}

// farPeersWithoutCopy returns the far members that get no far copy of the new stripe s. A piece of which one of them
// has a replica must not move into s, because that peer would lose its copy.
func (a *opApplier) farPeersWithoutCopy(s Stripe) ([]cluster.PeerID, error) {
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Programs {
		return nil, err
	}
	checker, err := a.newRedundancyChecker()
	return withoutPeers(checker.FarMembers(), s.Far), err
}
