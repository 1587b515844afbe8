// Package erasure computes parity shards and rebuilds lost ones, with Reed-Solomon codes over shards of equal length.
// It is pure, and the only package that imports the library for the arithmetic.
//
// Any k of a stripe's k+m shards suffice to rebuild the others. The code works byte by byte: a byte range of k shards
// gives the same range of any other shard.
package erasure

import (
	"sync"

	"github.com/klauspost/reedsolomon"

	"dfs/net/fault"
)

// Code encodes stripes of one shape. It is safe for concurrent use.
type Code struct {
	enc reedsolomon.Encoder
}

// shardsMax is the most shards for which the library uses this code. Above, it uses one that does not work byte by
// byte.
const shardsMax = 256

type shardCounts struct{ data, parity int }

var codes sync.Map // *Code by shape: users need at most a few hundred shapes, and each costs a small matrix

// CodeFor returns the code for these numbers of data and parity shards, or fault.Invalid.
func CodeFor(data, parity int) (*Code, error) {
	if c, ok := codes.Load(shardCounts{data, parity}); ok {
		return c.(*Code), nil
	}
	if data+parity > shardsMax {
		return nil, fault.New("erasure code", fault.Invalid, "%d+%d shards", data, parity)
	}
	enc, err := reedsolomon.New(data, parity)
	if err != nil {
		return nil, fault.WrapKind("erasure code", fault.Invalid, err)
	}
	c, _ := codes.LoadOrStore(shardCounts{data, parity}, &Code{enc: enc})
	return c.(*Code), nil
}

// Encode fills the parity shards, which come after the data shards. All have one length.
func (c *Code) Encode(shards [][]byte) error {
	return fault.WrapKind("erasure encode", fault.Invalid, c.enc.Encode(shards))
}

// Rebuild computes shard want from the others and leaves other absent shards absent. Absent shards are nil; at least
// as many as c has data shards must be present.
func (c *Code) Rebuild(shards [][]byte, want int) ([]byte, error) {
	if want < 0 || want >= len(shards) {
		return nil, fault.New("erasure rebuild", fault.Invalid, "shard %d of %d", want, len(shards))
	}
	required := make([]bool, len(shards))
	required[want] = true

	// The library fills in the slice that it gets, and the caller's must stay as it is.
	work := make([][]byte, len(shards))
	copy(work, shards)
	work[want] = nil
	if err := c.enc.ReconstructSome(work, required); err != nil {
		return nil, fault.WrapKind("erasure rebuild", fault.Invalid, err)
	}
	return work[want], nil
}
