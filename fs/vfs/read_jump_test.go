package vfs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/vfs"
	"dfs/net/cluster"
)

// The shortest round trip is that of a LAN in both cases. Only the smoothed one tells a queue from a move.
func TestReadAheadAfterAJumpIsLongOnlyAfterAMove(t *testing.T) {
	const unit, start, end = 256 << 10, 8 << 20, 12 << 20
	for smoothed, wantLong := range map[time.Duration]bool{15 * time.Millisecond: false, fetchRoundTrip: true} {
		opts := vfs.Options{
			Distance:    func(cluster.PeerID) time.Duration { return smoothed },
			MinDistance: func(cluster.PeerID) time.Duration { return 200 * time.Microsecond },
		}
		runWithSiblings(t, opts, func(t *testing.T, f *siblingFixture) {
			_, inos := f.createFolder(1, 20<<20)
			opened, err := f.reader.Open(bg, inos[0], vfs.OpenMode{Read: true, NoAtime: true})
			must(t, err)
			defer f.reader.Release(opened.Handle)
			read := func(from, to int64) (fetches int64) {
				before := f.fetches.Load()
				for off := from; off < to; off += unit {
					_, err := f.reader.Read(bg, opened.Handle, off, make([]byte, unit))
					must(t, err)
				}
				synctest.Wait()
				return f.fetches.Load() - before
			}
			read(0, 5*unit)
			read(start, end-1<<20)

			// A short read-ahead advances by one step for each MiB. A long one is still growing.
			if fetches := read(end-1<<20, end); (fetches > 1) != wantLong {
				t.Errorf("%d fetches for a MiB at a smoothed round trip of %v", fetches, smoothed)
			}
		})
	}
}
