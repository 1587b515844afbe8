package vfs_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/fs/vfs"
)

func TestOverwrittenBytesAreNotFetched(t *testing.T) {
	const size = 64 << 10
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, a *siblingFixture) {
		_, files := a.createFolder(1, size)
		var fetched atomic.Int64
		a.Blocks.OnRead = func(s blockstore.Span) error {
			fetched.Add(s.Bytes())
			return nil
		}

		o, err := a.FS.Open(bg, files[0], readWrite)
		must(t, err)
		want := []byte(a.texts[files[0]])

		for _, c := range []struct{ off, end, fetched int64 }{
			{30000, 31000, size}, {40000, size, 79 * 512}, {0, 1100, 77 * 512}, {31000, 40000, 57 * 512},
			{1100, 30000, 0},
		} {
			text := strings.Repeat("!", int(c.end-c.off))
			writeString(t, a.FS, o.Handle, c.off, text)
			copy(want[c.off:], text)
			fetched.Store(0)
			got := make([]byte, 2*size)
			n, err := a.FS.Read(bg, o.Handle, 0, got)
			if right := string(got[:n]) == string(want); err != nil || !right || fetched.Load() != c.fetched {
				t.Errorf("%+v: right bytes: %v, fetched %d, %v", c, right, fetched.Load(), err)
			}
		}
	})
}
