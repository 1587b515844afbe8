package meta

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/fs/acl"
	"dfs/net/fault"
)

func (d *driveFixture) xattr(ino Ino, name string) string {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	b, err := v.Xattr(ino, name)
	if errors.Is(err, fault.NotExist) {
		return "none"
	}
	if err != nil {
		d.t.Fatal(err)
	}
	return string(b)
}

func (d *driveFixture) xattrs(ino Ino) []string {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	names, err := v.Xattrs(ino)
	if err != nil {
		d.t.Fatal(err)
	}
	return names
}

// aclForUser7 returns an ACL with an entry for user 7.
func aclForUser7(owner, user, group, mask, other uint16) acl.ACL {
	return acl.ACL{{Tag: acl.UserObj, Perm: owner, ID: acl.NoID}, {Tag: acl.User, Perm: user, ID: 7},
		{Tag: acl.GroupObj, Perm: group, ID: acl.NoID}, {Tag: acl.Mask, Perm: mask, ID: acl.NoID},
		{Tag: acl.Other, Perm: other, ID: acl.NoID}}
}

func trivialACL(owner, group, other uint16) acl.ACL {
	return acl.ACL{
		{Tag: acl.UserObj, Perm: owner, ID: acl.NoID}, {Tag: acl.GroupObj, Perm: group, ID: acl.NoID},
		{Tag: acl.Other, Perm: other, ID: acl.NoID},
	}
}

// TestXattrOpsFollowSetxattrSemantics checks setxattr(2) and removexattr(2) case by case.
func TestXattrOpsFollowSetxattrSemantics(t *testing.T) {
	d := newDrive(t, 1)
	inos := map[InodeType]Ino{File: d.createFile("f"), Dir: d.createDir(Root, "d")}
	for typ, op := range map[InodeType]Create{Symlink: {Target: "t"}, Fifo: {}, Socket: {}, CharDev: {}} {
		op.Dir = Root
		op.Name = fmt.Sprint(typ)
		op.Type = typ
		inos[typ] = d.mustApply(op).Inode.Ino
	}
	d.mustApply(SetXattr{Ino: inos[File], Name: "user.there", Value: []byte("x")})

	for _, tc := range []struct {
		typ   InodeType
		name  string
		value string
		flags uint32
		want  fault.Kind // 0 if it succeeds
	}{
		{File, "user.a", "1", 0, 0},
		{File, "user.empty", "", 0, 0},
		{File, "user.max", strings.Repeat("x", XattrValueMax), 0, 0},
		{File, "user.big", strings.Repeat("x", XattrValueMax+1), 0, fault.TooBig},
		{File, "user." + strings.Repeat("n", 250), "1", 0, 0},
		{File, "user." + strings.Repeat("n", 251), "1", 0, fault.NameTooLong},
		{File, "user.", "1", 0, fault.Invalid},
		{File, "user", "1", 0, fault.Invalid},
		{File, "", "1", 0, fault.Invalid},
		{File, "user.a\x00b", "1", 0, fault.Invalid},
		{File, "nowhere.a", "1", 0, fault.Unsupported},
		{File, "system.other", "1", 0, fault.Unsupported},
		{File, "user.dfs.layout", "copies=2", 0, fault.Refused},
		{File, "user.dfs.other", "1", 0, fault.Refused},
		{File, "user.dfs", "1", 0, 0},
		{File, "user.there", "2", XattrCreate, fault.Exist},
		{File, "user.there", "2", XattrReplace, 0},
		{File, "user.new", "2", XattrReplace, fault.NotExist},
		{File, "user.new", "2", XattrCreate, 0},
		{File, "trusted.a", "1", 0, 0},
		{File, "security.a", "1", 0, 0},
		{Dir, "user.a", "1", 0, 0},
		{Symlink, "user.a", "1", 0, fault.Refused},
		{Symlink, "trusted.a", "1", 0, 0},
		{Symlink, "security.a", "1", 0, 0},
		{Symlink, AccessACL, string(trivialACL(7, 7, 7).Append(nil)), 0, fault.Unsupported},
		{Fifo, "user.a", "1", 0, fault.Refused},
		{Fifo, "trusted.a", "1", 0, 0},
		{Socket, "user.a", "1", 0, fault.Refused},
		{CharDev, "user.a", "1", 0, fault.Refused},
		{Fifo, AccessACL, string(aclForUser7(7, 7, 7, 7, 7).Append(nil)), 0, 0},
		{File, AccessACL, "nonsense", 0, fault.Invalid},
		{File, DefaultACL, string(aclForUser7(7, 7, 7, 7, 7).Append(nil)), 0, fault.Permission},
		{Dir, DefaultACL, string(aclForUser7(7, 7, 7, 7, 7).Append(nil)), 0, 0},
	} {
		op := SetXattr{Ino: inos[tc.typ], Name: tc.name, Value: []byte(tc.value), Flags: tc.flags, Time: 9}
		if tc.want != 0 {
			before := d.xattr(op.Ino, tc.name)
			d.requireRefused(tc.want, op)
			if after := d.xattr(op.Ino, tc.name); after != before {
				t.Errorf("%+v was refused and made %q of %q", tc, after, before)
			}
			continue
		}

		d.mustApply(op)
		if got := d.xattr(op.Ino, tc.name); got != tc.value {
			t.Errorf("%v %q: %d bytes", tc.typ, tc.name, len(got))
		}
		if !slices.Contains(d.xattrs(op.Ino), tc.name) || !slices.Contains(d.lastChange().Attrs, op.Ino) {
			t.Errorf("%v %q: names %q, change %+v", tc.typ, tc.name, d.xattrs(op.Ino), d.lastChange())
		}
	}

	d.requireRefused(fault.Stale, SetXattr{Ino: 999, Name: "user.a"})
	d.requireRefused(fault.Stale, RemoveXattr{Ino: 999, Name: "user.a"})
	d.requireRefused(fault.NotExist, RemoveXattr{Ino: inos[File], Name: "user.never"})
	d.requireRefused(fault.Unsupported, RemoveXattr{Ino: inos[File], Name: "nowhere.a"})
	d.mustApply(RemoveXattr{Ino: inos[File], Name: AccessACL}) // removing an ACL that does not exist is no error

	for _, name := range d.xattrs(inos[File]) {
		d.mustApply(RemoveXattr{Ino: inos[File], Name: name, Time: 10})
	}
	if n := d.stat(inos[File]); n.Xattrs != 0 || n.xattrBytes != 0 || n.Special != 0 || n.Ctime != 10 {
		t.Errorf("without any: %+v", n)
	}
}

// The size of an inode's attributes is limited, and removing attributes frees it.
func TestXattrNamesAndValuesAreLimitedPerInode(t *testing.T) {
	d := newDrive(t, 1)
	f, g := d.createFile("f"), d.createFile("g")
	long := strings.Repeat("n", XattrNameMax-9)
	for i := range XattrListMax / (XattrNameMax + 1) {
		d.mustApply(SetXattr{Ino: f, Name: fmt.Sprintf("user.%s%04d", long, i)})
	}
	if n := d.stat(f); n.Xattrs != XattrListMax {
		t.Fatalf("%d bytes of names", n.Xattrs)
	}
	d.requireRefused(fault.NoSpace, SetXattr{Ino: f, Name: "user.a"})

	for i := range XattrSumMax / XattrValueMax {
		d.mustApply(SetXattr{Ino: g, Name: fmt.Sprintf("user.%d", i), Value: make([]byte, XattrValueMax)})
	}
	d.requireRefused(fault.NoSpace, SetXattr{Ino: g, Name: "user.x", Value: []byte{1}})
	d.mustApply(SetXattr{Ino: g, Name: "user.0", Value: make([]byte, XattrValueMax)})
	d.mustApply(SetXattr{Ino: g, Name: "user.0", Value: make([]byte, 5)})
	d.mustApply(SetXattr{Ino: g, Name: "user.x", Value: make([]byte, XattrValueMax-5)})
}

// Attributes exist as long as the inode, with or without names. They are removed with it, in as many ops as necessary.
func TestXattrsAreReapedWithTheirInode(t *testing.T) {
	d := newDrive(t, 1)
	before := len(d.dumpKeys())
	f, other := d.createFile("f"), d.createFile("other")
	for i := range 2500 {
		d.mustApply(SetXattr{Ino: f, Name: fmt.Sprintf("user.%d", i), Value: []byte("v")})
	}
	d.mustApply(SetXattr{Ino: other, Name: "user.stays", Value: []byte("v")})

	d.mustApply(Unlink{Dir: Root, Name: "f"})
	d.mustApply(SetXattr{Ino: f, Name: "user.late", Value: []byte("v")})
	rounds := 1
	for d.mustApply(ReapOrphans{Inos: []Ino{f}}).More {
		rounds++
	}
	if rounds != 3 {
		t.Errorf("%d rounds", rounds)
	}
	if got := d.xattr(other, "user.stays"); got != "v" {
		t.Errorf("another file's: %q", got)
	}

	d.mustApply(Unlink{Dir: Root, Name: "other"})
	d.mustApply(ReapOrphans{Inos: []Ino{other}})
	if after := len(d.dumpKeys()); after != before {
		t.Errorf("%d keys, %d before", after, before)
	}
}

// An access ACL and the mode show the same permissions.
func TestAccessACLAndModeStayConsistent(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	setACL := func(a acl.ACL) { d.mustApply(SetXattr{Ino: f, Name: AccessACL, Value: a.Append(nil), Time: 5}) }
	checkModeAndACL := func(what string, mode uint32, a acl.ACL) {
		t.Helper()
		text := "none"
		if a != nil {
			text = string(a.Append(nil))
		}
		if n := d.stat(f); n.Mode != mode || d.xattr(f, AccessACL) != text ||
			(n.Special&HasAccessACL != 0) != (a != nil) {
			t.Errorf("%s: mode %o, %x, want %o, %x", what, n.Mode, d.xattr(f, AccessACL), mode, text)
		}
	}

	setACL(trivialACL(7, 5, 1))
	checkModeAndACL("an ACL that a mode can express", 0o751, nil)
	setACL(aclForUser7(6, 7, 4, 5, 0))
	checkModeAndACL("an ACL that a mode cannot express", 0o650, aclForUser7(6, 7, 4, 5, 0))
	d.mustApply(SetAttr{Ino: f, Mask: SetMode, Mode: 0o2731})
	checkModeAndACL("chmod", 0o2731, aclForUser7(7, 7, 4, 3, 1))
	d.mustApply(Commit{Ino: f, Attrs: SetAttr{Mask: SetMode, Mode: 0o2700}})
	checkModeAndACL("chmod with a commit", 0o2700, aclForUser7(7, 7, 4, 0, 0))
	d.mustApply(SetXattr{Ino: f, Name: AccessACL, Value: aclForUser7(7, 7, 7, 7, 7).Append(nil), KillSetgid: true})
	checkModeAndACL("set without the right to keep setgid", 0o777, aclForUser7(7, 7, 7, 7, 7))
	d.mustApply(RemoveXattr{Ino: f, Name: AccessACL})
	checkModeAndACL("removed", 0o777, nil)
	setACL(aclForUser7(6, 7, 4, 5, 0))
	setACL(trivialACL(6, 4, 0))
	checkModeAndACL("replaced by a mode", 0o640, nil)
}

// A new file in a directory with a default ACL gets the permissions that both the ACL and the creator's mode grant. The
// umask does not count then.
func TestNewFilesInheritDefaultACL(t *testing.T) {
	d := newDrive(t, 1)
	dir := d.createDir(Root, "d")
	defaultACL := aclForUser7(7, 6, 5, 7, 0)
	d.mustApply(SetXattr{Ino: dir, Name: DefaultACL, Value: defaultACL.Append(nil)})
	if n := d.stat(dir); n.Mode&0o777 != 0o755 {
		t.Fatalf("a default ACL changed the mode to %o", n.Mode)
	}

	n := 0
	create := func(op Create) Inode {
		t.Helper()
		n++
		op.Dir = max(op.Dir, dir)
		op.Name = fmt.Sprint(n)
		op.Umask = 0o77
		return d.mustApply(op).Inode
	}

	f := create(Create{Type: File, Mode: 0o4664})
	if f.Mode != 0o4660 || d.xattr(f.Ino, AccessACL) != string(aclForUser7(6, 6, 5, 6, 0).Append(nil)) ||
		d.xattr(f.Ino, DefaultACL) != "none" {
		t.Errorf("a file: %o, %q", f.Mode, d.xattrs(f.Ino))
	}

	sub := create(Create{Type: Dir, Mode: 0o777})
	if sub.Mode != 0o770 || d.xattr(sub.Ino, AccessACL) != string(defaultACL.Append(nil)) ||
		d.xattr(sub.Ino, DefaultACL) != string(defaultACL.Append(nil)) {
		t.Errorf("a directory: %o, %q", sub.Mode, d.xattrs(sub.Ino))
	}
	deep := create(Create{Dir: sub.Ino, Type: Fifo, Mode: 0o600})
	if deep.Mode != 0o600 || d.xattr(deep.Ino, AccessACL) != string(aclForUser7(6, 6, 5, 0, 0).Append(nil)) {
		t.Errorf("a fifo below: %o, %q", deep.Mode, d.xattrs(deep.Ino))
	}
	if l := create(Create{Type: Symlink, Target: "t", Mode: 0o777}); l.Xattrs != 0 {
		t.Errorf("a symlink: %o, %q", l.Mode, d.xattrs(l.Ino))
	}

	d.mustApply(SetXattr{Ino: dir, Name: DefaultACL, Value: trivialACL(7, 5, 5).Append(nil)})
	if f := create(Create{Type: File, Mode: 0o666}); f.Mode != 0o644 || f.Xattrs != 0 {
		t.Errorf("by a default ACL that is a mode: %o, %q", f.Mode, d.xattrs(f.Ino))
	}

	d.mustApply(RemoveXattr{Ino: dir, Name: DefaultACL})
	if f := create(Create{Type: File, Mode: 0o666}); f.Mode != 0o600 || f.Xattrs != 0 {
		t.Errorf("by the umask: %o, %q", f.Mode, d.xattrs(f.Ino))
	}
}

// A program's capabilities end with a change of its owner, and with a truncation or extension.
func TestChownAndTruncateDropCapabilities(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	for name, tc := range map[string]struct {
		op       Op
		wantKept bool
	}{
		"chown":              {SetAttr{Ino: f, Mask: SetUID, UID: 3}, false},
		"chgrp":              {SetAttr{Ino: f, Mask: SetGID, GID: 3}, false},
		"truncate":           {SetAttr{Ino: f, Mask: SetSize, Size: 3}, false},
		"chmod":              {SetAttr{Ino: f, Mask: SetMode, Mode: 0o700}, true},
		"chown by a commit":  {Commit{Ino: f, Attrs: SetAttr{Mask: SetUID, UID: 4}}, false},
		"a commit of a time": {Commit{Ino: f, Mtime: 7}, true},
	} {
		d.mustApply(SetXattr{Ino: f, Name: Capability, Value: []byte("c")})
		d.mustApply(SetXattr{Ino: f, Name: "user.a", Value: []byte("a")})
		d.mustApply(tc.op)
		if hasCapability := d.stat(f).Special&HasCapability != 0; hasCapability != tc.wantKept ||
			(d.xattr(f, Capability) == "c") != tc.wantKept || d.xattr(f, "user.a") != "a" {
			t.Errorf("%s: %q", name, d.xattrs(f))
		}
	}
}
