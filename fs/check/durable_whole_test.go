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
	for name, retainOp := range map[string]meta.Op{
		"nothing":  nil,
		"snapshot": meta.TakeSnapshot{Dir: meta.Root, Name: "s", Path: "/", Time: 1},
		"trash":    meta.SetTrashRetention{Dir: meta.Root, Keep: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			drive := fstest.NewDrive(t, vfs.Options{})
			tree := fstest.Paths(drive.FS)
			f, err := tree.Open("photo", fstest.CreateOrTruncate)
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.WriteAt(fstest.SeededBytes(1, 100_000), 0)
			err = errors.Join(err, f.Sync(), f.Close())
			if err == nil && retainOp != nil {
				_, err = drive.Meta.Apply(t.Context(), retainOp)
			}
			if name == "snapshot" { // here no leader deletes a removed file, which would hand its bytes over
				err = errors.Join(err, tree.Truncate("photo", 0))
			}

			if err := errors.Join(err, tree.Remove("photo")); err != nil {
				t.Fatal(err)
			}

			v := meta.NewView(drive.Meta.Machine().At(0))
			defer v.Close()
			root, err := v.Stat(meta.Root)
			checker := Checker{Roster: &roster.Roster{}}
			idleProbes := UnflushedChangeProbes{
				Unflushed: func(meta.Ino) bool { return false },
				Current:   func(meta.Inode) bool { return true },
			}

			durableByScan, scanErr := checker.Durable(t.Context(), v, root, idleProbes)
			durableByWalk, walkErr := checker.DurableByWalk(t.Context(), v, root, idleProbes)
			if err := errors.Join(err, scanErr, walkErr); err != nil || durableByScan != (retainOp == nil) ||
				durableByWalk != durableByScan {
				t.Errorf("durable by a scan: %v, by a walk: %v (%v)", durableByScan, durableByWalk, err)
			}
		})
	}
}
