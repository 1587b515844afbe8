package segment

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/blockstore"
	"dfs/net/fault"
)

// Lend shows the same bytes from the page cache and past it, and rot in both cases.
func TestLendGivesSameBytesWithAndWithoutPageCache(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	const blocks = 3003
	extent := blockstore.Extent{ID: blockstore.ID{1}, Data: make([]byte, blockstore.SealedBytes(blocks)), Key: 2}
	rand.NewChaCha8([32]byte{}).Read(extent.Data)
	extent.Sums = blockstore.SumsOf(extent.Data, blocks, true)
	if err := blockstore.PutSynced(t.Context(), s, extent); err != nil {
		t.Fatal(err)
	}

	f, err := os.OpenFile(filepath.Join(dir, segmentName(s.active.number)), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	dropPageCache := func() {
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
		if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
			t.Fatal(err)
		}
	}

	lend := func(first, count uint32) error {
		buf := make([]byte, blockstore.SealedBytes(count))
		span := blockstore.Span{Extent: extent.ID, First: first, Count: count}
		return s.Lend(t.Context(), span, buf, func(data []byte, sums []blockstore.Sum) error {
			err := blockstore.Verify(data, sums)
			if err == nil && !bytes.Equal(data, extent.Data[blockstore.SealedBytes(first):][:len(buf)]) {
				t.Errorf("%v has other bytes", span)
			}
			return err
		})
	}

	for _, prepare := range []func(){func() {}, dropPageCache} {
		for _, blockRange := range [][2]uint32{{0, blocks}, {8, 512}, {1000, blocks - 1000}, {3000, 3}} {
			prepare()
			if err := lend(blockRange[0], blockRange[1]); err != nil {
				t.Errorf("blocks %v: %v", blockRange, err)
			}
		}
	}

	if _, err := f.WriteAt([]byte("rotten"), 1<<20); err != nil {
		t.Fatal(err)
	}
	for _, prepare := range []func(){func() {}, dropPageCache} {
		prepare()
		if err := lend(0, blocks); fault.KindOf(err) != fault.Corrupt {
			t.Errorf("rotten blocks: %v", err)
		}
	}
}
