package repair

import (
	"hash/maphash"

	"dfs/blockstore"
)

// A suspectMark says why a Healer must look at an extent that is not in its table.
type suspectMark byte

const (
	markReported suspectMark = iota + 1 // it is not checked yet
	markMissing                         // it is counted as bad, and the store's index shows that
	markRotten                          // it is counted as bad, and only a read shows that
)

const (
	markWords  = 1 << 20 // 8 MiB: among two million marks, six of a million other extents seem marked
	markHashes = 8
)

var markSeed = maphash.MakeSeed()

// markFilter is a Bloom filter of marked extents. The zero value is empty, and takes no memory.
type markFilter []uint64

func markBits(id blockstore.ID, why suspectMark) (bits [markHashes]uint32) {
	sum := maphash.Comparable(markSeed, struct {
		blockstore.ID
		suspectMark
	}{id, why})
	for i := range bits {
		bits[i] = (uint32(sum) + uint32(i)*uint32(sum>>32|1)) % (markWords * 64)
	}
	return bits
}

func (m *markFilter) add(id blockstore.ID, why suspectMark) {
	if *m == nil {
		*m = make(markFilter, markWords)
	}
	for _, b := range markBits(id, why) {
		(*m)[b/64] |= 1 << (b % 64)
	}
}

func (m markFilter) has(id blockstore.ID, why suspectMark) bool {
	if m == nil {
		return false
	}
	for _, b := range markBits(id, why) {
		if m[b/64]&(1<<(b%64)) == 0 {
			return false
		}
	}
	return true
}

// isCounted reports whether an extent is counted as bad.
func (m markFilter) isCounted(id blockstore.ID) bool {
	return m.has(id, markMissing) || m.has(id, markRotten)
}

// needsRead reports whether the store's index may be wrong about an extent.
func (m markFilter) needsRead(id blockstore.ID) bool {
	return m.has(id, markReported) || m.has(id, markRotten)
}

// merge adds other marks, whose memory it may take over. It reports whether any of them was new.
func (m *markFilter) merge(other markFilter) (grown bool) {
	if *m == nil {
		*m = other
		return other != nil
	}
	for i, word := range other {
		grown = grown || word&^(*m)[i] != 0
		(*m)[i] |= word
	}
	return grown
}
