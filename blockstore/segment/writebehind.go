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

// pageCacheDropQueue tracks records that were written in bulk. It drops them from the page cache once writeBehindBytes
// of later ones have been written: data that is read again soon comes from the memory of the mount that wrote it, not
// from here. appendMu guards it.
type pageCacheDropQueue struct {
	records []pageCacheDropRange // oldest first
	bytes   int64
}

type pageCacheDropRange struct {
	seg    *segmentFile
	off, n int64
}

// add records a write of n bytes at off.
func (q *pageCacheDropQueue) add(seg *segmentFile, off, n int64) {
	if _, ok := seg.file.(disk.PageCacheHinter); !ok || n < bulkBytes {
		return
	}
	q.records = append(q.records, pageCacheDropRange{seg, off, n})
	q.bytes += n
	for q.bytes > writeBehindBytes {
		old := q.records[0]
		q.records = q.records[1:]
		q.bytes -= old.n
		old.seg.file.(disk.PageCacheHinter).DropPages(old.off, old.n)
	}
}
