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
	runWithSiblings(t, vfs.Options{}, func(t *testing.T, fixture *siblingFixture) {
		_, files := fixture.createFolder(1, size)
		var fetched atomic.Int64
		fixture.Blocks.OnRead = func(s blockstore.Span) error {
			fetched.Add(s.Bytes())
			return nil
		}

		opened, err := fixture.FS.Open(bg, files[0], readWrite)
		must(t, err)
		want := []byte(fixture.texts[files[0]])

		for _, tc := range []struct{ off, end, fetched int64 }{
			{30000, 31000, size}, {40000, size, 79 * 512}, {0, 1100, 77 * 512}, {31000, 40000, 57 * 512},
			{1100, 30000, 0},
		} {
			text := strings.Repeat("!", int(tc.end-tc.off))
			writeString(t, fixture.FS, opened.Handle, tc.off, text)
			copy(want[tc.off:], text)
			fetched.Store(0)
			got := make([]byte, 2*size)
			n, err := fixture.FS.Read(bg, opened.Handle, 0, got)
			if matches := string(got[:n]) == string(want); err != nil || !matches || fetched.Load() != tc.fetched {
				t.Errorf("%+v: right bytes: %v, fetched %d, %v", tc, matches, fetched.Load(), err)
			}
		}
	})
}
