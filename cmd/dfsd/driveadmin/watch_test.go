package driveadmin

import (
	"errors"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// The path that a snapshot has recorded leads back to the first link here.
func TestWatchRefusesSymlinkLoopThroughSnapshot(t *testing.T) {
	d := newTreeBuilder(t, mem.New())
	link := func(in meta.Ino, name, to string) {
		d.mustApply(meta.Create{Dir: in, Name: name, Type: meta.Symlink, Target: to})
	}

	old := d.createDir(meta.Root, "u", 0o755, 0)
	d.createFile(old, "x", 1)
	link(old, "l", "../../x")
	d.mustApply(meta.TakeSnapshot{Dir: old, Name: "s", Path: "/u"})
	d.mustApply(meta.Rename{OldDir: meta.Root, OldName: "u", NewDir: meta.Root, NewName: "v"})

	u := d.createDir(meta.Root, "u", 0o755, 0)
	d.createDir(d.createDir(u, meta.SnapshotsName, 0o755, 0), "s", 0o755, 0)
	link(u, "x", "../v/.snapshots/s/l")
	link(u, "y", "../v/x")
	link(u, "z", "y")

	v := meta.NewView(d.Machine().At(0))
	defer v.Close()
	if at, err := watchedPath(v, requestingUser{}, "/u/x"); !errors.Is(err, fault.Invalid) {
		t.Errorf("through the snapshot: %q, %v", at, err)
	}
	if at, err := watchedPath(v, requestingUser{}, "/u/z"); at != "/v/x" || err != nil {
		t.Errorf("through live links: %q, %v", at, err)
	}
}
