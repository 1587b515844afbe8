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

	"golang.org/x/sys/unix"
)

// withOldFile returns a directory that everybody may change, with the file "f".
func withOldFile(t *testing.T) *os.Root {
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

func wantOnly(t *testing.T, root *os.Root, text string) {
	t.Helper()
	names, _ := fs.Glob(root.FS(), "*")
	got, err := root.ReadFile("f")
	if err != nil || string(got) != text || len(names) != 1 {
		t.Errorf("%q among %q, want only %q: %v", got, names, text, err)
	}
}

func TestFailedSourceLeavesTheOldFile(t *testing.T) {
	root := withOldFile(t)
	src := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrUnexpectedEOF))
	if _, err := Store(t.Context(), root, "f", src, Options{Replace: true}); err != io.ErrUnexpectedEOF {
		t.Errorf("got %v", err)
	}
	wantOnly(t, root, "old")
}

func TestOnlyLaxChangesTheOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, to act as another user")
	}
	root := withOldFile(t)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setfsuid(65534); err != nil {
		t.Fatal(err)
	}
	defer unix.Setfsuid(0)
	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"), Options{Replace: true}); err != ErrOwner {
		t.Errorf("got %v", err)
	}
	wantOnly(t, root, "old")
	lax := Options{Replace: true, Lax: true}
	if _, err := Store(t.Context(), root, "f", strings.NewReader("new"), lax); err != nil {
		t.Error(err)
	}
	wantOnly(t, root, "new")
}

func TestAnInterruptedStoreGivesNoName(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Store(ctx, root, "f", strings.NewReader("half"), Options{})
	names, _ := os.ReadDir(root.Name())
	if err != context.Canceled || len(names) > 0 {
		t.Errorf("the error is %v, and the directory has %v", err, names)
	}
}
