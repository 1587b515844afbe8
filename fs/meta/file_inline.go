package meta

import (
	"encoding/binary"

	"dfs/fs/extent"
	"dfs/net/wire"
)

// The bytes of a tiny file are in its inode, if the writer has put them there (extent.NewInline). They count as the
// first record of the file's map: scanRecords returns it first, and addRecord and dropRecord change the inode. All
// other records have keys of the kind 'x'. Walks over those keys never meet an inline record, which needs no repair.

// inlineRecord returns n's inline bytes as a record. It is never doomed, because a truncation drops the first records
// beyond the new end at once.
func (n *Inode) inlineRecord() extentRecord {
	return extentRecord{Extent: extent.NewInline(n.inlineSalt, n.inline), truncGen: n.TruncGen - n.inlineAge}
}

// isAllInline reports whether the inline record is the only record of n, so that its map needs no scan.
func (n *Inode) isAllInline() bool {
	return n.inline != "" && n.Blocks == 1 && n.doomedBlocks == 0 && n.truncationsLeft == 0
}

// setInline makes rec the inline record of n. It leaves out the bytes beyond rec.Tail, which a truncation has removed.
func (n *Inode) setInline(rec extentRecord) {
	n.inlineSalt = rec.Salt()
	n.inline = rec.Inline
	n.inlineAge = n.TruncGen - rec.truncGen
	if tail := int(rec.Tail); tail > 0 && tail < len(n.inline) {
		n.inline = n.inline[:tail]
	}
}

// splitInline returns the inline extent of a commit, or nil, and the extents that are placed on peers. Only the first
// extent can be inline.
func splitInline(list []extent.Extent) (first *extent.Extent, placed []extent.Extent) {
	if len(list) > 0 && list[0].Inline != "" {
		return &list[0], list[1:]
	}
	return nil, list
}

// appendInline appends the salt of an inline extent and its bytes, of which there are 1 to 256.
func appendInline(b []byte, salt uint32, data string) []byte {
	b = binary.BigEndian.AppendUint32(b, salt)
	return append(append(b, byte(len(data)-1)), data...)
}

// readInline is the inverse of appendInline.
func readInline(d *wire.Reader) (salt uint32, data string) {
	salt = binary.BigEndian.Uint32(d.Fixed(4))
	data = string(d.Fixed(int(d.Byte()) + 1))
	if d.Err() != nil {
		return 0, ""
	}
	return salt, data
}
