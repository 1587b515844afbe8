package segment

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

// optionsWithFreeSpace returns Options for a disk with *free bytes.
func optionsWithFreeSpace(free *int64) Options {
	return Options{
		Free:         func() (int64, error) { return *free, nil },
		Reserve:      2 << 20,
		Spare:        1 << 20,
		SegmentBytes: 1 << 20,
	}
}

// On a full disk puts are refused, but deletes and syncs work, although the index is not written. The store reuses
// the space that deletes free. Changes synced meanwhile survive the process.
func TestFullDiskRefusesPutsButAllowsDeletes(t *testing.T) {
	free := int64(1 << 30)
	dir, killedDir := t.TempDir(), t.TempDir()
	s := openStore(t, dir, optionsWithFreeSpace(&free))
	var extents []blockstore.Extent
	for i := range uint64(20) {
		extents = append(extents, storetest.Extent(i+1, 500))
		must(t, s.Put(ctx, extents[i]))
	}

	free = 1 << 19
	if err := s.Put(ctx, storetest.Extent(99, 1)); fault.KindOf(err) != fault.NoSpace {
		t.Fatalf("a put on a full disk: %v", err)
	}
	must(t, s.checkpoint(ctx))
	if s.SyncedThrough() != s.Mark() || s.Failed() != nil {
		t.Fatalf("synced through %d of %d, %v", s.SyncedThrough(), s.Mark(), s.Failed())
	}

	for _, extent := range extents[:15] {
		must(t, s.Delete(ctx, blockstore.Span{Extent: extent.ID, Count: 500}))
	}
	must(t, s.checkpoint(ctx))
	must(t, os.CopyFS(killedDir, os.DirFS(dir)))

	before := s.Usage().Disk
	for {
		// compacts only segments without live blocks, because there is no room to copy any
		compacted, err := s.Compact(ctx)
		must(t, err)
		if !compacted {
			break
		}
	}
	if s.Usage().Disk >= before {
		t.Error("no space came back")
	}
	for _, extent := range extents[15:] {
		must(t, getExtent(s, extent))
	}

	free = 1 << 30
	must(t, s.Put(ctx, storetest.Extent(99, 1)))
	must(t, s.Sync(ctx))

	reopened := openStore(t, killedDir, Options{SegmentBytes: 1 << 20})
	for i, extent := range extents {
		if err := getExtent(reopened, extent); (err == nil) != (i >= 15) {
			t.Errorf("after the process ended, extent %d: %v", i, err)
		}
	}
}

// When other programs have filled the disk, deleting a part of every segment makes room for as much again.
func TestDeletesMakeRoomOnFullDisk(t *testing.T) {
	tick := make(chan time.Time)
	var s *Store
	s = openStore(t, "", Options{
		Disk:         disktest.NewMemory(),
		KV:           mem.New(),
		Capacity:     1 << 30,
		SegmentBytes: 2 << 20,
		Reserve:      2 << 20,
		Free:         func() (int64, error) { return 40<<20 - s.Usage().Disk, nil },
		After:        func(time.Duration) <-chan time.Time { return tick },
	})
	var n uint64
	for err := error(nil); err == nil; n++ {
		if err = s.Put(ctx, storetest.Extent(n, 500)); err != nil && fault.KindOf(err) != fault.NoSpace {
			t.Fatal(err)
		}
	}

	runCtx, cancel := context.WithCancel(ctx)
	done := make(chan error)
	go func() { done <- s.Run(runCtx) }()
	for i := uint64(0); i < n; i += 4 {
		must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i, 500).ID, Count: 500}))
	}

	putAfterDeletes := uint64(0)
	for i := 0; putAfterDeletes < n/5 && i < 5000; i++ {
		if s.Put(ctx, storetest.Extent(n+putAfterDeletes, 500)) == nil {
			putAfterDeletes++
		}
		tick <- time.Time{}
	}

	cancel()
	must(t, <-done)
	if putAfterDeletes < n/5 {
		t.Errorf("%d extents fitted, a quarter of them was deleted, and then there was room for %d", n, putAfterDeletes)
	}
}

// An interrupted compaction without room to continue does not keep segments without live blocks from being removed.
// An extent that it had moved and that was then deleted stays deleted, though the old segment still has it and the
// index is lost.
func TestStalledCompactionDoesNotKeepDeadSegments(t *testing.T) {
	free := int64(1 << 30)
	d := disktest.NewMemory()
	opts := optionsWithFreeSpace(&free)
	opts.Disk = d
	opts.KV = mem.New()
	s := openStore(t, "", opts)
	moved, unmoved, filler, extra := storetest.Extent(1, 400), storetest.Extent(2, 400), storetest.Extent(3, 1400),
		storetest.Extent(4, 1000)

	deleteExtent := func(extent blockstore.Extent) { must(t, s.Delete(ctx, wholeSpan(extent))) }
	must(t, s.Put(ctx, moved, unmoved, filler))
	must(t, s.Put(ctx, extra)) // goes to the next segment
	deleteExtent(filler)
	if _, err := s.compact(ctx, func(context.Context, int64) error { return context.Canceled }); !errors.Is(err,
		context.Canceled) {
		t.Fatal(err)
	}

	deleteExtent(moved)
	deleteExtent(extra)
	free = 1<<20 + 100<<10
	for range 3 {
		_, err := s.Compact(ctx)
		must(t, err)
	}
	if !fileExists(t, d, segmentName(1)) || fileExists(t, d, segmentName(2)) {
		t.Error("the segment with nothing alive is still there, or the one with something is not")
	}

	must(t, s.Close())
	free = 1 << 30
	opts.KV = mem.New()
	s = openStore(t, "", opts)
	if err := getExtent(s, moved); fault.KindOf(err) != fault.NotExist {
		t.Errorf("what was deleted: %v", err)
	}
	must(t, getExtent(s, unmoved))
}

// A segment is compacted only once there is room for a copy of its live blocks.
func TestCompactionNeedsRoom(t *testing.T) {
	free := int64(1 << 30)
	s := openStore(t, t.TempDir(), optionsWithFreeSpace(&free))
	extent, filler := storetest.Extent(1, 800), storetest.Extent(2, 1400)
	must(t, s.Put(ctx, extent, filler))
	must(t, s.Put(ctx, storetest.Extent(3, 1)))
	must(t, s.Delete(ctx, blockstore.Span{Extent: filler.ID, Count: 1400}))

	free = 1<<20 + 300<<10
	if compacted, err := s.Compact(ctx); compacted || err != nil {
		t.Fatal(compacted, err)
	}
	free = 1<<20 + 500<<10
	if compacted, err := s.Compact(ctx); !compacted || err != nil {
		t.Fatal(compacted, err)
	}
	must(t, getExtent(s, extent))
}
