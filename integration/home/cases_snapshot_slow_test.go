//go:build linux

package home

import (
	"context"
	"fmt"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/vfs"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// A marker has followed results that need minutes on the laptop's link. Their files are still open.
func TestSnapshotWithATimeLimitReportsASlowMountAsMissed(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: memnet.Link{Rate: mbit, Delay: 5 * time.Millisecond}})
		h.awaitHealth()

		h.Must(laptop.Use(func(d Mount) error {
			d = d.AsProcess(100)
			h.Must(d.Mkdir("/work"))
			for i := range 4 {
				f, err := d.createFile(fmt.Sprint("/work/", i), vfs.OpenMode{Write: true})
				h.Must(err)
				defer f.close()
				h.Must(f.WriteAt(h.rng.bytes(3*miB), 0))
			}
			h.Must(d.Mkdir("/work/done"))

			taken := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.SnapshotTaken, error) {
				ctx, cancel := context.WithTimeout(ctx, time.Minute) // like a schedule
				defer cancel()
				return n.CreateSnapshot(ctx, "/", "s", false)
			})

			if len(taken.Missed) != 1 {
				t.Errorf("the snapshot has missed %q, want the laptop", taken.Missed)
			}
			return nil
		}))
	})
}
