package winfsp

import (
	"context"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

func TestClosedFilesAreClosedInSnapshots(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	f := pathFixture{newPathFS(context.Background(), d.FS, true), t}
	f.createRemotely("/d", meta.Dir, ownedBy(0, 0, 0o755))
	for _, file := range []string{"/d/f", "/closed", "/family"} {
		f.createRemotely(file, meta.File, ownedBy(0, family, 0o644))
	}
	f.must("link", f.linuxView().symlink(vfs.Caller{}, "f", "/d/link"))
	f.fs = d.Remount(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{}) // commits all
	_, err := d.Meta.Apply(f.ctx, meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	f.must("snapshot", err)

	f.chmod("/d", 0o700)
	f.chmod("/closed", 0o600)
	f.chmod("/family", 0o640)

	requireClosed := func() {
		t.Helper()
		for _, file := range []string{"/d/f", "/closed"} {
			_, _, err := f.open("/.snapshots/s"+file, vfs.OpenMode{Read: true})
			f.requireKind("open "+file, err, fault.Permission)
		}
		_, err := f.opendir("/.snapshots/s/d")
		f.requireKind("list", err, fault.Permission)
		_, err = f.readlink("/.snapshots/s/d/link")
		f.requireKind("read the link", err, fault.Permission)
		f.readFile("/.snapshots/s/family")
	}

	f.readFile("/.snapshots/s/closed") // without a person, the account acts as the owner
	f.squash = func() bool { return true }
	requireClosed()

	f.squash = nil
	f.person = annIdentity
	requireClosed()
}
