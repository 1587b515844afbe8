package driveadmin

import (
	"errors"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// The path that a snapshot has recorded leads back to the first link here.
func TestWatchRefusesSymlinkLoopThroughSnapshot(t *testing.T) {
	tree := newTreeBuilder(t, mem.New())
	createSymlink := func(parent meta.Ino, name, target string) {
		tree.mustApply(meta.Create{Dir: parent, Name: name, Type: meta.Symlink, Target: target})
	}

	oldDir := tree.createDir(meta.Root, "u", 0o755, 0)
	tree.createFile(oldDir, "x", 1)
	createSymlink(oldDir, "l", "../../x")
	tree.mustApply(meta.TakeSnapshot{Dir: oldDir, Name: "s", Path: "/u"})
	tree.mustApply(meta.Rename{OldDir: meta.Root, OldName: "u", NewDir: meta.Root, NewName: "v"})

	newDir := tree.createDir(meta.Root, "u", 0o755, 0)
	tree.createDir(tree.createDir(newDir, meta.SnapshotsName, 0o755, 0), "s", 0o755, 0)
	createSymlink(newDir, "x", "../v/.snapshots/s/l")
	createSymlink(newDir, "y", "../v/x")
	createSymlink(newDir, "z", "y")

	view := meta.NewView(tree.Machine().At(0))
	defer view.Close()
	if path, err := watchedPath(view, access.User{}, "/u/x"); !errors.Is(err, fault.Invalid) {
		t.Errorf("through the snapshot: %q, %v", path, err)
	}
	if path, err := watchedPath(view, access.User{}, "/u/z"); path != "/v/x" || err != nil {
		t.Errorf("through live links: %q, %v", path, err)
	}
}
