package badger

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"

	"dfs/blockstore/kv/tree"
)

const (
	gapMin  = 64   // shortest run of dead entries to remember: stepping over fewer is as fast as a seek
	gapsMax = 4096 // some hundred bytes each
)

// gaps remembers key ranges that hold only dead entries: deleted keys, and older versions of others. Badger steps
// over each dead entry until a compaction drops it. Without gaps, finding the head of a queue would step over every
// entry the queue ever had, and reading a file's map over every small piece that the file once consisted of.
type gaps struct {
	min int // gapMin, or less in tests

	mu     sync.Mutex
	newest uint64 // newest version that commit was called with
	known  []gap  // ascending, disjoint
}

// gap states that no key in [from, to) is live in version since and later ones. Its slices never change.
type gap struct {
	since    uint64
	from, to []byte
}

// newGaps returns the empty set of gaps for a store at version newest.
func newGaps(newest uint64) *gaps { return &gaps{min: gapMin, newest: newest} }

// searchLocked returns the index of the first gap that ends at or after key.
func (g *gaps) searchLocked(key []byte) int {
	i, _ := slices.BinarySearchFunc(g.known, key, func(x gap, key []byte) int { return bytes.Compare(x.to, key) })
	return i
}

// next returns the first gap that ends after key and that a reader of version may skip, or the zero gap.
func (g *gaps) next(key []byte, version uint64) gap {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, x := range g.known[g.searchLocked(key):] {
		if x.since <= version && !bytes.Equal(x.to, key) {
			return x
		}
	}
	return gap{}
}

// learn records a gap that a reader of version has found. It ignores the gap if a newer version was committed since,
// because that may have set a key in it.
func (g *gaps) learn(from, to []byte, version uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if version != g.newest || bytes.Compare(from, to) >= 0 {
		return
	}

	x := gap{version, from, to}
	i := g.searchLocked(from)
	end := i
	for ; end < len(g.known) && bytes.Compare(g.known[end].from, to) <= 0; end++ { // join the gaps that it touches
		if y := g.known[end]; bytes.Compare(y.from, x.from) < 0 {
			x.from = y.from
		}
		if y := g.known[end]; bytes.Compare(y.to, x.to) > 0 {
			x.to = y.to
		}
	}

	x.from = bytes.Clone(x.from)
	x.to = bytes.Clone(x.to)
	g.known = slices.Replace(g.known, i, end, x)

	// Drop a random gap. Dropping the oldest would leave none to a reader that walks over more than gapsMax gaps in
	// order.
	if len(g.known) > gapsMax {
		k := rand.IntN(len(g.known))
		g.known = slices.Delete(g.known, k, k+1)
	}
}

// commit ends gaps before the keys that a commit sets. Call it before a reader can see that version.
func (g *gaps) commit(version uint64, own tree.Tree) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.newest = version
	own.Ascend(nil, func(key, value []byte) bool {
		if value != nil {
			g.endLocked(key)
		}
		return len(g.known) > 0
	})
}

// endLocked cuts the gap around key, if any, so that it ends before key. A later scan finds the rest again.
func (g *gaps) endLocked(key []byte) {
	i := g.searchLocked(key)
	if i < len(g.known) && bytes.Equal(g.known[i].to, key) {
		i++
	}
	if i == len(g.known) {
		return
	}
	switch x := &g.known[i]; bytes.Compare(x.from, key) {
	case -1:
		x.to = bytes.Clone(key)
	case 0:
		g.known = slices.Delete(g.known, i, i+1)
	}
}

// prefixEnd returns the first key after all keys with the prefix, or nil if there is none.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		end[i]++
		if end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}
