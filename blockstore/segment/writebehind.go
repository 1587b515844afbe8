package segment

import "dfs/blockstore/disk"

const (
	bulkBytes        = 256 << 10 // a record of this size or more is written in bulk
	writeBehindBytes = 64 << 20  // bytes of such records that stay in the page cache; older ones are dropped from it
)

// writeBehind tracks records that were written in bulk. It asks the system to write each one out at once, so that a
// sync has little left to do. It drops records from the page cache once writeBehindBytes of later ones have been
// written: data that is read again soon comes from the memory of the mount that wrote it, not from here. appendMu
// guards it.
type writeBehind struct {
	records []bulkRecord // oldest first
	bytes   int64
}

type bulkRecord struct {
	seg    *segment
	off, n int64
}

// wrote records a write of n bytes at off.
func (b *writeBehind) wrote(seg *segment, off, n int64) {
	f, can := seg.file.(disk.Hinter)
	if !can || n < bulkBytes {
		return
	}
	f.Begin(off, n)
	b.records = append(b.records, bulkRecord{seg, off, n})
	b.bytes += n
	for b.bytes > writeBehindBytes {
		old := b.records[0]
		b.records = b.records[1:]
		b.bytes -= old.n
		old.seg.file.(disk.Hinter).Forget(old.off, old.n)
	}
}
