package segment

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
)

// A person puts segment files back after the store has run without them. They may be the only copy of their extents.
func TestRestoredSegmentFilesBringBackExtents(t *testing.T) {
	halve := func(name string) error { return os.Truncate(name, 1<<15) }
	for name, c := range map[string]struct {
		numbers []uint64
		damage  func(name string) error
		noIndex bool
	}{
		"one is missing":               {[]uint64{2}, os.Remove, false},
		"one is short":                 {[]uint64{2}, halve, false},
		"the last is missing":          {[]uint64{4}, os.Remove, false},
		"the last is short":            {[]uint64{4}, halve, false},
		"all are missing":              {[]uint64{1, 2, 3, 4}, os.Remove, false},
		"one is missing, and no index": {[]uint64{2}, os.Remove, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			opts := Options{SegmentBytes: 1 << 16}
			var extents []blockstore.Extent
			s := openStore(t, dir, opts)
			putNext := func() {
				extents = append(extents, storetest.Extent(uint64(len(extents)+1), 50))
				must(t, s.Put(ctx, extents[len(extents)-1]))
			}

			for range 12 {
				putNext()
			}
			if s.active.number != 4 {
				t.Fatalf("the last segment is %d", s.active.number)
			}
			must(t, s.Close())

			saved := map[string][]byte{}
			for _, n := range c.numbers {
				file := filepath.Join(dir, segmentName(n))
				b, err := os.ReadFile(file)
				must(t, err)
				saved[file] = b
				must(t, c.damage(file))
			}
			if c.noIndex {
				must(t, os.RemoveAll(filepath.Join(dir, "index")))
			}

			must(t, openStore(t, dir, opts).Close())
			s = openStore(t, dir, opts)
			putNext()
			must(t, s.Close())

			for file, b := range saved {
				must(t, os.WriteFile(file, b, 0o600))
			}
			s = openStore(t, dir, opts)

			for more := true; more; {
				var err error
				more, err = s.Compact(ctx)
				must(t, err)
			}
			for i, extent := range extents {
				got := make([]byte, len(extent.Data))
				if err := s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: 50}, got); err != nil ||
					!bytes.Equal(got, extent.Data) {
					t.Errorf("extent %d is lost: %v", i+1, err)
				}
			}
		})
	}
}

// The bytes of a removed file can be read until the process ends. An idle store must still report their coming loss.
func TestRemovedSegmentFileFailsStore(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows lets nobody remove a segment that the store has open")
	}
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		s := openStore(t, "", Options{Disk: disk.Dir(dir), KV: mem.New(), SegmentBytes: 1 << 16})
		runCtx, cancel := context.WithCancel(ctx)
		done := make(chan error)
		go func() { done <- s.Run(runCtx) }()
		defer func() { cancel(); <-done }()

		for i := range uint64(9) {
			must(t, s.Put(ctx, storetest.Extent(i+1, 50)))
		}
		for i := range uint64(3) {
			must(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i+1, 50).ID, Count: 50}))
		}
		time.Sleep(time.Minute)
		if _, err := os.Stat(filepath.Join(dir, segmentName(1))); err == nil || s.Failed() != nil {
			t.Fatalf("after compaction: %v, %v", err, s.Failed())
		}

		must(t, os.Remove(filepath.Join(dir, segmentName(2))))
		time.Sleep(time.Minute)
		if err := s.Failed(); err == nil || !strings.Contains(err.Error(), segmentName(2)) {
			t.Errorf("the store reports %v", err)
		}
		extent := storetest.Extent(4, 50)
		must(t, s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: 50}, extent.Data))
	})
}
