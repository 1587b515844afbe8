package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/cluster/recovery"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// A peer whose machine was restored from a backup has forgotten its promises. It restarts, and its next start is
// that of a peer that lost its log.
func TestPeerRestoredFromBackupIsReadmitted(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		c.stop()
		backup := t.TempDir()
		parts := []string{"log", "state"}
		for _, part := range parts {
			must(t, os.CopyFS(filepath.Join(backup, part), os.DirFS(filepath.Join(c.dataDir, part))))
		}

		c = startPeer(t, c.dataDir)
		a.writeFile("f", testBlocks(3))
		c.waitUntil("it has what is new", func() bool {
			return c.store.Group.Status().Applied >= a.store.Group.Status().Commit
		})

		c.stop()
		for _, part := range parts {
			must(t, os.RemoveAll(filepath.Join(c.dataDir, part)))
			must(t, os.Rename(filepath.Join(backup, part), filepath.Join(c.dataDir, part)))
		}

		node, err := Open(t.Context(), newConfig(t, c.dataDir, c.withSamePort))
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := node.Run(ctx); !errors.Is(err, recovery.ErrRestart) {
			t.Fatalf("it ended with %v", err)
		}

		c = startPeer(t, c.dataDir)
		c.waitUntil("it has what is new again", func() bool {
			return c.WithInode(t.Context(), "/f", func(*meta.StateView, meta.Inode) error {
				return nil
			}) == nil
		})
		a.waitUntil("all vote again", func() bool { return a.isHealthy() && a.voterCount() == 3 })
	})
}
