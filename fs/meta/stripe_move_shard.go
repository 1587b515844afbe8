package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// MoveShard moves a shard from the peer From to the peer To, which must already have it on disk. From then deletes it.
//
// Errors: fault.Conflict if the shard is not on From, or if To has a shard or the far copy of the stripe. Stale if To
// is no member.
type MoveShard struct {
	Shard    blockstore.ID
	From, To cluster.PeerID
}

func (MoveShard) kind() *opDescriptor { return moveShardOp }

var moveShardOp = registerOp(opSpec[MoveShard]{
	number:   27,
	name:     "move a shard",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *MoveShard) {
		wire.Fixed(f, o.Shard[:])
		wire.Fixed(f, o.From[:])
		wire.Fixed(f, o.To[:])
	},
	apply: withoutResult((*opApplier).moveShard),
})

func (a *opApplier) moveShard(op MoveShard) error {
	if err := a.checkMember(op.To); err != nil {
		return err
	}
	s, err := a.loadStripe(op.Shard)
	if err != nil {
		return err
	}

	i := placement.ShardNumber(op.Shard)

	// The proposer's plan may be outdated. A stripe has at most one shard on each peer, so that one failure costs one
	// shard.
	if s == nil || i >= len(s.Peers) || s.Peers[i] != op.From || slices.Contains(slices.Concat(s.Peers, s.Far), op.To) {
		return fault.New("move shard", fault.Conflict, "%v changed", op.Shard)
	}

	s.Peers[i] = op.To
	shard := s.Shard(i)
	a.freeSpan(shard.Span, []cluster.PeerID{op.From})
	a.change.Added = append(a.change.Added, InodeExtentPair{Striped, shard})
	return nil
}
