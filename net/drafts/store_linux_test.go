package drafts

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// newRootWithOldFile returns a directory that everybody may change, with the file "f".
func newRootWithOldFile(t *testing.T) *os.Root {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { root.Close() })
	if err := errors.Join(root.WriteFile("f", []byte("old"), 0), root.Chmod("f", 0o644),
		root.Chmod(".", 0o777)); err != nil {
		t.Fatal(err)
	}
	return root
}

func checkOnlyFile(t *testing.T, root *os.Root, text string) {
	t.Helper()
	names, _ := fs.Glob(root.FS(), "*")
	got, err := root.ReadFile("f")
	if err != nil || string(got) != text || len(names) != 1 {
		t.Errorf("%q among %q, want only %q: %v", got, names, text, err)
	}
}

func TestFailedSourceLeavesTheOldFile(t *testing.T) {
	root := newRootWithOldFile(t)
	src := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrUnexpectedEOF))
	if _, err := Store(t.Context(), root, "f", src, AtomicWriteOptions{Replace: true}); err != io.ErrUnexpectedEOF {
		t.Errorf("got %v", err)
	}
	checkOnlyFile(t, root, "old")
}

func TestOnlyBestEffortChangesTheOwner(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	root := newRootWithOldFile(t)

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setfsuid(65534); err != nil {
		t.Fatal(err)
	}
	defer unix.Setfsuid(0)

	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"),
		AtomicWriteOptions{Replace: true}); err != ErrOwner {
		t.Errorf("got %v", err)
	}
	checkOnlyFile(t, root, "old")

	bestEffort := AtomicWriteOptions{Replace: true, BestEffort: true}
	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"), bestEffort); err != nil {
		t.Error(err)
	}
	checkOnlyFile(t, root, "new")
}

func TestCanceledStoreCreatesNoFile(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err = Store(ctx, root, "f", strings.NewReader("half"), AtomicWriteOptions{})
	names, _ := os.ReadDir(root.Name())
	if err != context.Canceled || len(names) > 0 {
		t.Errorf("the error is %v, and the directory has %v", err, names)
	}
}

func checkMode(t *testing.T, root *os.Root, want fs.FileMode) {
	t.Helper()
	info, err := root.Lstat("f")
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != want {
		t.Errorf("the mode is %v, want %v", info.Mode(), want)
	}
}

func TestReplacedSymlinkDoesNotPassOnItsMode(t *testing.T) {
	for _, target := range []string{t.TempDir(), "target", "missing"} {
		root := newRootWithOldFile(t)
		if err := errors.Join(root.Rename("f", "target"), root.Symlink(target, "f")); err != nil {
			t.Fatal(err)
		}
		opts := AtomicWriteOptions{Mode: 0o600, Replace: true, BestEffort: true}
		if _, err := Store(t.Context(), root, "f", strings.NewReader("new"), opts); err != nil {
			t.Fatal(target, err)
		}
		checkMode(t, root, 0o600)
	}
}

func TestUnreadableFileIsReplaced(t *testing.T) {
	root := newRootWithOldFile(t)
	if err := root.Chmod("f", 0o200); err != nil {
		t.Fatal(err)
	}

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.Setfsuid(65534) // only root needs it
	defer unix.Setfsuid(os.Geteuid())

	opts := AtomicWriteOptions{Mode: 0o644, Replace: true, BestEffort: true}
	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"), opts); err != nil {
		t.Fatal(err)
	}
	checkMode(t, root, 0o200)
}

func TestDefaultACLLimitsANewFile(t *testing.T) {
	root := newRootWithOldFile(t)
	const noID = "\xff\xff\xff\xff"
	const acl = "\x02\x00\x00\x00" + // the version
		"\x01\x00\x07\x00" + noID + // user::rwx
		"\x04\x00\x05\x00" + noID + // group::r-x
		"\x20\x00\x00\x00" + noID // other::---
	err := unix.Setxattr(root.Name(), "system.posix_acl_default", []byte(acl), 0)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the temporary directory has no ACLs")
	}
	if err := errors.Join(err, root.Remove("f")); err != nil {
		t.Fatal(err)
	}

	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"), AtomicWriteOptions{Mode: 0o666}); err != nil {
		t.Fatal(err)
	}
	checkMode(t, root, 0o640)
}

// A kernel that does not know O_TMPFILE answers EISDIR. Here a seccomp filter does that, for one thread.
func TestStoreWorksWithoutTmpfileSupport(t *testing.T) {
	root := newRootWithOldFile(t)
	runtime.LockOSThread() // never unlocked: the thread ends with the test, and its filter with it
	const load, thirdArgument = unix.BPF_LD | unix.BPF_ABS, 32
	filter := []unix.SockFilter{
		{Code: load},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_OPENAT, Jf: 3},
		{Code: load, K: thirdArgument},
		{Code: unix.BPF_JMP | unix.BPF_JSET, K: unix.O_TMPFILE &^ unix.O_DIRECTORY, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EISDIR)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		testenv.Lacks(t, testenv.Sandbox, errno)
	}

	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"),
		AtomicWriteOptions{Replace: true}); err != nil {
		t.Fatal(err)
	}
	checkOnlyFile(t, root, "new")
}
