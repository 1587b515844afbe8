package extent

import (
	"crypto/sha256"
	"encoding/binary"

	"dfs/blockstore"
)

// InlineMax is the most bytes of a file that live in its inode. It is part of the format.
const InlineMax = 256

// NewInline returns the extent of a file whose first block is in its inode: data, followed by zeros. No peer has to
// store it, because every peer has the inode.
//
// Every extent needs an ID that changes when the file is overwritten. This ID consists of the salt and a hash of the
// bytes. The inode stores only the salt, because the hash can be computed.
func NewInline(salt uint32, data string) Extent {
	var id blockstore.ID
	binary.BigEndian.PutUint32(id[:], salt)
	sum := sha256.Sum256(append(id[:4:4], data...))
	copy(id[4:], sum[:])
	return Extent{Span: blockstore.Span{Extent: id, Count: 1}, Inline: data}
}

// Salt returns the salt of an extent from NewInline.
func (e Extent) Salt() uint32 { return binary.BigEndian.Uint32(e.Span.Extent[:]) }

// CopyInline fills p with the bytes of an inline extent from offset off on.
func (e Extent) CopyInline(off int64, p []byte) {
	clear(p[copy(p, e.Inline[min(off, int64(len(e.Inline))):]):])
}
