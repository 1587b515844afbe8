package datadir

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestFreeSpaceIsCountedInFragments(t *testing.T) {
	for _, c := range []struct {
		st   unix.Statfs_t
		want int64
	}{
		{unix.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: 1000}, 4096000},
		{unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 1000}, 4096000}, // NFS and 9p recommend large reads
		{unix.Statfs_t{Bsize: 4096, Bavail: 1000}, 4096000},                  // some FUSE file systems leave it out
	} {
		if got := freeBytes(&c.st); got != c.want {
			t.Errorf("blocks of %d, fragments of %d: %d bytes are free, not %d", c.st.Bsize, c.st.Frsize, got, c.want)
		}
	}
}
