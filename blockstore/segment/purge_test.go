package segment

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/storetest"
)

// After plain extents were deleted, Purge removes their bytes from the disk, although most of each segment is alive.
// Encrypted extents stay where they are unless a plain one lay beside them.
func TestPurgeErasesDeletedPlaintextFromDisk(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir, Options{SegmentBytes: 64 << 10})
	var plain, sealed []blockstore.Extent
	for i := range uint64(40) {
		extent := storetest.Sealed(1000+i, 16)
		if i%10 == 3 {
			extent = storetest.Extent(i, 8)
			plain = append(plain, extent)
		} else {
			sealed = append(sealed, extent)
		}
		if err := s.Put(ctx, extent); err != nil {
			t.Fatal(err)
		}
	}

	compactAll := func() {
		t.Helper()
		for compacted := true; compacted; {
			var err error
			if compacted, err = s.Compact(ctx); err != nil {
				t.Fatal(err)
			}
		}
	}

	isOnDisk := func(extent blockstore.Extent) (found bool) {
		t.Helper()
		files, err := filepath.Glob(filepath.Join(dir, "*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			text, err := os.ReadFile(f)
			found = found || (err == nil && bytes.Contains(text, extent.Data[:blockstore.Size]))
		}
		return found
	}

	if remaining, err := s.Purge(ctx); remaining == 0 || err != nil {
		t.Fatalf("%d segments have plain extents, %v", remaining, err)
	}

	for _, extent := range plain {
		if err := s.Delete(ctx, blockstore.Span{Extent: extent.ID, Count: 8}); err != nil {
			t.Fatal(err)
		}
	}
	compactAll()
	if !isOnDisk(plain[0]) {
		t.Fatal("compaction alone has removed it: this test shows nothing")
	}

	for round := 0; ; round++ {
		remaining, err := s.Purge(ctx)
		if err != nil || round > 5 {
			t.Fatalf("round %d: %d segments are left, %v", round, remaining, err)
		}
		if remaining == 0 {
			break
		}
		compactAll()
	}

	for _, extent := range plain {
		if isOnDisk(extent) {
			t.Errorf("%v is still on the disk", extent.ID)
		}
	}
	for _, extent := range sealed {
		buf := make([]byte, len(extent.Data))
		if err := s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: 16}, buf); err != nil ||
			!bytes.Equal(buf, extent.Data) {
			t.Errorf("%v: %v", extent.ID, err)
		}
	}
}
