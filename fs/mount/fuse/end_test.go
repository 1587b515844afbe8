//go:build linux

package fuse

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
)

// strictKernelConn is the connection to a kernel that refuses notifies after the connection has ended, as Linux 7 does.
type strictKernelConn struct {
	kernelConn
	onExpire func() // called before names are expired on a live connection
}

func (s strictKernelConn) ExpireNames() error {
	if s.HasEnded() {
		return mount.ErrEnded
	}
	s.onExpire()
	return s.kernelConn.ExpireNames()
}

// runOnBothKernels runs test on this kernel, and on one that refuses notifies after the end.
func runOnBothKernels(t *testing.T, test func(t *testing.T, opts Options)) {
	t.Run("this kernel", func(t *testing.T) { test(t, Options{}) })
	t.Run("Linux 7", func(t *testing.T) {
		test(t, Options{wrapConn: func(l kernelConn) kernelConn { return strictKernelConn{l, func() {}} }})
	})
}

// openMountRoot keeps a working directory inside the mount. The returned function looks a name up there.
func openMountRoot(t *testing.T, s *Server) (look func(name string) error) {
	t.Helper()
	if !s.CanExpire() {
		t.Skip("needs Linux 6.16")
	}
	inside, err := unix.Open(s.Point(), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(inside) })
	return func(name string) error {
		var st unix.Stat_t
		return unix.Fstatat(inside, name, &st, 0)
	}
}

// The kernel answers from its cache even after the connection has ended. So names must be expired at the end.
func TestNamesExpireWhenTheConnectionEnds(t *testing.T) {
	skipUnlessAbortable(t)
	for name, end := range map[string]func(*Server) error{
		"unmounted":    (*Server).Unmount,
		"disconnected": (*Server).Disconnect,
	} {
		t.Run(name, func(t *testing.T) {
			runOnBothKernels(t, func(t *testing.T, opts Options) {
				s, other := mountCached(t, opts)
				t.Cleanup(func() { _ = mount.Detach(s.Point(), true) }) // Disconnect leaves the mount in place
				look := openMountRoot(t, s)
				writeFile(t, other, "f", "x")
				if err := errors.Join(look("f"), end(s)); err != nil {
					t.Fatal(err)
				}
				if look("f") == nil {
					t.Fatal("the name is valid after the end of the connection")
				}
			})
		})
	}
}

// A daemon ends while a program is inside its mount. Names are expired before the connection ends, and no reply after
// that may be cached.
func TestCleanStopExpiresNamesFirst(t *testing.T) {
	skipUnlessAbortable(t)
	point := filepath.Join(t.TempDir(), "drive")
	if err := os.Mkdir(point, 0o755); err != nil {
		t.Fatal(err)
	}
	d := fstest.NewDrive(t, vfs.Options{})
	d.FS = d.BareOn(d.Meta, d.Blocks, cachingCoherence{coherencetest.SingleMount{Store: d.Meta}}, vfs.Options{})
	writeFile(t, d.FS, "f", "x")

	var s *Server
	answer := func() (entry, attr time.Duration) {
		var e fuse.EntryOut
		var a fuse.AttrOut
		st := s.raw.Lookup(nil, &fuse.InHeader{NodeId: uint64(meta.Root)}, "f", &e)
		if at := s.raw.GetAttr(nil, &fuse.GetAttrIn{InHeader: fuse.InHeader{NodeId: e.NodeId}}, &a); !st.Ok() ||
			!at.Ok() {
			t.Errorf("no answer: %v, %v", st, at)
		}
		return e.EntryTimeout(), max(e.AttrTimeout(), a.Timeout())
	}

	var expired atomic.Int32
	s, err := Mount(t.Context(), point, d.FS, Options{wrapConn: func(l kernelConn) kernelConn {
		return strictKernelConn{l, func() {
			expired.Add(1)
			if entry, attr := answer(); entry != 0 || attr != 0 {
				t.Errorf("valid for %v and %v when names are expired", entry, attr)
			}
		}}
	}})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 2)
	go func() { ended <- d.FS.Run(ctx) }()
	go func() { ended <- s.Run(ctx) }()

	look := openMountRoot(t, s)
	if err := look("f"); err != nil {
		t.Error(err)
	}
	if entry, attr := answer(); entry == 0 || attr == 0 {
		t.Errorf("valid for %v and %v before the end", entry, attr)
	}

	cancel()
	for range 2 {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}

	if expired.Load() == 0 {
		t.Error("names were not expired before the connection ended")
	}
	if look("f") == nil {
		t.Error("the name is valid after the end of the connection")
	}
}

// A notify that is refused because the connection has ended is no error. One that is refused before is an error.
func TestRefusedNotifyIsNoErrorAfterUnmount(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	refusals := []error{unix.ENOSYS, unix.EINVAL}
	for _, st := range refusals {
		if s.wrapNotifyErr("x", st) == nil {
			t.Errorf("%v is no error on a live mount", st)
		}
	}

	if err := s.Unmount(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(30 * time.Second); !s.hasEnded(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the connection does not end")
		}
	}

	for _, st := range refusals {
		if err := s.wrapNotifyErr("x", st); err != nil {
			t.Errorf("after the end: %v", err)
		}
	}
	if err := s.ExpireNames(); s.CanExpire() && err != nil {
		t.Errorf("after the end: %v", err)
	}
}
