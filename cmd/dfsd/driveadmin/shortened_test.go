package driveadmin

import (
	"fmt"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

func TestUsersSeeOnlyTheirShortenedFiles(t *testing.T) {
	tree := newTreeBuilder(t, mem.New())
	files := []meta.Inode{
		{Ino: tree.createFile(meta.Root, "own", 1), UID: 1000},
		{Ino: tree.createFile(meta.Root, "other", 1)},
		{Ino: tree.createFile(tree.createDir(meta.Root, "shut", 0o700, 0), "own", 1), UID: 1000},
	}

	view := meta.NewView(tree.Machine().At(0))
	defer view.Close()
	for uid, want := range map[uint32]string{0: "[/own /other /shut/own]", 1000: "[/own]", 1001: "[]"} {
		shortened := describeShortened(view, access.NewUser(admin.CallerCredentials{UID: uid}, cluster.Admin), files)
		if shortened.Count != len(files) || fmt.Sprint(shortened.Files) != want {
			t.Errorf("user %d sees %+v, want %s", uid, shortened, want)
		}
	}
}
