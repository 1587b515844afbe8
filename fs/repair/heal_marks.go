package repair

import (
	"hash/maphash"

	"dfs/blockstore"
)

// A mark says why a Healer must look at an extent that is not in its table.
type mark byte

const (
	markReported mark = iota + 1 // it is not checked yet
	markMissing                  // it is counted as bad, and the store's index shows that
	markRotten                   // it is counted as bad, and only a read shows that
)

const (
	markWords  = 1 << 20 // 8 MiB: among two million marks, six of a million other extents seem marked
	markHashes = 8
)

var markSeed = maphash.MakeSeed()

// marks is a Bloom filter of marked extents. The zero value is empty, and takes no memory.
type marks []uint64

func markBits(id blockstore.ID, why mark) (bits [markHashes]uint32) {
	sum := maphash.Comparable(markSeed, struct {
		blockstore.ID
		mark
	}{id, why})
	for i := range bits {
		bits[i] = (uint32(sum) + uint32(i)*uint32(sum>>32|1)) % (markWords * 64)
	}
	return bits
}

func (m *marks) add(id blockstore.ID, why mark) {
	if *m == nil {
		*m = make(marks, markWords)
	}
	for _, b := range markBits(id, why) {
		(*m)[b/64] |= 1 << (b % 64)
	}
}

func (m marks) has(id blockstore.ID, why mark) bool {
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

// counted reports whether an extent is counted as bad.
func (m marks) counted(id blockstore.ID) bool { return m.has(id, markMissing) || m.has(id, markRotten) }

// needsRead reports whether the store's index may be wrong about an extent.
func (m marks) needsRead(id blockstore.ID) bool {
	return m.has(id, markReported) || m.has(id, markRotten)
}

// absorb adds other marks, whose memory it may take over. It reports whether any of them was new.
func (m *marks) absorb(other marks) (grown bool) {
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
