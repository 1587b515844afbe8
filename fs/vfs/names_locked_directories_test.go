package vfs_test

import (
	"errors"
	"slices"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// holdRecorder is a Coherence that records which directories are held exclusively.
type holdRecorder struct {
	coherencetest.SingleMount
	held, everHeld []meta.Ino
}

func (h *holdRecorder) Hold(exclusive bool, dirs ...meta.Ino) func() {
	if !exclusive {
		return func() {}
	}
	h.held = append(h.held, dirs...)
	h.everHeld = append(h.everHeld, dirs...)
	return func() { h.held = h.held[:len(h.held)-len(dirs)] }
}

// A request holds all directories that the kernel has locked for it, also the one that is moved, replaced, removed or
// changed.
func TestRequestsHoldAllKernelLockedDirectories(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	recorder := &holdRecorder{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	fs := d.Remount(d.Meta, d.Blocks, recorder, vfs.Options{})

	mkdir := func(parent meta.Ino, name string) meta.Ino {
		e, err := fs.Mkdir(bg, vfs.Caller{}, parent, name, 0o755, nil)
		must(t, err)
		return e.Inode.Ino
	}
	a, b := mkdir(meta.Root, "a"), mkdir(meta.Root, "b")
	moved, replaced := mkdir(a, "x"), mkdir(b, "y")

	requireHeld := func(request string, err error, want ...meta.Ino) {
		t.Helper()
		must(t, err)
		slices.Sort(recorder.everHeld)
		slices.Sort(want)
		if !slices.Equal(recorder.everHeld, want) || len(recorder.held) != 0 {
			t.Errorf("%s held %v, want %v; still held: %v", request, recorder.everHeld, want, recorder.held)
		}
		recorder.everHeld = nil
	}

	recorder.everHeld = nil
	requireHeld("rename", fs.Rename(bg, a, "x", b, "y", 0), a, b, moved, replaced)
	requireHeld("rename in place", fs.Rename(bg, b, "y", b, "z", 0), b, moved)
	_, err := fs.Setattr(bg, a, meta.SetAttr{Mask: meta.SetMode, Mode: 0o700, Time: 1})
	requireHeld("chmod", err, a)
	requireHeld("rmdir", fs.Rmdir(bg, b, "z"), b, moved)
}

// laggingStore is a store whose newest view is older than the state that ops find.
type laggingStore struct {
	*metatest.Local
	newestIndex uint64
}

func (l *laggingStore) At(index uint64) (meta.View, error) {
	if index == 0 {
		index = l.newestIndex
	}
	return l.Local.At(index)
}

// The log decides whether a name exists, not the state that is applied here.
func TestLogDecidesWhetherANameExists(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	v, err := d.Meta.At(0)
	must(t, err)
	before := v.Index()
	v.Close()

	ino, _ := createFile(t, d.FS, "f")
	fs := d.Remount(&laggingStore{d.Meta, before}, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})

	must(t, fs.Rename(bg, meta.Root, "f", meta.Root, "g", 0))
	_, err = fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: 700, Time: 1})
	must(t, err)
	if err := fs.Rename(bg, meta.Root, "f", meta.Root, "h", 0); !errors.Is(err, fault.NotExist) {
		t.Fatalf("there is no such name: %v", err)
	}
}
