// Package striping decides which data becomes erasure-coded stripes: when, together with what, and on which peers. It
// only computes. The leader carries the decisions out (fs/rewrite). The simulation of redundancy does the same in
// virtual time.
package striping

import (
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	QuietTime    = time.Hour        // data becomes part of a stripe after this time without writes
	WalkInterval = 15 * time.Minute // maximal time between two walks over all extents
	MaxPieces    = 1024             // in a stripe

	stripeBytesMax = 32 << 20 // maximum data in a stripe, if its shards are not full before
	stripeBytesMin = 1 << 20  // a smaller rest waits for more data, because each stripe costs an op and some keys
)

// Fits reports whether data in a layout is stored as want asks, apart from the number of replicas. sparse says that it
// is in a stripe of which too little is used.
func Fits(want placement.Layout, actual placement.ExtentLocation, sparse bool) bool {
	if !want.IsStriped() || !actual.IsStriped() {
		return want.IsStriped() == actual.IsStriped()
	}
	return actual.Data == want.Data && actual.Parity == want.Parity && !sparse
}

// IsOldEnough reports whether data is old enough to be converted. It is if it was written before the given time.
func IsOldEnough(written, before time.Time) bool { return written.Before(before) }

// IsSparse reports whether less than half of a stripe is live, so that rewriting it is worth the cost. shard is the
// number of blocks in each of its data shards. The state refuses such stripes, so all versions must agree on this.
func IsSparse(live uint32, data uint8, shard uint32) bool {
	return uint64(live)*2 < uint64(data)*uint64(shard)
}

// ShardBlocks returns the number of blocks in a shard of a stripe with the given blocks of data.
func ShardBlocks(blocks uint32, layout placement.Layout) uint32 {
	return uint32((uint64(blocks) + uint64(layout.Data) - 1) / uint64(layout.Data))
}

// Shape returns the part of a layout that matters for a stripe.
func Shape(layout placement.Layout) placement.Layout {
	layout.CommitClose = false
	layout.UnitBlocks = 0
	return layout
}

// PendingStripe is the data of one stripe.
type PendingStripe[P any] struct {
	Layout placement.Layout // its Shape
	Pieces []P
	Blocks uint32
}

// Collector collects pieces for stripes, by the shape of their layouts. The zero value is empty.
type Collector[P any] struct {
	pending map[placement.Layout]*PendingStripe[P]
}

// Put adds pieces that name the same blocks. If they do not fit into the stripe that is being filled, it returns that
// one, which is full, and begins another.
func (p *Collector[P]) Put(layout placement.Layout, blocks uint32, pieces ...P) (full PendingStripe[P], isFull bool) {
	layout = Shape(layout)
	stripe := p.pending[layout]
	if stripe == nil {
		stripe = &PendingStripe[P]{Layout: layout}
		if p.pending == nil {
			p.pending = map[placement.Layout]*PendingStripe[P]{}
		}
		p.pending[layout] = stripe
	}

	if len(stripe.Pieces) > 0 &&
		(len(stripe.Pieces)+len(pieces) > MaxPieces ||
			uint64(stripe.Blocks)+uint64(blocks) > uint64(BlocksMax(layout))) {
		full = *stripe
		isFull = true
		*stripe = PendingStripe[P]{Layout: layout}
	}

	stripe.Pieces = append(stripe.Pieces, pieces...)
	stripe.Blocks += blocks
	return full, isFull
}

// BlocksMax returns the most blocks of data in a stripe. It is enough for any extent.
func BlocksMax(layout placement.Layout) uint32 {
	return min(uint32(layout.Data)*blockstore.MaxBlocks, max(blockstore.MaxBlocks, stripeBytesMax/blockstore.Size))
}

// Remaining returns the stripes that are not full and still worth their cost. If somebody waits for them, small ones
// are, too.
func (p *Collector[P]) Remaining(awaited bool) (list []PendingStripe[P]) {
	for layout, stripe := range p.pending {
		if len(stripe.Pieces) == 0 || (!awaited && int64(stripe.Blocks)*blockstore.Size < stripeBytesMin) {
			continue
		}
		// A few blocks would leave most data shards empty, and such a stripe is refused. They stay replicated.
		if !IsSparse(stripe.Blocks, layout.Data, ShardBlocks(stripe.Blocks, layout)) {
			list = append(list, *stripe)
		}
	}
	return list
}

// PickPeers chooses a peer for each shard of a stripe; blocks is the size of a shard. If too few can take one, the
// error is fault.NoSpace, or fault.Unreachable if enough will be there once all members answer again. It also waits for
// absent members without which the shards would be crowded. A member in maintenance counts as absent.
func PickPeers(
	policy placement.Policy, v cluster.View, layout placement.Layout, blocks uint32,
) ([]cluster.PeerID, error) {
	v = placement.ExcludeMaintenance(placement.WithoutFar(v))
	shards := int(layout.Data) + int(layout.Parity)
	picked, _, err := policy.Pick(v, shards, blocks, nil)

	memberCount := 0
	absentCount := 0
	for i := range v.Peers {
		if peer := &v.Peers[i]; peer.Counts() {
			memberCount++
			if !peer.Available() {
				absentCount++
			}
		}
	}

	if err == nil && len(picked) >= shards {
		if absentCount > 0 && !placement.RedundancyCheckerFor(v).Verdict(placement.RedundancyGoal{
			Data:   layout.Data,
			Parity: layout.Parity,
		}, picked).Safe() {
			return nil, fault.New("convert", fault.Unreachable, "a stripe needs a machine or a zone that is offline")
		}
		return picked, nil
	}

	kind := fault.NoSpace
	if absentCount > 0 && memberCount >= shards { // one that is away for a moment is no reason to give up
		kind = fault.Unreachable
	}
	return nil, fault.New("convert", kind,
		"%d+%d shards need as many peers; only %d answer and have free space", layout.Data, layout.Parity, len(picked))
}
