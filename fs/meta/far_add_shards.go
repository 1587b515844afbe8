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

// The far copy of a stripe consists of all its data shards. The stripe holds one reference to their blocks on each far
// peer (extent_refcounts.go), so that far-only records can outlive it.

// AddFarShards records that a peer has synced all data shards of a stripe. Errors: fault.Conflict if the stripe is
// gone, or if the peer has a shard of it. Stale if the peer is no member.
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

func (a *opApplier) addFarShards(s *loadedStripe, id cluster.PeerID) error {
	if s == nil || slices.Contains(s.Peers, id) || slices.Contains(s.Far, id) {
		return fault.New("far copy", fault.Conflict, "the stripe has changed")
	}
	err := a.checkMember(id)
	s.Far = sortPeers(append(slices.Clone(s.Far), id))
	for i := 0; i < int(s.Data) && err == nil; i++ {
		shard, _ := s.ShardOn(i, id)
		a.change.Added = append(a.change.Added, InodeExtentPair{Striped, shard})
		err = a.addRefs(shard.Span, []cluster.PeerID{id})
	}
	return err
}

// ShardOn returns shard i, and whether a peer has it. For a far copy the location names that peer as the shard's
// holder. So the peer checks and heals it like any shard.
func (s *Stripe) ShardOn(i int, id cluster.PeerID) (extent.Extent, bool) {
	e := s.Shard(i)
	if e.Location.HasFarCopy(e.Span.Extent, id) {
		e.Location.Peers = slices.Clone(s.Peers)
		e.Location.Peers[i] = id
	}
	return e, slices.Contains(e.Holders(), id)
}

// needsFarCopy reports whether repair must write the files of s anew, because it cannot restore the shards: too few
// are left, or a peer that could take one has the far copy.
func (s *Stripe) needsFarCopy(j *placement.RedundancyChecker) bool {
	if len(s.Far) == 0 {
		return false
	}
	v := j.Verdict(placement.RedundancyGoal{Data: s.Data, Parity: s.Parity}, s.Peers)
	return v.SparePieces() < 0 || (!v.Safe() && slices.ContainsFunc(s.Far, j.Counts))
}

// isReadableFrom reports whether the given peers, which are sorted, have all data of the stripes.
func (b stripeCountByPeerSet) isReadableFrom(peers []cluster.PeerID) bool {
	have, _ := b.shardCounts(peers)
	return have >= int(b.data) || anyMember(peers, b.far)
}

// wholeCopies returns the peers of rec's replicas, or those with the far copy of its stripe.
func (v *StateView) wholeCopies(rec storedFileExtent) ([]cluster.PeerID, error) {
	if !rec.striped() {
		return rec.Location.Peers, nil
	}
	s, _, err := v.Stripe(rec.Span.Extent)
	return s.Far, err
}

// wholeCopies is StateView.wholeCopies within an op.
func (a *opApplier) wholeCopies(rec storedFileExtent) ([]cluster.PeerID, error) {
	if !rec.striped() {
		return rec.Location.Peers, nil
	}
	s, err := a.loadStripe(rec.Span.Extent)
	if s == nil {
		return nil, err
	}
	return s.Far, nil
}

// farPeersWithoutCopy returns the far members that get no copy of a new stripe. It must not take a piece that they
// have.
func (a *opApplier) farPeersWithoutCopy(s Stripe) ([]cluster.PeerID, error) {
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Programs {
		return nil, err
	}
	j, err := a.newRedundancyChecker()
	return withoutPeers(j.FarMembers(), s.Far), err
}
