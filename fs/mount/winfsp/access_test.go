package winfsp

import (
	"slices"
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// integration/wine tries these options with a stand-in for WinFsp.
func TestOptionsBecomeWinFspArguments(t *testing.T) {
	const baseDACL = "D:P(A;;FA;;;SY)(A;;FA;;;BA)"
	for want, opts := range map[string]Options{
		"FileSecurity=O:BAG:BA" + baseDACL:                                  {},
		"FileSecurity=O:S-1-5-21-7G:BA" + baseDACL + "(A;;FA;;;S-1-5-21-7)": {Users: []string{"S-1-5-21-7"}},
		"FileSecurity=O:BAG:BA" + baseDACL + "(A;;FA;;;AU)":                 {AllowOther: true},
		"VolumeSerialNumber=abc":                                            {Serial: 0xabc},
		"volname=a b":                                                       {Label: "a, b"},
		"ThreadCount=64":                                                    {},
	} {
		opts.setDefaults()
		if args := opts.arguments(true); !slices.Contains(args, want) {
			t.Errorf("no %s in %q", want, args)
		}
	}
}

func (f pathFixture) chmod(path string, mode uint32) {
	f.t.Helper()
	f.must("chmod", f.setAttr(path, noHandle, meta.SetAttr{Mask: meta.SetMode, Mode: mode}))
}

func (f pathFixture) attrs(path string) *meta.Inode {
	f.t.Helper()
	st, err := f.stat(path, noHandle)
	f.must("stat "+path, err)
	return &st
}

func TestNewFileModeFollowsDirectoryMode(t *testing.T) {
	f := newPathFixture(t, true)
	for dirMode, want := range map[uint32]uint32{0o755: 0o644, 0o770: 0o664, 0o777: 0o666, 0o1777: 0o644} {
		f.chmod("/", dirMode)
		f.writeFile("/f", "")
		if got := f.attrs("/f").Mode; got != want {
			t.Errorf("in a directory with mode %o: %o, want %o", dirMode, got, want)
		}
		f.must("unlink", f.unlink("/f"))
	}
}

func TestProtectedFilesAreReadOnly(t *testing.T) {
	f := newPathFixture(t, true)
	f.writeFile("/f", "")
	f.chmod("/f", 0o444)
	f.must("hide", f.setFlags("/f", f.shownFlags(f.attrs("/f"))|meta.Hidden))
	if st := f.attrs("/f"); f.shownFlags(st) != meta.ReadOnly|meta.Hidden || st.Flags != meta.Hidden ||
		st.Mode != 0o444 {
		t.Errorf("hidden: %+v", st)
	}

	f.must("clear", f.setFlags("/f", 0))
	if st := f.attrs("/f"); f.shownFlags(st) != 0 || st.Mode != 0o644 {
		t.Errorf("cleared: %+v", st)
	}
}

func TestOnlyAdminsHaveTheRightsOfRoot(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	linux.writeFile("/secret", "x") // mode 600
	linux.must("mkdir", linux.mkdir(vfs.Caller{}, "/root", 0o700))
	linux.must("mkdir", linux.mkdir(vfs.Caller{}, "/tmp", 0o1777))
	linux.must("mkdir", linux.mkdir(vfs.Caller{UID: 1000, GID: 100}, "/home", 0o700))
	f.writeFile("/root/f", "x")
	f.writeFile("/public", "x")
	f.writeFile("/tmp/root's", "x")

	f.squash = func() bool { return true }
	for path, mode := range map[string]vfs.OpenMode{
		"/secret": {Read: true},
		"/root/f": {Read: true},
		"/public": {Write: true},
	} {
		_, _, err := f.open(path, mode)
		f.requireKind("open "+path, err, fault.Permission)
	}
	_, err := f.opendir("/root")
	f.requireKind("opendir", err, fault.Permission)
	f.requireKind("delete", f.checkDeletable("/public"), fault.Permission)
	f.requireKind("delete in a sticky directory", f.checkDeletable("/tmp/root's"), fault.Permission)

	f.readFile("/public")
	f.writeFile("/home/f", "x")
	f.must("delete", f.checkDeletable("/home/f"))
	f.writeFile("/tmp/f", "x")
	if st := f.attrs("/tmp/f"); st.UID != nobody || st.GID != nobody {
		t.Errorf("a new file belongs to %d:%d", st.UID, st.GID)
	}
}

func TestNormalizePathUppercasesDirectories(t *testing.T) {
	f := newPathFixture(t, true)
	linux := pathFixture{newPathFS(f.ctx, f.fs, false), t}
	for _, dir := range []string{"/Über", "/Über/Sub", "/twin", "/TWIN"} {
		linux.must("mkdir", linux.mkdir(vfs.Caller{}, dir, 0o755))
	}
	linux.writeFile("/Über/Sub/File", "")

	for _, c := range []struct {
		path string
		open bool
		want string
	}{
		{"/", true, "/"}, {"/über/sub", true, "/ÜBER/SUB"}, {"/über/sub/FILE", true, "/ÜBER/SUB/File"},
		{"/über/SUB", false, "/ÜBER/Sub"}, {"/twin", true, "/twin"},
	} {
		if got, err := f.normalizePath(c.path, c.open); got != c.want || err != nil {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}

	_, err := f.normalizePath("/über/none", true)
	f.requireKind("a missing name", err, fault.NotExist)
	if got := strings.Map(upper, "aß😀"); got != "Aß😀" {
		t.Errorf("capitals: %q", got)
	}
}

func TestOverlongPathsFailInsteadOfBeingTruncated(t *testing.T) {
	f := newPathFixture(t, true)
	path := ""
	for len(path) < pathBytes {
		path += "/" + strings.Repeat("文", 85)
		f.must("mkdir", f.mkdir(vfs.Caller{}, path, 0))
	}

	_, err := f.normalizePath(path, true)
	f.requireKind("the spelling", err, fault.NameTooLong)
	f.must("symlink", f.symlink(vfs.Caller{}, "."+path, "/link"))
	_, err = f.readlink("/link")
	f.requireKind("the target", err, fault.NameTooLong)
}
