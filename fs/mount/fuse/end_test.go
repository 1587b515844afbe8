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
		test(t, Options{wrapConn: func(conn kernelConn) kernelConn { return strictKernelConn{conn, func() {}} }})
	})
}

// openMountRoot keeps the root of the mount open. The returned function looks a name up there.
func openMountRoot(t *testing.T, s *Server) (lookUpName func(name string) error) {
	t.Helper()
	if !s.CanExpire() {
		t.Skip("needs Linux 6.16")
	}
	rootFD, err := unix.Open(s.Point(), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(rootFD) })
	return func(name string) error {
		var st unix.Stat_t
		return unix.Fstatat(rootFD, name, &st, 0)
	}
}

// The kernel answers from its cache even after the connection has ended. So names must be expired at the end.
func TestNamesExpireWhenTheConnectionEnds(t *testing.T) {
	skipUnlessAbortable(t)
	for name, endConnection := range map[string]func(*Server) error{
		"unmounted":    (*Server).Unmount,
		"disconnected": (*Server).Disconnect,
	} {
		t.Run(name, func(t *testing.T) {
			runOnBothKernels(t, func(t *testing.T, opts Options) {
				s, remoteFS := mountCached(t, opts)
				t.Cleanup(func() { _ = mount.Detach(s.Point(), true) }) // Disconnect leaves the mount in place
				lookUpName := openMountRoot(t, s)
				writeFile(t, remoteFS, "f", "x")
				if err := errors.Join(lookUpName("f"), endConnection(s)); err != nil {
					t.Fatal(err)
				}
				if lookUpName("f") == nil {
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
	d.FS = d.NewPlainFSOn(d.Meta, d.Blocks, cachingCoherence{coherencetest.SingleMount{Store: d.Meta}}, vfs.Options{})
	writeFile(t, d.FS, "f", "x")

	var s *Server
	queryValidities := func() (entry, attr time.Duration) {
		var entryOut fuse.EntryOut
		var attrOut fuse.AttrOut
		lookupStatus := s.raw.Lookup(nil, &fuse.InHeader{NodeId: uint64(meta.Root)}, "f", &entryOut)
		if attrStatus := s.raw.GetAttr(nil,
			&fuse.GetAttrIn{InHeader: fuse.InHeader{NodeId: entryOut.NodeId}}, &attrOut); !lookupStatus.Ok() ||
			!attrStatus.Ok() {
			t.Errorf("no answer: %v, %v", lookupStatus, attrStatus)
		}
		return entryOut.EntryTimeout(), max(entryOut.AttrTimeout(), attrOut.Timeout())
	}

	var expiries atomic.Int32
	s, err := Mount(t.Context(), point, d.FS, Options{wrapConn: func(conn kernelConn) kernelConn {
		return strictKernelConn{conn, func() {
			expiries.Add(1)
			if entry, attr := queryValidities(); entry != 0 || attr != 0 {
				t.Errorf("valid for %v and %v when names are expired", entry, attr)
			}
		}}
	}})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	runResults := make(chan error, 2)
	go func() { runResults <- d.FS.Run(ctx) }()
	go func() { runResults <- s.Run(ctx) }()

	lookUpName := openMountRoot(t, s)
	if err := lookUpName("f"); err != nil {
		t.Error(err)
	}
	if entry, attr := queryValidities(); entry == 0 || attr == 0 {
		t.Errorf("valid for %v and %v before the end", entry, attr)
	}

	cancel()
	for range 2 {
		if err := <-runResults; err != nil {
			t.Error(err)
		}
	}

	if expiries.Load() == 0 {
		t.Error("names were not expired before the connection ended")
	}
	if lookUpName("f") == nil {
		t.Error("the name is valid after the end of the connection")
	}
}

// A notify that is refused because the connection has ended is no error. One that is refused before is an error.
func TestRefusedNotifyIsNoErrorAfterUnmount(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	refusals := []error{unix.ENOSYS, unix.EINVAL}
	for _, refusal := range refusals {
		if s.wrapNotifyErr("x", refusal) == nil {
			t.Errorf("%v is no error on a live mount", refusal)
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

	for _, refusal := range refusals {
		if err := s.wrapNotifyErr("x", refusal); err != nil {
			t.Errorf("after the end: %v", err)
		}
	}
	if err := s.ExpireNames(); s.CanExpire() && err != nil {
		t.Errorf("after the end: %v", err)
	}
}
