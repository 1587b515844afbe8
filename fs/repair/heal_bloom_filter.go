package repair

import (
	"hash/maphash"

	"dfs/blockstore"
)

// markKind says why an extent is in the overflow of a LocalReplicaRepairer.
type markKind byte

const (
	markReported markKind = iota + 1 // reported, but not checked yet
	markMissing                      // counted as bad; visible in the store's index
	markRotten                       // counted as bad; detectable only by a read
)

const (
	markWords  = 1 << 20 // 8 MiB; six false positives per million lookups with two million marks
	markHashes = 8
)

var markSeed = maphash.MakeSeed()

// suspectBloomFilter is a Bloom filter of marked extents. The zero value is empty, and takes no memory.
type suspectBloomFilter []uint64

// markBits returns the filter bits of a mark, derived by double hashing.
func markBits(id blockstore.ID, kind markKind) (bits [markHashes]uint32) {
	sum := maphash.Comparable(markSeed, struct {
		blockstore.ID
		markKind
	}{id, kind})
	for i := range bits {
		bits[i] = (uint32(sum) + uint32(i)*uint32(sum>>32|1)) % (markWords * 64)
	}
	return bits
}

func (f *suspectBloomFilter) add(id blockstore.ID, kind markKind) {
	if *f == nil {
		*f = make(suspectBloomFilter, markWords)
	}
	for _, b := range markBits(id, kind) {
		(*f)[b/64] |= 1 << (b % 64)
	}
}

func (f suspectBloomFilter) has(id blockstore.ID, kind markKind) bool {
	if f == nil {
		return false
	}
	for _, b := range markBits(id, kind) {
		if f[b/64]&(1<<(b%64)) == 0 {
			return false
		}
	}
	return true
}

// isCounted reports whether an extent is counted as bad.
func (f suspectBloomFilter) isCounted(id blockstore.ID) bool {
	return f.has(id, markMissing) || f.has(id, markRotten)
}

// needsRead reports whether an extent must be read to be checked, because the store's index does not show corruption.
func (f suspectBloomFilter) needsRead(id blockstore.ID) bool {
	return f.has(id, markReported) || f.has(id, markRotten)
}

// merge adds the marks of other, and may take over its memory. It reports whether any mark was new.
func (f *suspectBloomFilter) merge(other suspectBloomFilter) (grown bool) {
	if *f == nil {
		*f = other
		return other != nil
	}
	for i, word := range other {
		grown = grown || word&^(*f)[i] != 0
		(*f)[i] |= word
	}
	return grown
}
