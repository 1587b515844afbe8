//go:build linux

package fuse

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// cutOffAtLookup is the coherence of a mount that is cut off just when the name "in" is looked up.
type cutOffAtLookup struct {
	coherencetest.SingleMount
	armed atomic.Bool
}

func (c *cutOffAtLookup) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if obj == coherence.Entry(meta.Root, "in") && c.armed.Swap(false) {
		return 0, fault.CutOff
	}
	return c.SingleMount.Read(ctx, obj, fn)
}

func TestInnerMountOutlivesALateNotifyAndAFailedLookup(t *testing.T) {
	mounttest.NeedFUSE(t)
	d := fstest.NewDrive(t, vfs.Options{})
	cutOff := &cutOffAtLookup{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	s, err := Mount(t.Context(), t.TempDir(), d.NewPlainFSOn(d.Meta, d.Blocks, cutOff, vfs.Options{}), Options{})
	if err != nil {
		t.Fatal(err)
	}

	runResult := make(chan error)
	go func() { runResult <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-runResult })

	testenv.Need(t, testenv.Mounts)
	if s.protocolMinor < 38 {
		t.Skip("needs Linux 6.2")
	}

	innerPoint := s.Point() + "/in"
	if err := errors.Join(os.Mkdir(innerPoint, 0o755), unix.Mount("tmpfs", innerPoint, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(innerPoint, unix.MNT_DETACH)
	if err := errors.Join(os.Mkdir(innerPoint+"/mark", 0o755), s.InvalOwnEntry(meta.Root, "in")); err != nil {
		t.Fatal(err)
	}

	cutOff.armed.Store(true)
	if _, err := os.Stat(innerPoint + "/mark"); err != nil || cutOff.armed.Load() {
		t.Errorf("the inner mount: %v; looked up again: %v", err, !cutOff.armed.Load())
	}
}
