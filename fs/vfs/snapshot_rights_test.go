package vfs_test

import (
	"context"
	"errors"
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

// observedCoherence calls a function before each read.
type observedCoherence struct {
	coherencetest.SingleMount
	beforeRead func(coherence.CachedObject)
}

func (c observedCoherence) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	c.beforeRead(obj)
	return c.SingleMount.Read(ctx, obj, fn)
}

// A chmod on another mount has returned, but this peer applies it only while a read waits for its directory.
func TestSnapshotReadAwaitsPendingChmodWithoutRecall(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	apply := func(op meta.Op) meta.Ino {
		result, err := d.Meta.Apply(bg, op)
		must(t, err)
		return result.Inode.Ino
	}
	dir := apply(meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir, Mode: 0o755})
	apply(meta.Create{Dir: dir, Name: "f", Type: meta.File, Mode: 0o644})
	file := apply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	for _, name := range []string{"s", "d", "f"} {
		e, err := d.FS.Lookup(bg, file, name, nil)
		must(t, err)
		file = e.Inode.Ino
	}

	beforeRead := func(obj coherence.CachedObject) {
		if !obj.IsAttr() {
			t.Errorf("the read of %v would recall a delegation", obj)
		}
		if obj.Ino() == dir {
			apply(meta.SetAttr{Ino: dir, Mask: meta.SetMode, Mode: 0o700})
		}
	}
	lagging := observedCoherence{coherencetest.SingleMount{Store: d.Meta}, beforeRead}
	fs := d.Remount(d.Meta, d.Blocks, lagging, vfs.Options{})

	err := fs.CheckSnapshotRead(bg, acl.Subject{UID: 1000, In: func(uint32) bool { return false }}, file)
	if !errors.Is(err, fault.Permission) {
		t.Errorf("got %v, want a denial", err)
	}
}
