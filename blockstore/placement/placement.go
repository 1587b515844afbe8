// Package placement decides which peers store an extent.
//
// A Layout is what a user asks for: the number of copies or shards, the policy, the size of extents and the number of
// zones. A Policy chooses peers from a cluster.View. It leaves out peers that cannot take the extent, such as dead or
// full ones. Among the remaining peers it prefers hosts and zones that have no copy yet, and then compares a few random
// candidates by how full or how fast they are. An ExtentLocation records where an extent was stored in the end.
//
// The package is pure: it does not block, read a clock or use the network.
package placement

import (
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// ExtentLocation says how one extent is stored. It lists the peers of its replicas, or those of the stripe that it is a
// shard of.
type ExtentLocation struct {
	Data, Parity uint8 // Data == 1 and Parity == 0: whole replicas, one for each peer
	// all distinct; for a stripe one for each shard, and the zero id for a shard without a peer
	Peers []cluster.PeerID

	Key    uint32 // number of the key that the extent is sealed with (crypt.KeyNumber); 0: it is not encrypted
	Blocks uint32 // if it is sealed: the number of blocks in the whole extent, which ends its last run

	// Far lists the peers that have all data shards of the stripe. Views of the metadata add it; it is not encoded.
	Far []cluster.PeerID `json:",omitempty"`
}

// IsSealed reports whether the extent is encrypted.
func (l ExtentLocation) IsSealed() bool { return l.Key != 0 }

// OnPeer returns the location of one replica or shard, to read it alone.
func (l ExtentLocation) OnPeer(peer cluster.PeerID) ExtentLocation {
	return ExtentLocation{Data: 1, Peers: []cluster.PeerID{peer}, Key: l.Key, Blocks: l.Blocks}
}

// StoredSpan returns the blocks that must be read to get those of s. For a plain extent that is s. An encrypted extent
// is read in runs of blockstore.RunBlocks blocks, so s is widened to whole runs.
func (l ExtentLocation) StoredSpan(s blockstore.Span) blockstore.Span {
	if l.IsSealed() {
		return s.Runs(l.Blocks)
	}
	return s
}

// IsStriped reports whether the extent is a shard of a stripe.
func (l ExtentLocation) IsStriped() bool { return l.Parity > 0 }

// Holders returns the peers that hold the extent's own blocks: those of all replicas, or the one peer of the shard.
func (l ExtentLocation) Holders(id blockstore.ID) []cluster.PeerID {
	if !l.IsStriped() {
		return l.Peers
	}
	if i := ShardNumber(id); i < len(l.Peers) {
		return l.Peers[i : i+1 : i+1]
	}
	return nil
}

// ShardOf returns the id of shard i in the stripe of shard id. The last byte numbers the shards, data first.
func ShardOf(id blockstore.ID, i int) blockstore.ID {
	id[len(id)-1] = byte(i)
	return id
}

// ShardNumber returns the number of a shard in its stripe.
func ShardNumber(id blockstore.ID) int { return int(id[len(id)-1]) }

// Equal reports whether l and o are the same, including the order of their peers.
func (l ExtentLocation) Equal(o ExtentLocation) bool {
	return l.Data == o.Data && l.Parity == o.Parity && l.Key == o.Key && l.Blocks == o.Blocks &&
		slices.Equal(l.Peers, o.Peers)
}

// Layout is what a directory asks for the files created in it. ExtentLocation is where an extent really is. The zero
// value is the default of the drive: one copy on each peer but at most 2, balanced, units of 4 MiB. ParseLayout and
// String convert it from and to the text form of `dfsctl layout set`.
type Layout struct {
	Copies       uint8      // 0 = auto: min(2, members)
	Policy       PolicyName // "" = balanced
	UnitBlocks   uint32     // maximum blocks in an extent; 0 = blockstore.MaxBlocks
	Zones        uint8      // distinct zones requested; 0 = distinct where possible
	Data, Parity uint8      // erasure coding; 0 = replicas
	// CommitClose makes close wait for the commit. Otherwise a close in a delegated directory may return earlier.
	CommitClose bool
}

// PolicyName is the name of a policy as users write it.
type PolicyName string

const (
	// Balanced prefers empty and fast peers. It puts one copy on the writing peer, until that peer is a tenth fuller
	// than others.
	Balanced      PolicyName = "balanced"
	LeastStored   PolicyName = "least-stored"   // bytes stored and in flight, whatever the capacity
	LowestLatency PolicyName = "lowest-latency" // moving average of acknowledged block writes
	LocalFirst    PolicyName = "local-first"    // one copy on this peer, the others balanced
)

// Explanation explains a choice with one PeerEvaluation for each peer considered, for `dfsctl explain` and `layout
// plan`.
type Explanation []PeerEvaluation

// PeerEvaluation is the judgement of one peer.
type PeerEvaluation struct {
	Peer   cluster.PeerID
	Chosen bool
	Score  float64 // lower is better; meaningless if Filter is set
	Filter string  // the reason why the peer was not eligible, or ""
}

// Policy picks peers for one extent. Implementations are pure: equal views, layouts and random numbers give equal
// choices.
type Policy interface {
	// Pick returns up to n distinct peers of v, best first, none of them in avoid. blocks is the size of the extent.
	// Fewer than n peers, but at least one, is no error: the extent is degraded then. If there is none, Pick returns
	// fault.NoSpace. The Explanation has one entry for each peer of v, in v's order.
	Pick(v cluster.View, n int, blocks uint32, avoid []cluster.PeerID) ([]cluster.PeerID, Explanation, error)
}
