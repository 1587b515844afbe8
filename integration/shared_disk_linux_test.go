package integration

import (
	"fmt"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

func TestPeersCountASharedDiskOnce(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	d := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{DataOf: func(n int) string { return filepath.Join(d.Dir, fmt.Sprint(n)) }})
	for _, p := range c.Peers() {
		waitUntil(t, "df and status show room for two copies on one disk", func() bool {
			var df unix.Statfs_t
			must(t, unix.Statfs(p.Mount, &df))
			st := p.Status()
			free := d.Free(t)
			fits := func(bytes int64) bool { return free/3 < bytes && bytes <= free/2 }
			return fits(int64(df.Bavail)*df.Bsize) && fits(st.Space.FreeBytes) && st.Peers[0].OverlapBytes > 0
		})
	}
}
