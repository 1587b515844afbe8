package vfs_test

import (
	"bytes"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/cluster"
)

// If small reads return to the same megabyte on another peer again and again, all of it is fetched, once. Nothing is
// fetched from this peer's own disk, or for rare reads.
func TestScatteredReadsFetchHotSteps(t *testing.T) {
	const size, chunk = 8 << 20, 4096
	data := make([]byte, size)
	src := rand.NewChaCha8([32]byte{1})
	src.Read(data)

	for _, tc := range []struct {
		name         string
		self         bool
		stride       int
		small, large int64 // gets; small 0: every read is one
	}{
		{"hot", false, 9 * chunk, 8 * 16, 8},
		{"seldom", false, 20 * chunk, 0, 0},
		{"own", true, 9 * chunk, 0, 0},
	} {
		var small, large atomic.Int64
		d := fstest.NewDrive(t, vfs.Options{})
		d.Blocks.OnRead = func(s blockstore.Span) error {
			if s.Bytes() == chunk {
				small.Add(1)
			} else {
				large.Add(1)
			}
			return nil
		}

		ino, h := createFile(t, d.FS, "f")
		_, err := d.FS.Write(bg, h, 0, data, false)
		must(t, err)
		must(t, d.FS.Flush(bg, h))

		opts := vfs.Options{Self: cluster.PeerID{99}}
		if tc.self {
			opts.Self = d.Blocks.Peer
		}
		fs := d.Join(opts)
		runInBackground(t, fs)
		opened, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
		must(t, err)

		p := make([]byte, chunk)
		for tc.large > 0 && large.Load() == 0 { // until Run has begun
			_, err := fs.Read(bg, opened.Handle, size-chunk, p)
			must(t, err)
		}
		if tc.large > 0 {
			tc.small -= 16
			tc.large--
		}

		small.Store(0)
		large.Store(0)
		reads := int64(0)
		for off := size - chunk; off >= 0; off -= tc.stride { // backwards is not in sequence
			n, err := fs.Read(bg, opened.Handle, int64(off), p)
			must(t, err)
			if n != chunk || !bytes.Equal(p, data[off:off+chunk]) {
				t.Fatalf("%s: other bytes at %d", tc.name, off)
			}
			reads++
		}

		if tc.small == 0 {
			tc.small = reads
		}
		if small.Load() != tc.small || large.Load() != tc.large {
			t.Errorf("%s: %d reads were %d small gets and %d large ones, want %d and %d", tc.name, reads, small.Load(),
				large.Load(), tc.small, tc.large)
		}
		fs.Release(opened.Handle)
	}
}
