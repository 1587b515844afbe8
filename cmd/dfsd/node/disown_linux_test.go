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
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		a.until("the other is seen", a.sees(b, cluster.Alive))
		ino := a.write("f", content(4))
		a.until("both have it", func() bool {
			return a.holds("/f", content(4)) && b.holds("/f", content(4)) && a.healthy() && a.durable()
		})
		b.stop()
		a.until("the other is seen as dead", a.sees(b, cluster.Dead))

		// Syncing a file that was removed fails, see disk.File.
		files, err := filepath.Glob(filepath.Join(a.data, "blocks", "*.seg"))
		must(t, err)
		if len(files) == 0 {
			t.Fatal("no segments")
		}
		for _, f := range files {
			must(t, os.Remove(f))
		}

		note := blockstore.ExtentOwner{Ino: uint64(ino), Off: 4 * blockstore.Size, Session: a.session.ID.Load()}
		pieces, err := a.pool.Write(t.Context(), content(1), note, placement.Layout{})
		must(t, err)
		op := meta.Commit{Ino: ino, End: 5 * blockstore.Size}
		for _, x := range pieces {
			op.Extents = append(op.Extents, extent.Extent{Off: note.Off + x.Off, Span: x.Span, Location: x.Location})
		}
		_, err = a.store.Apply(t.Context(), op)
		must(t, err)
		a.until("it says that some is only here", a.upkeep.OnlyHere.Load)

		on := func() (peers [][]cluster.PeerID) { // of each extent
			must(t, a.WithInode(context.Background(), "/f", func(v *meta.MaintenanceQueryView, i meta.Inode) error {
				m, err := v.Extents(ino, 0, i.Size)
				for _, e := range m {
					peers = append(peers, e.Location.Peers)
				}
				return err
			}))
			return peers
		}
		if p := on(); len(p) != 2 || len(p[0]) != 2 || len(p[1]) != 1 {
			t.Fatalf("with the other away it lies on %v", p)
		}

		b = up(t, b.data)
		a.until("it leaves to the other what it had not synced", func() bool {
			p := on()
			return len(p[1]) == 1 && p[1][0] == b.id.ID()
		})
		if p := on(); len(p[0]) != 2 {
			t.Errorf("what was on disk lies on %v", p[0])
		}
		b.until("the other has all", func() bool { return b.holds("/f", content(5)) })

		a.Quit(fault.New("test", fault.Canceled, "over"))
		if err := a.end(); !errors.Is(err, fault.ReadOnly) {
			t.Errorf("it ends with %v", err)
		}
	})
}
