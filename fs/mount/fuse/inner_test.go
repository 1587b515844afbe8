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
	cut atomic.Bool
}

func (c *cutOffAtLookup) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if obj == coherence.Entry(meta.Root, "in") && c.cut.Swap(false) {
		return 0, fault.CutOff
	}
	return c.SingleMount.Read(ctx, obj, fn)
}

func TestInnerMountOutlivesALateNotifyAndAFailedLookup(t *testing.T) {
	mounttest.NeedFUSE(t)
	d := fstest.NewDrive(t, vfs.Options{})
	coh := &cutOffAtLookup{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	s, err := Mount(t.Context(), t.TempDir(), d.BareOn(d.Meta, d.Blocks, coh, vfs.Options{}), Options{})
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })

	testenv.Need(t, testenv.Mounts)
	if s.protocolMinor < 38 {
		t.Skip("needs Linux 6.2")
	}

	in := s.Point() + "/in"
	if err := errors.Join(os.Mkdir(in, 0o755), unix.Mount("tmpfs", in, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(in, unix.MNT_DETACH)
	if err := errors.Join(os.Mkdir(in+"/mark", 0o755), s.InvalOwnEntry(meta.Root, "in")); err != nil {
		t.Fatal(err)
	}

	coh.cut.Store(true)
	if _, err := os.Stat(in + "/mark"); err != nil || coh.cut.Load() {
		t.Errorf("the inner mount: %v; looked up again: %v", err, !coh.cut.Load())
	}
}
