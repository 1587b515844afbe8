package delegate_test

import (
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/state"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/cluster"
)

func TestWhiteoutOfTheRoleUserIsALocalChange(t *testing.T) {
	admin, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2, UID: 7, GID: 7})
	must(t, err)
	_, err = admin.Propose(state.Encode(state.SetRole{ID: admin.Peers()[1], Role: cluster.User}))
	must(t, err)
	user, err := admin.Join(2, 1)
	must(t, err)

	mount := newMountOn(t, &fakeLog{Local: user}, fstest.NewBlocks(), "")
	ctx := t.Context()
	caller := vfs.Caller{UID: 7, GID: 7}
	dir, err := mount.fs.Mkdir(ctx, caller, meta.Root, "own", 0o755, nil)
	must(t, err)

	whiteout := meta.Create{Dir: dir.Inode.Ino, Name: "hidden", Type: meta.CharDev, UID: 7, GID: 7}
	if res, err := mount.manager.Apply(ctx, whiteout); err != nil || res.Index != 0 {
		t.Errorf("a whiteout is no local change: index %d, %v", res.Index, err)
	}
	must(t, mount.manager.WaitLogged(ctx))
}
