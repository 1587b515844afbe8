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

var annsMount = &mount.WindowsUserIdentity{UID: ann, Groups: []uint32{ann, family}}

// linux returns a tree of the same drive that checks nothing.
func (f forest) linux() forest { return forest{newPathFS(f.ctx, f.fs, false), f.t} }

// plant creates a file or a directory as another machine would.
func (f forest) plant(path string, typ meta.InodeType, r acl.FilePerms) {
	f.t.Helper()
	f = f.linux()
	if typ == meta.Dir {
		f.ok("mkdir", f.mkdir(vfs.Caller{}, path, 0))
	} else {
		f.write(path, "old")
	}
	f.ok("chown", f.setAttr(path, noHandle,
		meta.SetAttr{Mask: meta.SetUID | meta.SetGID | meta.SetMode, UID: r.UID, GID: r.GID, Mode: r.Mode}))
	if r.List != nil {
		f.setList(path, meta.AccessACL, r.List)
	}
}

func (f forest) setList(path, name string, list acl.ACL) {
	f.t.Helper()
	f.ok("set the ACL",
		f.fs.Setxattr(f.ctx, vfs.Caller{}, f.attrs(path).Ino, meta.SetXattr{Name: name, Value: list.Append(nil)}))
}

func (f forest) rights(path string) acl.FilePerms {
	f.t.Helper()
	st, list, err := f.fs.Access(f.ctx, f.linux().attrs(path).Ino)
	f.ok("rights of "+path, err)
	return acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode, List: list}
}

func owned(uid, gid, mode uint32) acl.FilePerms { return acl.FilePerms{UID: uid, GID: gid, Mode: mode} }

// naming returns r with an ACL that names one user or group, and gives the owning group nothing.
func naming(r acl.FilePerms, tag acl.Tag, id uint32, perm uint16) acl.FilePerms {
	r.List = acl.ACL{
		{Tag: acl.UserObj, ID: acl.NoID}, {Tag: tag, ID: id, Perm: perm}, {Tag: acl.GroupObj, ID: acl.NoID},
		{Tag: acl.Mask, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID},
	}.Chmod(r.Mode)
	if tag == acl.Group {
		r.List[1], r.List[2] = r.List[2], r.List[1]
	}
	return r
}

func TestPersonOpensForAttributesOnly(t *testing.T) {
	f := newForest(t, true)
	f.plant("/f", meta.File, owned(bob, bob, 0o600))
	f.plant("/d", meta.Dir, owned(bob, bob, 0o711))
	f.person = annsMount
	for _, access := range []uint32{readData, execute, anyAccess} {
		f.driverReads = driverRequest{kind: openRequest, access: access}.readsContents
		_, _, err := f.open("/f", vfs.OpenMode{Read: true})
		f.want("open for the contents", err, fault.Permission)
	}

	f.driverReads = driverRequest{kind: openRequest}.readsContents
	fh, _, err := f.open("/f", vfs.OpenMode{Read: true})
	f.ok("open", err)
	defer f.release(fh)
	_, err = f.readAt(fh, 0, make([]byte, 1))
	f.want("read", err, fault.Permission)
	f.want("overwrite", f.truncate("/f", fh, 0, true), fault.Permission)

	f.driverReads = driverRequest{kind: openRequest, access: execute}.readsContents
	dir, err := f.opendir("/d")
	f.ok("pass through", err)
	defer f.release(dir)
	f.want("list", f.list("/d", dir, 0, func(string, *meta.Inode, int64) bool { return true }), fault.Permission)
}

func TestPersonInCallsThatLinuxLacks(t *testing.T) {
	f := newForest(t, true)
	f.chmod("/", 0o1777)
	f.plant("/shared", meta.File, owned(bob, family, 0o664))
	f.plant("/public", meta.File, owned(bob, bob, 0o644))
	f.plant("/protected", meta.File, owned(bob, bob, 0o444))
	f.person = annsMount

	f.ok("flags of a writable file", f.setFlags("/shared", meta.Archive))
	f.want("flags of another file", f.setFlags("/public", meta.Hidden), fault.Permission)
	f.want("clear read-only", f.setFlags("/protected", 0), fault.Refused)
	f.want("ask to delete", f.checkDeletable("/shared"), fault.Refused)
	_, _, err := f.create(vfs.Caller{}, "/PUBLIC", 0, vfs.OpenMode{Write: true, Trunc: true})
	f.want("create over a file", err, fault.Permission)

	fh, _, err := f.create(vfs.Caller{}, "/own", 0, vfs.OpenMode{Write: true})
	f.ok("create", err)
	defer f.release(fh)
	f.ok("ask to delete", f.checkDeletable("/own"))
	f.ok("rename", f.rename(vfs.Caller{}, "/own", "/moved", 0))
	f.ok("delete under the old path", f.unlink("/own"))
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
			f := newForest(t, true)
			f.plant("/d", meta.Dir, owned(bob, family, 0o775))
			f.plant("/d/f", meta.File, owned(bob, family, c.mode))
			f.ok("Bob's attributes", f.linux().setFlags("/d/f", c.flags))
			f.person = annsMount

			before := f.shownFlags(f.attrs("/d/f"))
			for _, want := range []meta.WindowsFlags{0, before, 0} {
				f.ok("set attributes", f.setFlags("/d/f", want))
				if st := f.attrs("/d/f"); f.shownFlags(st) != want || st.Flags != c.flags || st.Mode != c.mode {
					t.Errorf("shown with %v, want %v; on the drive: %+v", f.shownFlags(st), want, st)
				}
			}

			f.want("add an attribute", f.setFlags("/d/f", before|meta.System), fault.Permission)
			_, _, err := f.open("/d/f", vfs.OpenMode{Write: true})
			f.want("write", err, fault.Permission)

			f.linux().chmod("/d/f", c.mode&^mayRead)
			if got := f.shownFlags(f.attrs("/d/f")); got != before {
				t.Errorf("after Bob's change: %v, want %v", got, before)
			}
		})
	}
}

func TestPersonLearnsNothingOfClosedDirectories(t *testing.T) {
	f := newForest(t, true)
	f.person = annsMount
	for dir, mode := range map[string]uint32{"/closed": 0o700, "/listed": 0o744} {
		f.plant(dir, meta.Dir, owned(bob, bob, mode))
		f.plant(dir+"/f", meta.File, owned(bob, bob, 0o644))
		told := false
		newChangeNotifier(f.pathFS, func(string, eventKind) {
			told = true
		}).handle(f.ctx, changeEvent{f.attrs(dir).Ino, "f"})
		if told != (dir == "/listed") {
			t.Errorf("%s: notified: %v", dir, told)
		}
	}

	fh, err := f.opendir("/listed")
	f.ok("opendir", err)
	defer f.release(fh)
	f.ok("list", f.list("/listed", fh, afterDotDot, func(name string, st *meta.Inode, _ int64) bool {
		if st.Size != 0 {
			t.Errorf("the listing has the size of %s", name)
		}
		return true
	}))
}

func TestPersonHearsNoNamesBelowClosedDirectories(t *testing.T) {
	f := newForest(t, true)
	f.person = annsMount
	f.plant("/bob", meta.Dir, owned(bob, bob, 0o700))
	f.plant("/plans", meta.Dir, owned(bob, bob, 0o755))
	plans := f.attrs("/plans").Ino
	f.linux().move("/plans", "/bob/plans")
	f.plant("/bob/plans/secret", meta.File, owned(bob, bob, 0o644))

	tell := func(path string, _ eventKind) { t.Errorf("notified of %s", path) }
	newChangeNotifier(f.pathFS, tell).handle(f.ctx, changeEvent{plans, "secret"})
}

func TestPersonWritesThroughReadingHandle(t *testing.T) {
	f := newForest(t, true)
	f.plant("/f", meta.File, owned(bob, bob, 0o644))
	f.person = annsMount
	fh, _, err := f.open("/f", vfs.OpenMode{Read: true})
	f.ok("open", err)
	defer f.release(fh)
	_, err = f.writeAt(fh, 0, []byte("new"), true)
	f.want("write without the right", err, fault.Permission)

	f.linux().chmod("/f", 0o666)
	f.write("/f", "old")
	f.linux().chmod("/f", 0o644)
	_, err = f.writeAt(fh, 0, []byte("new"), true)
	f.ok("write the pages of an earlier writer", err)
}
