package meta

import (
	"encoding/binary"

	"dfs/fs/extent"
	"dfs/net/wire"
)

// The first block of a tiny file is in its inode, if the writer has put it there (extent.NewInline). It is a record of
// the file's map like any other: scanRecords returns it first, and addRecord and dropRecord change the inode. Walks
// over the records of all files do not meet it, because no peer stores an extent of it.

// inlineRecord returns the record that n has instead of one under 'x'. It is never doomed: every truncation drops it at
// once if it must go, because it comes first.
func (n *Inode) inlineRecord() extentRecord {
	return extentRecord{Extent: extent.NewInline(n.inlineSalt, n.inline), truncGen: n.TruncGen - n.inlineAge}
}

// isAllInline reports whether n has no record under 'x'.
func (n *Inode) isAllInline() bool {
	return n.inline != "" && n.Blocks == 1 && n.doomedBlocks == 0 && n.truncationsLeft == 0
}

// setInline stores rec in n, without the bytes that a truncation has removed.
func (n *Inode) setInline(rec extentRecord) {
	n.inlineSalt = rec.Salt()
	n.inline = rec.Inline
	n.inlineAge = n.TruncGen - rec.truncGen
	if tail := int(rec.Tail); tail > 0 && tail < len(n.inline) {
		n.inline = n.inline[:tail]
	}
}

// splitInline divides the extents of a commit into the one with its bytes, which can only be the first, and the others.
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

func readInline(d *wire.Reader) (salt uint32, data string) {
	salt = binary.BigEndian.Uint32(d.Fixed(4))
	data = string(d.Fixed(int(d.Byte()) + 1))
	if d.Err() != nil {
		return 0, ""
	}
	return salt, data
}
