package vfs_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs/acl"
	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

var extendedACL = acl.ACL{{Tag: acl.UserObj, Perm: 6, ID: acl.NoID}, {Tag: acl.User, Perm: 7, ID: 7},
	{Tag: acl.GroupObj, Perm: 4, ID: acl.NoID}, {Tag: acl.Mask, Perm: 5, ID: acl.NoID},
	{Tag: acl.Other, Perm: 0, ID: acl.NoID}}

var minimalACL = acl.ACL{{Tag: acl.UserObj, Perm: 7, ID: acl.NoID}, {Tag: acl.GroupObj, Perm: 5, ID: acl.NoID},
	{Tag: acl.Other, Perm: 1, ID: acl.NoID}}

// xattrFile is a new file that is open, and so delegated to this mount.
type xattrFile struct {
	t      *testing.T
	fs     *vfs.FS
	ino    meta.Ino
	handle vfs.Handle
}

func createXattrFile(t *testing.T, fs *vfs.FS) xattrFile {
	t.Helper()
	e, opened, err := fs.Create(context.Background(), vfs.Caller{Umask: 0o22}, meta.Root, "f", 0o666,
		vfs.OpenMode{Write: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if e.Inode.Mode != 0o644 {
		t.Errorf("made with mode %o", e.Inode.Mode)
	}
	return xattrFile{t, fs, e.Inode.Ino, opened.Handle}
}

func (f xattrFile) setXattr(name string, value []byte) {
	f.t.Helper()
	if err := f.fs.Setxattr(context.Background(), vfs.Caller{}, f.ino,
		meta.SetXattr{Name: name, Value: value}); err != nil {
		f.t.Fatal(err)
	}
}

func (f xattrFile) setattr(s meta.SetAttr) {
	f.t.Helper()
	if _, err := f.fs.Setattr(context.Background(), f.ino, s); err != nil {
		f.t.Fatal(err)
	}
}

// expectAttrs checks the mode and the extended attributes of the file.
func (f xattrFile) expectAttrs(what string, mode uint32, want map[string]string) {
	f.t.Helper()
	ctx := context.Background()
	attr, err := f.fs.Getattr(ctx, f.ino)
	if err != nil || attr.Inode.Mode != mode {
		f.t.Errorf("%s: mode %o (%v), want %o", what, attr.Inode.Mode, err, mode)
	}
	names, err := f.fs.Listxattr(ctx, vfs.Caller{}, f.ino)
	if err != nil || len(names) != len(want) {
		f.t.Errorf("%s: names %q (%v)", what, names, err)
	}
	for name, value := range want {
		if got, err := f.fs.Getxattr(ctx, f.ino, name); err != nil || string(got) != value {
			f.t.Errorf("%s: %s is %q (%v), want %q", what, name, got, err, value)
		}
	}
}

// Modes, owners and attributes of a delegated file take effect in the order in which they were set, whether they wait
// for its close or not.
func TestXattrsAndModesOfANewFileApplyInOrder(t *testing.T) {
	text := string(extendedACL.Append(nil))
	for name, tc := range map[string]struct {
		do   func(file xattrFile)
		mode uint32
		want map[string]string
	}{
		"a plain ACL": {func(file xattrFile) { file.setXattr(meta.AccessACL, minimalACL.Append(nil)) }, 0o751, nil},
		"chmod, then an ACL": {func(file xattrFile) {
			file.setattr(meta.SetAttr{Mask: meta.SetMode, Mode: 0o777})
			file.setXattr(meta.AccessACL, extendedACL.Append(nil))
		}, 0o650, map[string]string{meta.AccessACL: text}},
		"an ACL, then chmod": {func(file xattrFile) {
			file.setXattr(meta.AccessACL, extendedACL.Append(nil))
			file.setattr(meta.SetAttr{Mask: meta.SetMode, Mode: 0o777})
		}, 0o777, map[string]string{meta.AccessACL: string(extendedACL.Chmod(0o777).Append(nil))}},
		"an ACL, then a plain one": {func(file xattrFile) {
			file.setXattr(meta.AccessACL, extendedACL.Append(nil))
			file.setXattr(meta.AccessACL, minimalACL.Append(nil))
		}, 0o751, nil},
		"chown, then a capability": {func(file xattrFile) {
			file.setattr(meta.SetAttr{Mask: meta.SetUID, UID: 5})
			file.setXattr(meta.Capability, []byte("c"))
		}, 0o644, map[string]string{meta.Capability: "c"}},
		"setuid, then chown": {func(file xattrFile) {
			file.setattr(meta.SetAttr{Mask: meta.SetMode, Mode: 0o6755})
			file.setattr(meta.SetAttr{Mask: meta.SetUID, UID: 5})
		}, 0o755, nil},
		"chown, then setuid": {func(file xattrFile) {
			file.setattr(meta.SetAttr{Mask: meta.SetUID, UID: 5})
			file.setattr(meta.SetAttr{Mask: meta.SetMode, Mode: 0o6755})
		}, 0o6755, nil},
		"bytes around it": {func(file xattrFile) {
			writeText(file, "hello")
			file.setXattr("user.a", []byte("1"))
			writeText(file, "world")
		}, 0o644, map[string]string{"user.a": "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			file := createXattrFile(t, d.FS)
			tc.do(file)
			file.expectAttrs("open", tc.mode, tc.want)

			if err := file.fs.Flush(context.Background(), file.handle); err != nil {
				t.Fatal(err)
			}
			file.fs.Release(file.handle)
			file.expectAttrs("closed", tc.mode, tc.want)

			file.fs = d.Join(vfs.Options{})
			file.expectAttrs("elsewhere", tc.mode, tc.want)
		})
	}
}

func writeText(file xattrFile, text string) {
	if _, err := file.fs.Write(context.Background(), file.handle, 0, []byte(text), false); err != nil {
		file.t.Fatal(err)
	}
}

// Programs get the right errors for impossible names and removed inodes.
func TestInvalidXattrCallsReturnTheRightErrors(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	file := createXattrFile(t, d.FS)
	ctx := context.Background()
	get := func(ino meta.Ino, name string) error {
		_, err := d.FS.Getxattr(ctx, ino, name)
		return err
	}

	_, listErr := d.FS.Listxattr(ctx, vfs.Caller{}, 999)
	for name, tc := range map[string]struct {
		err  error
		want fault.Kind
	}{
		"none of that name":     {get(file.ino, "user.a"), fault.NotExist},
		"an unknown namespace":  {get(file.ino, "nowhere.a"), fault.Unsupported},
		"no name":               {get(file.ino, "user."), fault.Invalid},
		"of what is gone":       {get(999, "user.a"), fault.Stale},
		"the list of that":      {listErr, fault.Stale},
		"set of that":           {d.FS.Setxattr(ctx, vfs.Caller{}, 999, meta.SetXattr{Name: "user.a"}), fault.Stale},
		"removed of that":       {d.FS.Removexattr(ctx, 999, "user.a"), fault.Stale},
		"an ACL of that":        {d.FS.Removexattr(ctx, 999, meta.AccessACL), fault.Stale},
		"removed and not there": {d.FS.Removexattr(ctx, file.ino, "user.a"), fault.NotExist},
		"the layout of a file":  {get(file.ino, vfs.LayoutXattr), fault.NotExist},
		"a layout for a file": {d.FS.Setxattr(ctx, vfs.Caller{}, file.ino, meta.SetXattr{Name: vfs.LayoutXattr}),
			fault.NotDir},
		"somebody's directory": {d.FS.Setxattr(ctx, vfs.Caller{UID: 5}, meta.Root,
			meta.SetXattr{Name: vfs.LayoutXattr}),
			fault.Refused},
		"a layout that is none": {d.FS.Setxattr(ctx, vfs.Caller{}, meta.Root, meta.SetXattr{Name: vfs.LayoutXattr}),
			fault.Invalid},
		"a layout taken away": {d.FS.Removexattr(ctx, meta.Root, vfs.LayoutXattr), fault.Refused},
		"a name that is ours": {d.FS.Setxattr(ctx, vfs.Caller{}, meta.Root, meta.SetXattr{Name: "user.dfs.x"}),
			fault.Refused},
		"an ACL that is none": {d.FS.Setxattr(ctx, vfs.Caller{}, file.ino, meta.SetXattr{Name: meta.AccessACL}),
			fault.Invalid},
		"a file's default ACL": {d.FS.Setxattr(ctx, vfs.Caller{}, file.ino, meta.SetXattr{
			Name:  meta.DefaultACL,
			Value: minimalACL.Append(nil),
		}), fault.Permission},
		"that again, taken away": {d.FS.Removexattr(ctx, file.ino, meta.DefaultACL), 0},
	} {
		if got := fault.KindOf(tc.err); got != tc.want || (tc.err == nil) != (tc.want == 0) {
			t.Errorf("%s: %v, want %v", name, tc.err, tc.want)
		}
	}
}

// Only root sees trusted attributes.
func TestTrustedXattrsAreListedOnlyForRoot(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	file := createXattrFile(t, d.FS)
	file.setXattr("trusted.a", nil)
	file.setXattr("user.b", nil)
	for uid, want := range map[uint32][]string{0: {"trusted.a", "user.b"}, 5: {"user.b"}} {
		if got, err := d.FS.Listxattr(context.Background(), vfs.Caller{UID: uid}, file.ino); err != nil ||
			!slices.Equal(got, want) {
			t.Errorf("user %d: %q, %v", uid, got, err)
		}
	}
}

// cachingCoherence is a Coherence that allows the kernel to cache everything for a minute, or nothing.
type cachingCoherence struct {
	coherencetest.SingleMount
	cacheable bool
}

func (c cachingCoherence) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	_, err := c.SingleMount.Read(ctx, o, fn)
	if !c.cacheable {
		return 0, err
	}
	return time.Minute, err
}

// invalidationRecorder is a Coherence that records what the kernel is told to drop.
type invalidationRecorder struct {
	cachingCoherence
	inos *[]meta.Ino
}

func (r invalidationRecorder) InvalidateAttrs(ino meta.Ino) { *r.inos = append(*r.inos, ino) }

// The kernel caches every ACL that it gets. If it may not, it is told to drop it.
func TestUncacheableACLsAreInvalidated(t *testing.T) {
	for _, cacheable := range []bool{false, true} {
		d := fstest.NewDrive(t, vfs.Options{})
		file := createXattrFile(t, d.FS)
		file.setXattr(meta.AccessACL, extendedACL.Append(nil))
		if err := d.FS.Flush(context.Background(), file.handle); err != nil {
			t.Fatal(err)
		}

		var inos []meta.Ino
		fs := d.Remount(d.Meta, d.Blocks,
			invalidationRecorder{cachingCoherence{coherencetest.SingleMount{Store: d.Meta}, cacheable}, &inos},
			vfs.Options{})
		for _, name := range []string{"user.a", meta.AccessACL, meta.DefaultACL} {
			_, _ = fs.Getxattr(context.Background(), file.ino, name)
		}

		if want := map[bool]int{false: 2, true: 0}[cacheable]; len(inos) != want {
			t.Errorf("may be kept %v: invalidated %v", cacheable, inos)
		}
	}
}

// Changes of a layout are reported, also refused ones.
func TestLayoutSetIsReported(t *testing.T) {
	var reports []string
	d := fstest.NewDrive(t, vfs.Options{LayoutSet: func(c vfs.Caller, ino meta.Ino, text string, err error) {
		reports = append(reports, fmt.Sprint(c.UID, ino, text, err == nil))
	}})
	for _, uid := range []uint32{0, 5} {
		d.FS.Setxattr(t.Context(), vfs.Caller{UID: uid}, meta.Root,
			meta.SetXattr{Name: vfs.LayoutXattr, Value: []byte("copies=1\n")})
	}
	want := []string{fmt.Sprint(0, meta.Root, "copies=1", true), fmt.Sprint(5, meta.Root, "copies=1", false)}
	if !slices.Equal(reports, want) {
		t.Errorf("%q, want %q", reports, want)
	}
}
