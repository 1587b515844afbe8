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
func TestPeerThatWasSetBackIsReadmitted(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		a, _, c := three(t)
		c.stop()
		backup := t.TempDir()
		parts := []string{"log", "state"}
		for _, part := range parts {
			must(t, os.CopyFS(filepath.Join(backup, part), os.DirFS(filepath.Join(c.data, part))))
		}

		c = up(t, c.data)
		a.write("f", content(3))
		c.until("it has what is new", func() bool {
			return c.store.Group.Status().Applied >= a.store.Group.Status().Commit
		})

		c.stop()
		for _, part := range parts {
			must(t, os.RemoveAll(filepath.Join(c.data, part)))
			must(t, os.Rename(filepath.Join(backup, part), filepath.Join(c.data, part)))
		}

		n, err := Open(t.Context(), config(t, c.data, c.samePort))
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := n.Run(ctx); !errors.Is(err, recovery.ErrRestart) {
			t.Fatalf("it ended with %v", err)
		}

		c = up(t, c.data)
		c.until("it has what is new again", func() bool {
			return c.WithInode(t.Context(), "/f", func(*meta.MaintenanceQueryView, meta.Inode) error {
				return nil
			}) == nil
		})
		a.until("all vote again", func() bool { return a.healthy() && a.voters() == 3 })
	})
}
