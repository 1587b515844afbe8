package winfsp

import (
	"testing"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

const ann, bob, family, guests = 1000, 1001, 2000, 2001

var annIdentity = &mount.WindowsUserIdentity{UID: ann, Groups: []uint32{ann, family}}

// linuxView returns a fixture on the same drive without Windows name rules or permission checks.
func (f pathFixture) linuxView() pathFixture { return pathFixture{newPathFS(f.ctx, f.fs, false), f.t} }

// createRemotely creates a file or a directory as another machine would.
func (f pathFixture) createRemotely(path string, typ meta.InodeType, perms acl.FilePerms) {
	f.t.Helper()
	f = f.linuxView()
	if typ == meta.Dir {
		f.must("mkdir", f.mkdir(vfs.Caller{}, path, 0))
	} else {
		f.writeFile(path, "old")
	}
	f.must("chown", f.setAttr(path, noHandle,
		meta.SetAttr{Mask: meta.SetUID | meta.SetGID | meta.SetMode, UID: perms.UID, GID: perms.GID, Mode: perms.Mode}))
	if perms.List != nil {
		f.setACL(path, meta.AccessACL, perms.List)
	}
}

func (f pathFixture) setACL(path, name string, list acl.ACL) {
	f.t.Helper()
	f.must("set the ACL",
		f.fs.Setxattr(f.ctx, vfs.Caller{}, f.attrs(path).Ino, meta.SetXattr{Name: name, Value: list.Append(nil)}))
}

func (f pathFixture) rights(path string) acl.FilePerms {
	f.t.Helper()
	st, list, err := f.fs.Access(f.ctx, f.linuxView().attrs(path).Ino)
	f.must("rights of "+path, err)
	return acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode, List: list}
}

func ownedBy(uid, gid, mode uint32) acl.FilePerms {
	return acl.FilePerms{UID: uid, GID: gid, Mode: mode}
}

// withNamedACLEntry returns perms with an ACL that names one user or group, and gives the owning group nothing.
func withNamedACLEntry(perms acl.FilePerms, tag acl.Tag, id uint32, perm uint16) acl.FilePerms {
	perms.List = acl.ACL{
		{Tag: acl.UserObj, ID: acl.NoID}, {Tag: tag, ID: id, Perm: perm}, {Tag: acl.GroupObj, ID: acl.NoID},
		{Tag: acl.Mask, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID},
	}.Chmod(perms.Mode)
	if tag == acl.Group {
		perms.List[1], perms.List[2] = perms.List[2], perms.List[1]
	}
	return perms
}

func TestPersonWithoutReadRightOpensOnlyForAttributes(t *testing.T) {
	f := newPathFixture(t, true)
	f.createRemotely("/f", meta.File, ownedBy(bob, bob, 0o600))
	f.createRemotely("/d", meta.Dir, ownedBy(bob, bob, 0o711))
	f.person = annIdentity
	for _, access := range []uint32{readData, execute, anyAccess} {
		f.driverReads = driverRequest{kind: openRequest, access: access}.readsContents
		_, _, err := f.open("/f", vfs.OpenMode{Read: true})
		f.requireKind("open for the contents", err, fault.Permission)
	}

	f.driverReads = driverRequest{kind: openRequest}.readsContents
	fh, _, err := f.open("/f", vfs.OpenMode{Read: true})
	f.must("open", err)
	defer f.release(fh)
	_, err = f.readAt(fh, 0, make([]byte, 1))
	f.requireKind("read", err, fault.Permission)
	f.requireKind("overwrite", f.truncate("/f", fh, 0, true), fault.Permission)

	f.driverReads = driverRequest{kind: openRequest, access: execute}.readsContents
	dir, err := f.opendir("/d")
	f.must("pass through", err)
	defer f.release(dir)
	f.requireKind("list", f.list("/d", dir, 0, func(string, *meta.Inode, int64) bool { return true }), fault.Permission)
}

func TestPersonPermissionsApplyToWindowsOnlyCalls(t *testing.T) {
	f := newPathFixture(t, true)
	f.chmod("/", 0o1777)
	f.createRemotely("/shared", meta.File, ownedBy(bob, family, 0o664))
	f.createRemotely("/public", meta.File, ownedBy(bob, bob, 0o644))
	f.createRemotely("/protected", meta.File, ownedBy(bob, bob, 0o444))
	f.person = annIdentity

	f.must("flags of a writable file", f.setFlags("/shared", meta.Archive))
	f.requireKind("flags of another file", f.setFlags("/public", meta.Hidden), fault.Permission)
	f.requireKind("clear read-only", f.setFlags("/protected", 0), fault.Refused)
	f.requireKind("ask to delete", f.checkDeletable("/shared"), fault.Refused)
	_, _, err := f.create(vfs.Caller{}, "/PUBLIC", 0, vfs.OpenMode{Write: true, Trunc: true})
	f.requireKind("create over a file", err, fault.Permission)

	fh, _, err := f.create(vfs.Caller{}, "/own", 0, vfs.OpenMode{Write: true})
	f.must("create", err)
	defer f.release(fh)
	f.must("ask to delete", f.checkDeletable("/own"))
	f.must("rename", f.rename(vfs.Caller{}, "/own", "/moved", 0))
	f.must("delete under the old path", f.unlink("/own"))
}

func TestPersonClearsAttributesToDelete(t *testing.T) {
	for name, c := range map[string]struct {
		mode  uint32
		flags meta.WindowsFlags
	}{
		"no write bits": {0o444, 0},
		"attributes":    {0o644, meta.ReadOnly | meta.Hidden},
		"no attributes": {0o644, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPathFixture(t, true)
			f.createRemotely("/d", meta.Dir, ownedBy(bob, family, 0o775))
			f.createRemotely("/d/f", meta.File, ownedBy(bob, family, c.mode))
			f.must("Bob's attributes", f.linuxView().setFlags("/d/f", c.flags))
			f.person = annIdentity

			before := f.shownFlags(f.attrs("/d/f"))
			for _, want := range []meta.WindowsFlags{0, before, 0} {
				f.must("set attributes", f.setFlags("/d/f", want))
				if st := f.attrs("/d/f"); f.shownFlags(st) != want || st.Flags != c.flags || st.Mode != c.mode {
					t.Errorf("shown with %v, want %v; on the drive: %+v", f.shownFlags(st), want, st)
				}
			}

			f.requireKind("add an attribute", f.setFlags("/d/f", before|meta.System), fault.Permission)
			_, _, err := f.open("/d/f", vfs.OpenMode{Write: true})
			f.requireKind("write", err, fault.Permission)

			f.linuxView().chmod("/d/f", c.mode&^mayRead)
			if got := f.shownFlags(f.attrs("/d/f")); got != before {
				t.Errorf("after Bob's change: %v, want %v", got, before)
			}
		})
	}
}

func TestPersonSeesNoDetailsOfUnsearchableDirectories(t *testing.T) {
	f := newPathFixture(t, true)
	f.person = annIdentity
	for dir, mode := range map[string]uint32{"/closed": 0o700, "/listed": 0o744} {
		f.createRemotely(dir, meta.Dir, ownedBy(bob, bob, mode))
		f.createRemotely(dir+"/f", meta.File, ownedBy(bob, bob, 0o644))
		notified := false
		newChangeNotifier(f.pathFS, func(string, eventKind) {
			notified = true
		}).handle(f.ctx, changeEvent{f.attrs(dir).Ino, "f"})
		if notified != (dir == "/listed") {
			t.Errorf("%s: notified: %v", dir, notified)
		}
	}

	fh, err := f.opendir("/listed")
	f.must("opendir", err)
	defer f.release(fh)
	f.must("list", f.list("/listed", fh, afterDotDot, func(name string, st *meta.Inode, _ int64) bool {
		if st.Size != 0 {
			t.Errorf("the listing has the size of %s", name)
		}
		return true
	}))
}

func TestPersonGetsNoEventsBelowUnsearchableDirectory(t *testing.T) {
	f := newPathFixture(t, true)
	f.person = annIdentity
	f.createRemotely("/bob", meta.Dir, ownedBy(bob, bob, 0o700))
	f.createRemotely("/plans", meta.Dir, ownedBy(bob, bob, 0o755))
	plans := f.attrs("/plans").Ino
	f.linuxView().move("/plans", "/bob/plans")
	f.createRemotely("/bob/plans/secret", meta.File, ownedBy(bob, bob, 0o644))

	notify := func(path string, _ eventKind) { t.Errorf("notified of %s", path) }
	newChangeNotifier(f.pathFS, notify).handle(f.ctx, changeEvent{plans, "secret"})
}

func TestPagingWriteThroughReadHandleNeedsWriteRight(t *testing.T) {
	f := newPathFixture(t, true)
	f.createRemotely("/f", meta.File, ownedBy(bob, bob, 0o644))
	f.person = annIdentity
	fh, _, err := f.open("/f", vfs.OpenMode{Read: true})
	f.must("open", err)
	defer f.release(fh)
	_, err = f.writeAt(fh, 0, []byte("new"), true)
	f.requireKind("write without the right", err, fault.Permission)

	f.linuxView().chmod("/f", 0o666)
	f.writeFile("/f", "old")
	f.linuxView().chmod("/f", 0o644)
	_, err = f.writeAt(fh, 0, []byte("new"), true)
	f.must("write the pages of an earlier writer", err)
}
