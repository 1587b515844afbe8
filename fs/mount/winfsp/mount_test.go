//go:build linux && cgo && fuse3

package winfsp

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/winfsp/cgofuse/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// TestMain also runs the helper process of disableKernelPoll.
func TestMain(m *testing.M) {
	fstest.RunIfChild()
	if path := os.Getenv("TOUCH_MOUNT"); path != "" {
		f, err := os.Open(path)
		if err != nil {
			os.Exit(1)
		}
		f.Close()
		os.Exit(0)
	}

	fstest.IsolateMounts()
	os.Exit(m.Run())
}

// disableKernelPoll makes another process open a file of the mount, so that the kernel learns that polling is not
// supported; see the tests of fs/mount/fuse.
func disableKernelPoll(t *testing.T, point string, fs *vfs.FS) {
	t.Helper()
	ctx := context.Background()
	_, opened, err := fs.Create(ctx, vfs.Caller{}, meta.Root, ".touch", 0o644, vfs.OpenMode{Write: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	fs.Release(opened.Handle)

	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "TOUCH_MOUNT="+filepath.Join(point, ".touch"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("touch %s: %v: %s", point, err, out)
	}

	if err := fs.Unlink(ctx, meta.Root, ".touch"); err != nil {
		t.Fatal(err)
	}
}

// mountDrive mounts a new drive through libfuse for the length of a test.
func mountDrive(t *testing.T, opts Options) (*Server, *fstest.Drive) {
	t.Helper()
	mounttest.NeedFUSE(t)
	point := filepath.Join(t.TempDir(), "drive")
	if err := os.Mkdir(point, 0o755); err != nil {
		t.Fatal(err)
	}

	d := fstest.NewDrive(t, vfs.Options{})
	s, err := Mount(context.Background(), point, d.FS, opts)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	runResults := make(chan error, 2)
	go func() { runResults <- d.FS.Run(ctx) }()
	go func() { runResults <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		for range 2 {
			if err := <-runResults; err != nil {
				t.Error(err)
			}
		}
		if topMount, _ := mount.TopMountAt(point); topMount != nil {
			t.Errorf("still mounted: %+v", topMount)
		}
	})

	disableKernelPoll(t, point, d.FS)
	return s, d
}

// TestLibfuseMountPassesFileSystemContract runs the contract through libfuse and the kernel.
func TestLibfuseMountPassesFileSystemContract(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		s, _ := mountDrive(t, Options{})
		return fstest.Dir(s.Point())
	})
}

// TestLibfuseMountPassesConformanceCases runs the conformance cases through libfuse and the kernel.
func TestLibfuseMountPassesConformanceCases(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	fstest.RunDir(t, "libfuse", s.Point(), func(name string) string {
		for _, e := range conformanceExceptions {
			if strings.Contains(name, e.part) {
				return e.why
			}
		}
		return ""
	})
}

// conformanceExceptions are cases that fail because of libfuse's path interface or of cgofuse. The key is a part of the
// case's name.
var conformanceExceptions = []struct{ part, why string }{
	{"mkdir in a removed directory", "a removed directory has no path"},
	{"rmdir of a working directory", "a removed directory has no path"},
	{"rmdir of an open directory", "a removed directory has no path"},
	{"an open directory is replaced", "a removed directory has no path"},
	{"O_TMPFILE", "libfuse has no O_TMPFILE for paths"},
	{"a file without a name", "libfuse has no O_TMPFILE for paths"},
	{"O_APPEND can be switched off", "cgofuse only passes the flags of the open"},
	{"a device that is not there is not opened", "mounted without devices"},
	{"a new file has one time", "libfuse has no birth times"},
	{"utimensat sets the time it is", "cgofuse passes the time, not UTIME_NOW"},
	{"seeking data and holes", "cgofuse does not seek"},
	{"WHITEOUT leaves", "Windows has no overlays"},
	{"a whiteout belongs", "Windows has no overlays"},
	{"O_NOATIME leaves", "cgofuse does not pass the flag"},
	{"O_DIRECT ", "cgofuse does not pass the flag, and needs no alignment"},
	{"a map of a file opened to append", "needs a flag that libfuse does not request"},
}

// TestLibfuseMountAppliesWindowsNameRules mounts the drive with the rules of Windows. The kernel asks for names as
// programs spell them.
func TestLibfuseMountAppliesWindowsNameRules(t *testing.T) {
	s, _ := mountDrive(t, Options{Windows: true})
	pathOf := func(p string) string { return filepath.Join(s.Point(), p) }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	must(os.Mkdir(pathOf("Dir"), 0o755))
	must(os.WriteFile(pathOf("DIR/File\uf03aname"), []byte("text"), 0o644))
	got, err := os.ReadFile(pathOf("dir/FILE:NAME"))
	must(err)
	if string(got) != "text" {
		t.Fatalf("read %q", got)
	}

	entries, err := os.ReadDir(pathOf("dIR"))
	must(err)
	if len(entries) != 1 || entries[0].Name() != "File\uf03aname" {
		t.Fatalf("listed %v", entries)
	}

	must(os.Rename(pathOf("dir/file:name"), pathOf("DIR/Other")))
	must(os.Remove(pathOf("dir/OTHER")))
	must(os.Remove(pathOf("DIR")))
	entries, err = os.ReadDir(s.Point())
	must(err)
	if len(entries) != 0 {
		t.Fatalf("left: %v", entries)
	}
}

// An impossible mount returns an error and leaves nothing behind.
func TestLibfuseMountRefusesInvalidMountPoints(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	for _, point := range []string{"relative", "/nowhere/at/all"} {
		if s, err := Mount(context.Background(), point, d.FS, Options{}); err == nil {
			t.Errorf("%s is mounted: %v", point, s.Point())
		}
	}
}

func TestLibfuseArgumentsHaveSanitizedLabel(t *testing.T) {
	opts := Options{Label: `my, drive: "a"/` + strings.Repeat("x", 40)}
	opts.setDefaults()
	if want := "my drive a" + strings.Repeat("x", 22); opts.Label != want {
		t.Errorf("label %q, want %q", opts.Label, want)
	}

	if args := opts.arguments(true); !slices.Contains(args, "volname="+opts.Label) ||
		!slices.Contains(args, "FileInfoTimeout=0") {
		t.Errorf("%q", args)
	}
}

// Windows asks whether a file may be deleted when a program marks it for deletion with its last handle. The error of
// the removal itself reaches nobody.
func TestLibfuseDeleteOnCloseFailsAtAccessCheck(t *testing.T) {
	var cutOffErr error
	d := fstest.NewDrive(t, vfs.Options{CutOff: func() error { return cutOffErr }})
	host := &cgofuseHost{pathFS: newPathFS(context.Background(), d.FS, true)}
	pathFixture{host.pathFS, t}.writeFile("/File", "text")
	errno, fh := host.Open("/file", fuse.O_RDONLY)
	if errno != 0 {
		t.Fatal(errno)
	}

	if errno := host.Access("/file", unix.R_OK); errno != -fuse.ENOSYS { // Access is not used to check permissions
		t.Errorf("access for reading: %d", errno)
	}

	for _, kind := range []fault.Kind{fault.ReadOnly, fault.CutOff} {
		cutOffErr = kind
		if errno := host.Access("/file", fuse.DELETE_OK); errno != errc(kind) || errno == 0 {
			t.Errorf("%v: access for deletion: %d", kind, errno)
		}
	}

	cutOffErr = nil
	if errno := host.Access("/file", fuse.DELETE_OK); errno != 0 {
		t.Errorf("access for deletion: %d", errno)
	}
	if unlinkErrno, closeErrno := host.Unlink("/FILE"), host.Release("/file", fh); unlinkErrno != 0 || closeErrno != 0 {
		t.Errorf("unlink: %d, then close: %d", unlinkErrno, closeErrno)
	}
	if errno := host.Getattr("/file", &fuse.Stat_t{}, noHandle); errno != -fuse.ENOENT {
		t.Errorf("the file still exists: %d", errno)
	}
}

// Requests are counted in the same way as on Linux.
func TestLibfuseMountCountsRequestsAndBytes(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	path := filepath.Join(s.Point(), "f")
	if err := os.WriteFile(path, []byte("hello"), 0o644); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != "hello" {
		t.Fatalf("%q, %v", text, err)
	}

	got := s.RequestStats()
	if got.Wrote != 5 || got.Read != 5 || got.Failed != [len(got.Failed)]uint64{} {
		t.Errorf("%+v", got)
	}

	kinds := map[string]uint64{}
	for _, k := range got.Kinds {
		kinds[k.Name] = k.Count()
	}
	for _, name := range []string{"create", "write", "open", "read", "getattr", "flush"} {
		if kinds[name] == 0 {
			t.Errorf("no %s among %v", name, kinds)
		}
	}
}

func TestLibfuseMountSupportsXattrs(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	path := filepath.Join(s.Point(), "f")
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}

	for name, value := range map[string]string{"user.one": "1", "user.two": ""} {
		if err := unix.Setxattr(path, name, []byte(value), unix.XATTR_CREATE); err != nil {
			t.Fatal(err)
		}
		if err := unix.Setxattr(path, name, nil, unix.XATTR_CREATE); err != unix.EEXIST {
			t.Errorf("create %s again: %v", name, err)
		}
	}

	buf := make([]byte, 100)
	if n, err := unix.Getxattr(path, "user.one", buf); err != nil || string(buf[:n]) != "1" {
		t.Errorf("user.one is %q, %v", buf[:n], err)
	}
	if n, err := unix.Listxattr(path, buf); err != nil ||
		!slices.Contains(strings.Split(string(buf[:n]), "\x00"), "user.two") {
		t.Errorf("listed %q, %v", buf[:n], err)
	}
	if _, err := unix.Listxattr(path, buf[:3]); err != unix.ERANGE {
		t.Errorf("a list in a small buffer: %v", err)
	}

	if err := unix.Removexattr(path, "user.one"); err != nil {
		t.Error(err)
	}
	if _, err := unix.Getxattr(path, "user.one", buf); err != unix.ENODATA {
		t.Errorf("removed: %v", err)
	}
}
