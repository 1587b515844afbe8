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
		b := storetest.Sealed(1000+i, 16)
		if i%10 == 3 {
			b = storetest.Extent(i, 8)
			plain = append(plain, b)
		} else {
			sealed = append(sealed, b)
		}
		if err := s.Put(ctx, b); err != nil {
			t.Fatal(err)
		}
	}

	compact := func() {
		t.Helper()
		for did := true; did; {
			var err error
			if did, err = s.Compact(ctx); err != nil {
				t.Fatal(err)
			}
		}
	}

	onDisk := func(b blockstore.Extent) (found bool) {
		t.Helper()
		files, err := filepath.Glob(filepath.Join(dir, "*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			text, err := os.ReadFile(f)
			found = found || (err == nil && bytes.Contains(text, b.Data[:blockstore.Size]))
		}
		return found
	}

	if left, err := s.Purge(ctx); left == 0 || err != nil {
		t.Fatalf("%d segments have plain extents, %v", left, err)
	}

	for _, b := range plain {
		if err := s.Delete(ctx, blockstore.Span{Extent: b.ID, Count: 8}); err != nil {
			t.Fatal(err)
		}
	}
	compact()
	if !onDisk(plain[0]) {
		t.Fatal("compaction alone has removed it: this test shows nothing")
	}

	for round := 0; ; round++ {
		left, err := s.Purge(ctx)
		if err != nil || round > 5 {
			t.Fatalf("round %d: %d segments are left, %v", round, left, err)
		}
		if left == 0 {
			break
		}
		compact()
	}

	for _, b := range plain {
		if onDisk(b) {
			t.Errorf("%v is still on the disk", b.ID)
		}
	}
	for _, b := range sealed {
		p := make([]byte, len(b.Data))
		if err := s.Get(ctx, blockstore.Span{Extent: b.ID, Count: 16}, p); err != nil || !bytes.Equal(p, b.Data) {
			t.Errorf("%v: %v", b.ID, err)
		}
	}
}
