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
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{
		DataOf: func(n int) string { return filepath.Join(loopDisk.Dir, fmt.Sprint(n)) },
	})
	for _, p := range c.Peers() {
		waitUntil(t, "df and status show room for two copies on one disk", func() bool {
			var df unix.Statfs_t
			must(t, unix.Statfs(p.Mount, &df))
			st := p.Status()
			free := loopDisk.Free(t)
			isPlausible := func(bytes int64) bool { return free/3 < bytes && bytes <= free/2 }
			return isPlausible(int64(df.Bavail)*df.Bsize) && isPlausible(st.Space.FreeBytes) &&
				st.Peers[0].OverlapBytes > 0
		})
	}
}
