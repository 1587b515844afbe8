package driveadmin

import (
	"fmt"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

func TestUsersSeeOnlyTheirShortenedFiles(t *testing.T) {
	d := newTreeBuilder(t, mem.New())
	files := []meta.Inode{
		{Ino: d.createFile(meta.Root, "own", 1), UID: 1000},
		{Ino: d.createFile(meta.Root, "other", 1)},
		{Ino: d.createFile(d.createDir(meta.Root, "shut", 0o700, 0), "own", 1), UID: 1000},
	}

	v := meta.NewView(d.Machine().At(0))
	defer v.Close()
	for uid, want := range map[uint32]string{0: "[/own /other /shut/own]", 1000: "[/own]", 1001: "[]"} {
		s := describeShortened(v, newRequestingUser(admin.CallerCredentials{UID: uid}, cluster.Admin), files)
		if s.Count != len(files) || fmt.Sprint(s.Files) != want {
			t.Errorf("user %d sees %+v, want %s", uid, s, want)
		}
	}
}
