package segment

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
)

// readAheadDisk counts the bytes that it is asked to read ahead.
type readAheadDisk struct {
	disk.Disk
	cachedBytes *int64
}

type readAheadFile struct {
	disk.File
	cachedBytes *int64
}

func (d readAheadDisk) Open(name string, create bool) (disk.File, error) {
	f, err := d.Disk.Open(name, create)
	return readAheadFile{f, d.cachedBytes}, err
}

func (f readAheadFile) ReadAhead(_, n int64)      { *f.cachedBytes += n }
func (f readAheadFile) StartWriteback(_, _ int64) {}
func (f readAheadFile) DropPages(_, n int64)      { *f.cachedBytes -= n }

// Records written in bulk leave the page cache once enough others have been written after them. No other record does.
func TestBulkWritesLeavePageCache(t *testing.T) {
	var cachedBytes int64
	s, err := Open("", Options{Disk: readAheadDisk{newFaultyDisk(1), &cachedBytes}, KV: mem.New()})
	must(t, err)
	big := storetest.Extent(1, 8192)
	for i := range 3 * writeBehindBytes / len(big.Data) {
		big.ID[3] = byte(i)
		small := storetest.Extent(uint64(100+i), 8)
		must(t, s.Put(ctx, big, small))
	}
	if dropped := -cachedBytes; dropped < 2*writeBehindBytes || dropped > 2*writeBehindBytes+8<<20 {
		t.Errorf("%d MiB were given up of %d", dropped>>20, 3*writeBehindBytes>>20)
	}
}

// An extent with many small reads is read ahead as a whole, and once more after many further reads. An extent with
// large reads is not, and neither are many extents with a few reads each.
func TestOnlyManySmallReadsStartReadAhead(t *testing.T) {
	var cachedBytes int64
	s, err := Open("", Options{Disk: readAheadDisk{newFaultyDisk(1), &cachedBytes}, KV: mem.New()})
	must(t, err)
	read := func(extent blockstore.Extent, first, blocks int) {
		t.Helper()
		span := blockstore.Span{Extent: extent.ID, First: uint32(first), Count: uint32(blocks)}
		must(t, s.Get(ctx, span, make([]byte, span.Bytes())))
		for len(s.readAheadQueue) > 0 {
			s.readAhead(<-s.readAheadQueue)
		}
	}

	large, small := storetest.Extent(1, 4096), storetest.Extent(2, 8)
	must(t, s.Put(ctx, large, small))
	for i := range 8 {
		read(large, i*512, 512)
	}
	for range 10 * hotReads {
		read(small, 0, 8)
	}
	if cachedBytes != 0 {
		t.Errorf("%d bytes for large reads, and for a small extent", cachedBytes)
	}

	for i := range 3 * hotReads {
		read(large, i*8, 8)
	}
	if cachedBytes != int64(len(large.Data)) {
		t.Errorf("%d bytes, want the extent's %d once", cachedBytes, len(large.Data))
	}

	for i := range hotRepeatReads {
		read(large, i*8, 8)
	}
	if cachedBytes != 2*int64(len(large.Data)) {
		t.Errorf("%d bytes, want the extent's %d once more, as it may have been forgotten", cachedBytes,
			len(large.Data))
	}

	counter := newHotExtentCounter()
	for i := range 10 * hotReads * (countedExtentsMax + 1) {
		if n := i % (countedExtentsMax + 1); counter.CountRead(blockstore.ID{byte(n >> 8), byte(n)}) {
			t.Fatal("scattered reads made an extent hot")
		}
	}
}
