package segment

import (
	"os"

	"dfs/blockstore/disk"
)

const (
	bulkBytes        = 256 << 10 // a record of this size or more is written in bulk
	writeBehindBytes = 64 << 20  // bytes of such records that stay in the page cache; older ones are dropped from it
)

// writeBulk is writeAtEnd for a chunk with a bulk record. The disk begins to write it at once, so that a sync has
// little left to do. Only the disk of the data directory is paced, because further disks have no log.
func (s *Store) writeBulk(seg *segmentFile, offset, size int64, parts [][]byte) error {
	if f, ok := seg.file.(disk.WritebackWaiter); ok && s.opts.Index == "" {
		return s.writePaced(f, offset, size, parts)
	}
	err := seg.file.WriteAll(offset, parts...)
	if f, ok := seg.file.(disk.PageCacheHinter); ok && err == nil {
		startWriteback(f, offset, offset+size)
	}
	return err
}

// startWriteback starts to write out the pages that a write from one offset to another has filled, and returns their
// range. The next record changes the last page again, and a hard disk would have to go back for it.
func startWriteback(f disk.PageCacheHinter, from, to int64) (off, n int64) {
	off = roundDownToPage(from)
	if n = roundDownToPage(to) - off; n > 0 {
		f.StartWriteback(off, n)
	}
	return off, n
}

func roundDownToPage(bytes int64) int64 { return bytes &^ int64(os.Getpagesize()-1) }

// writeBehindQueue tracks records that were written in bulk. It drops them from the page cache once writeBehindBytes of
// later ones have been written: data that is read again soon comes from the memory of the mount that wrote it, not from
// here. appendMu guards it.
type writeBehindQueue struct {
	records []bulkRecord // oldest first
	bytes   int64
}

type bulkRecord struct {
	seg    *segmentFile
	off, n int64
}

// add records a write of n bytes at off.
func (b *writeBehindQueue) add(seg *segmentFile, off, n int64) {
	if _, ok := seg.file.(disk.PageCacheHinter); !ok || n < bulkBytes {
		return
	}
	b.records = append(b.records, bulkRecord{seg, off, n})
	b.bytes += n
	for b.bytes > writeBehindBytes {
		old := b.records[0]
		b.records = b.records[1:]
		b.bytes -= old.n
		old.seg.file.(disk.PageCacheHinter).DropPages(old.off, old.n)
	}
}
