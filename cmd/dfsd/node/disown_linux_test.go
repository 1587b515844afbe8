package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A peer whose disk fails gives up only extents that it has not synced, and only after another peer has them.
func TestFailedDiskGivesUpOnlyReplicatedExtents(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.waitUntil("the other is seen", a.seesInState(b, cluster.Alive))
		ino := a.writeFile("f", testBlocks(4))
		a.waitUntil("both have it", func() bool {
			return a.storesFile("/f", testBlocks(4)) && b.storesFile("/f", testBlocks(4)) &&
				a.isHealthy() && a.isDurable()
		})
		b.stop()
		a.waitUntil("the other is seen as dead", a.seesInState(b, cluster.Dead))

		// Syncing a file that was removed fails, see disk.File.
		files, err := filepath.Glob(filepath.Join(a.dataDir, "blocks", "*.seg"))
		must(t, err)
		if len(files) == 0 {
			t.Fatal("no segments")
		}
		for _, f := range files {
			must(t, os.Remove(f))
		}

		note := blockstore.ExtentOwner{Ino: uint64(ino), Off: 4 * blockstore.Size, Session: a.session.ID.Load()}
		pieces, err := a.pool.Write(t.Context(), testBlocks(1), note, placement.Layout{})
		must(t, err)
		op := meta.Commit{Ino: ino, End: 5 * blockstore.Size}
		for _, piece := range pieces {
			op.Extents = append(op.Extents,
				extent.Extent{Off: note.Off + piece.Off, Span: piece.Span, Location: piece.Location})
		}
		_, err = a.store.Apply(t.Context(), op)
		must(t, err)
		a.waitUntil("it says that some is only here", a.upkeep.HoldsLastCopy.Load)

		listHolders := func() (peers [][]cluster.PeerID) { // of each extent
			must(t, a.WithInode(context.Background(), "/f", func(v *meta.StateView, inode meta.Inode) error {
				extents, err := v.Extents(ino, 0, inode.Size)
				for _, e := range extents {
					peers = append(peers, e.Location.Peers)
				}
				return err
			}))
			return peers
		}
		if holders := listHolders(); len(holders) != 2 || len(holders[0]) != 2 || len(holders[1]) != 1 {
			t.Fatalf("with the other away it lies on %v", holders)
		}

		b = startPeer(t, b.dataDir)
		a.waitUntil("it leaves to the other what it had not synced", func() bool {
			holders := listHolders()
			return len(holders[1]) == 1 && holders[1][0] == b.id.ID()
		})
		if holders := listHolders(); len(holders[0]) != 2 {
			t.Errorf("what was on disk lies on %v", holders[0])
		}
		b.waitUntil("the other has all", func() bool { return b.storesFile("/f", testBlocks(5)) })

		a.Quit(fault.New("test", fault.Canceled, "over"))
		if err := a.waitForExit(); !errors.Is(err, fault.ReadOnly) {
			t.Errorf("it ends with %v", err)
		}
	})
}
