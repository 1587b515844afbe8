package check

import (
	"errors"
	"testing"

	"dfs/cluster/roster"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// A removed file has its only copy on a peer that is no member.
func TestDurableCoversSnapshotsAndTrash(t *testing.T) {
	for name, keep := range map[string]meta.Op{
		"nothing":  nil,
		"snapshot": meta.TakeSnapshot{Dir: meta.Root, Name: "s", Path: "/", Time: 1},
		"trash":    meta.SetTrashRetention{Dir: meta.Root, Keep: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			tree := fstest.Paths(d.FS)
			f, err := tree.Open("photo", fstest.Fresh)
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.WriteAt(fstest.Bytes(1, 100_000), 0)
			err = errors.Join(err, f.Sync(), f.Close())
			if err == nil && keep != nil {
				_, err = d.Meta.Apply(t.Context(), keep)
			}
			if name == "snapshot" { // here no leader deletes a removed file, which would hand its bytes over
				err = errors.Join(err, tree.Truncate("photo", 0))
			}

			if err := errors.Join(err, tree.Remove("photo")); err != nil {
				t.Fatal(err)
			}

			v := meta.NewView(d.Meta.Machine().At(0))
			defer v.Close()
			root, err := v.Stat(meta.Root)
			c := Checker{Roster: &roster.Roster{}}
			idle := UnflushedChangeProbes{
				Unflushed: func(meta.Ino) bool { return false },
				Current:   func(meta.Inode) bool { return true },
			}

			scanned, scanErr := c.Durable(t.Context(), v, root, idle)
			walked, walkErr := c.DurableByWalk(t.Context(), v, root, idle)
			if err := errors.Join(err, scanErr, walkErr); err != nil || scanned != (keep == nil) || walked != scanned {
				t.Errorf("durable by a scan: %v, by a walk: %v (%v)", scanned, walked, err)
			}
		})
	}
}
