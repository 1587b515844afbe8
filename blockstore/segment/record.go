package segment

import (
	"encoding/binary"
	"hash/crc32"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
)

// recordKind is the kind of a record.
type recordKind uint8

const (
	kindPut       recordKind = 1
	kindMove      recordKind = 2
	kindTombstone recordKind = 3
)

const (
	magic      = 0x5b736664 // "dfs["
	format     = 1
	headerSize = 128
	alignment  = 64
	runsMax    = blockstore.MaxBlocks / 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordHeader is the fixed part of a record. Runs and sums follow it.
//
//	 0 magic 4 | format 1 | kind 1 | flags 2 | segment 8 | offset 8 | seq 8 | cluster 16 | extent 16
//	64 inode 8 | file offset 8 | session 8 | time 8 | blocks 4 | held 4 | runs 4 | key 4 | from 8 | meta sum 4 | sum 4
//
// All numbers are little-endian. Flags are zero; they are reserved for compression. In the record of a sealed extent,
// whose key is not zero, the blocks follow the sums directly, and the zeros up to the next record come last: so a small
// extent takes no more room than a plain one. A sealed extent can only be decrypted in units of blockstore.RunBlocks
// blocks. So a record with a part of such an extent holds whole units, including their dead blocks.
type recordHeader struct {
	kind       recordKind
	segment    uint64 // the record's own place, which reveals bytes that a disk returns from elsewhere
	offset     int64
	seq        uint64
	cluster    [16]byte
	extent     blockstore.ID
	owner      blockstore.ExtentOwner
	blocks     uint32 // in the whole extent
	heldBlocks uint32 // in this record; 0 in a tombstone
	runs       uint32 // number of runs that follow; 0 means all blocks
	key        uint32 // that the extent is sealed with; 0: it is plain
	// of a move: the segment copied from; of a tombstone: the segment of the record that it deletes
	sourceSegment uint64
	metaSum       uint32
}

// writtenAt returns the place where a tombstone was first written. The tombstone affects only records before that
// place, wherever compaction has copied it since. A copied tombstone stores the place in its owner field, which it does
// not need otherwise.
func (h *recordHeader) writtenAt() recordAddr {
	if h.owner.Session != 0 {
		return recordAddr{h.owner.Session, h.owner.Off}
	}
	return recordAddr{h.segment, h.offset}
}

// asOwner encodes a for the owner field of a copied tombstone.
func (a recordAddr) asOwner() blockstore.ExtentOwner {
	return blockstore.ExtentOwner{Session: a.segment, Off: a.offset}
}

func (a recordAddr) isBefore(q recordAddr) bool {
	return a.segment < q.segment || (a.segment == q.segment && a.offset < q.offset)
}

func (h *recordHeader) metaLen() int { return int(h.runs)*8 + int(h.heldBlocks)*4 }

// dataOffset returns the offset of the blocks from the start of the record.
func (h *recordHeader) dataOffset() int64 {
	at := headerSize + int64(h.metaLen())
	if h.key != 0 {
		return at
	}
	return aligned(at)
}

// dataLen returns the length of the blocks.
func (h *recordHeader) dataLen() int64 { return h.lenOf(h.heldBlocks) }

// lenOf returns the length of the first n blocks held. In a sealed extent they must be whole runs.
func (h *recordHeader) lenOf(n uint32) int64 { return blockstore.BytesOf(n, h.key != 0) }

// size returns the length of the record.
func (h *recordHeader) size() int64 { return aligned(h.dataOffset() + h.dataLen()) }

// storedBlocks returns the blocks whose bytes belong to those in set: in a sealed extent, all of their runs.
func storedBlocks(set blockset.Set, blocks uint32, sealed bool) blockset.Set {
	if sealed {
		return set.RoundOut(blockstore.RunBlocks, blocks)
	}
	return set
}

func aligned(n int64) int64 { return (n + alignment - 1) &^ (alignment - 1) }

// encode returns the record without its blocks. set lists the blocks that the record is about (nil: all), and sums
// those of the blocks held.
func (h *recordHeader) encode(store [16]byte, set blockset.Set, sums []blockstore.Sum) []byte {
	h.runs = uint32(len(set))
	h.heldBlocks = uint32(len(sums))
	b := make([]byte, h.dataOffset())
	le := binary.LittleEndian

	meta := b[headerSize : headerSize+h.metaLen()]
	at := 0
	for _, r := range set {
		le.PutUint32(meta[at:], r.First)
		le.PutUint32(meta[at+4:], r.End)
		at += 8
	}
	for _, s := range sums {
		le.PutUint32(meta[at:], uint32(s))
		at += 4
	}
	h.metaSum = crc32.Checksum(meta, castagnoli)

	le.PutUint32(b[0:], magic)
	b[4] = format
	b[5] = byte(h.kind)
	le.PutUint64(b[8:], h.segment)
	le.PutUint64(b[16:], uint64(h.offset))
	le.PutUint64(b[24:], h.seq)
	copy(b[32:], h.cluster[:])
	copy(b[48:], h.extent[:])
	le.PutUint64(b[64:], h.owner.Ino)
	le.PutUint64(b[72:], uint64(h.owner.Off))
	le.PutUint64(b[80:], h.owner.Session)
	le.PutUint64(b[88:], uint64(h.owner.Time))
	le.PutUint32(b[96:], h.blocks)
	le.PutUint32(b[100:], h.heldBlocks)
	le.PutUint32(b[104:], h.runs)
	le.PutUint32(b[108:], h.key)
	le.PutUint64(b[112:], h.sourceSegment)
	le.PutUint32(b[120:], h.metaSum)

	le.PutUint32(b[124:], headSum(store, b))
	return b
}

// headSum returns the header's sum. It is seeded with the store's random id, so that bytes of a user's file never
// look like a record.
func headSum(store [16]byte, b []byte) uint32 {
	return crc32.Update(crc32.Checksum(store[:], castagnoli), castagnoli, b[:124])
}

// decodeHeader returns fault.Corrupt unless b starts with a whole header with valid numbers.
func decodeHeader(store [16]byte, b []byte) (h recordHeader, err error) {
	le := binary.LittleEndian
	if len(b) < headerSize || le.Uint32(b) != magic || headSum(store, b) != le.Uint32(b[124:]) {
		return h, fault.New("segment header", fault.Corrupt, "not a record")
	}

	h = recordHeader{
		kind:    recordKind(b[5]),
		segment: le.Uint64(b[8:]),
		offset:  int64(le.Uint64(b[16:])),
		seq:     le.Uint64(b[24:]),
		cluster: [16]byte(b[32:]),
		extent:  blockstore.ID(b[48:]),
		owner: blockstore.ExtentOwner{
			Ino:     le.Uint64(b[64:]),
			Off:     int64(le.Uint64(b[72:])),
			Session: le.Uint64(b[80:]),
			Time:    int64(le.Uint64(b[88:])),
		},
		blocks:        le.Uint32(b[96:]),
		heldBlocks:    le.Uint32(b[100:]),
		runs:          le.Uint32(b[104:]),
		key:           le.Uint32(b[108:]),
		sourceSegment: le.Uint64(b[112:]),
		metaSum:       le.Uint32(b[120:]),
	}

	flags := le.Uint16(b[6:])
	if b[4] != format || flags != 0 {
		return h, fault.New("segment header", fault.Unsupported, "format %d, flags %x", b[4], flags)
	}
	if !h.isValid() {
		return h, fault.New("segment header", fault.Corrupt, "kind %d: %d blocks, %d held, %d runs", h.kind, h.blocks,
			h.heldBlocks, h.runs)
	}
	return h, nil
}

// isValid reports whether the numbers of h fit its kind.
func (h *recordHeader) isValid() bool {
	valid := h.blocks > 0 && h.blocks <= blockstore.MaxBlocks && h.heldBlocks <= h.blocks && h.runs <= runsMax
	switch h.kind {
	case kindPut:
		valid = valid && h.heldBlocks == h.blocks && h.runs == 0
	case kindMove:
		valid = valid && h.heldBlocks > 0
	case kindTombstone:
		valid = valid && h.heldBlocks == 0 && h.runs > 0
	default:
		valid = false
	}
	return valid
}

// matchesRuns reports whether the record has as many blocks as its runs need.
func (h *recordHeader) matchesRuns(set blockset.Set) bool {
	return h.kind != kindMove || h.runs == 0 || storedBlocks(set, h.blocks, h.key != 0).Len() == h.heldBlocks
}

// decodeMeta returns the runs (nil: all blocks) and sums that follow h.
func (h *recordHeader) decodeMeta(meta []byte) (blockset.Set, []blockstore.Sum, error) {
	if len(meta) != h.metaLen() || crc32.Checksum(meta, castagnoli) != h.metaSum {
		return nil, nil, fault.New("segment header", fault.Corrupt, "runs or sums of extent %v", h.extent)
	}

	le := binary.LittleEndian
	var set blockset.Set
	at := 0
	last := uint32(0)
	for i := range h.runs {
		r := blockset.Run{First: le.Uint32(meta[at:]), End: le.Uint32(meta[at+4:])}
		if r.First >= r.End || r.End > h.blocks || (i > 0 && r.First <= last) {
			return nil, nil, fault.New("segment header", fault.Corrupt, "runs of extent %v", h.extent)
		}
		set = append(set, r)
		last = r.End
		at += 8
	}

	if !h.matchesRuns(set) {
		return nil, nil, fault.New("segment header", fault.Corrupt, "extent %v holds %d blocks", h.extent, h.heldBlocks)
	}
	sums := make([]blockstore.Sum, h.heldBlocks)
	for i := range sums {
		sums[i] = blockstore.Sum(le.Uint32(meta[at:]))
		at += 4
	}
	return set, sums, nil
}
