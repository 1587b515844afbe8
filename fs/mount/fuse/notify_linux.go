package fuse

import (
	"errors"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/net/fault"
)

// kernelNotifier sends notifies.
type kernelNotifier struct {
	device syscall.RawConn // keeps the descriptor open during a notify

	mu        sync.Mutex
	inFlight  int
	busySince time.Time // when inFlight was last 0
	stopped   bool
}

// send runs a notify. It does nothing after the device was closed, or after stop.
func (n *kernelNotifier) send(notify func(mount.Device) error) (err error) {
	if !n.addInFlight(1) {
		return nil
	}
	defer n.addInFlight(-1)
	_ = n.device.Control(func(fd uintptr) { err = notify(mount.Device(fd)) })
	return err
}

func (n *kernelNotifier) addInFlight(delta int) (allowed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopped {
		return false
	}

	if n.inFlight == 0 {
		n.busySince = time.Now()
	}
	n.inFlight += delta
	return true
}

// isBusyFor reports whether notifies have been in the kernel for at least d, without a pause.
func (n *kernelNotifier) isBusyFor(d time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.inFlight > 0 && time.Since(n.busySince) >= d
}

// stop ends all notifies for good, unless one is in the kernel now. It reports whether it did, and then calls
// onStop before any notify is left out.
func (n *kernelNotifier) stop(onStop func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopped = n.inFlight == 0
	if n.stopped {
		onStop()
	}
	return n.stopped
}

func (n *kernelNotifier) invalInode(ino meta.Ino, off, bytes int64) error {
	return n.send(func(d mount.Device) error { return d.InvalInode(uint64(ino), off, bytes) })
}

// InvalAttrNow implements coherence.Kernel.
func (s *Server) InvalAttrNow(ino meta.Ino) bool {
	hasListing := s.raw.listings.Changed(ino) != nil // dropping the listing may wait, so only InvalInode does that
	if s.raw.refs.skipNotify(ino) {
		return !hasListing
	}

	counted := s.raw.refs.kernelShouldKnow(ino)

	// ENOENT for a counted inode means that a reply with it is still on its way, so the work is not done.
	switch err := s.notifier.invalInode(ino, -1, 0); err {
	case unix.ENOENT:
		return !counted
	default:
		return s.wrapNotifyErr("invalidate inode", err) == nil && !hasListing
	}
}

// installTimeout is how long an invalidation waits for the kernel to receive a reply that introduces the inode. That
// normally takes microseconds. After installTimeout the change stays unacknowledged, and the mount loses its lease.
const installTimeout = 500 * time.Millisecond

// inheritedTimeout is that wait for an inode whose count may be too high. It must not cost the lease.
const inheritedTimeout = installTimeout / 2

// InvalInode implements coherence.Kernel.
func (s *Server) InvalInode(ino meta.Ino, off, n int64) error {
	if l := s.raw.listings.Changed(ino); l != nil {
		return s.dropListing(l, ino)
	}
	if off < 0 {
		if s.raw.refs.skipNotify(ino) {
			return nil
		}
		return s.invalInode(ino, off, n)
	}

	s.raw.refs.noteRemoteChange(ino)
	dropped := s.raw.fs.DroppingPages(ino)
	err := s.invalInode(ino, off, n)
	if err == nil {
		defer dropped()
		s.raw.refs.withSizeTracker(ino, func(z *kernelFileSizeTracker) { z.notifyEnded(time.Now()) })
	} else {
		s.raw.refs.markSizeSettled(ino)
	}
	return err
}

// invalInode sends the notify. If the kernel does not know an inode that refs has counted, the reply with that inode is
// still on its way. Then invalInode repeats the notify until the reply has arrived.
func (s *Server) invalInode(ino meta.Ino, off, n int64) error {
	waited := time.Duration(0)
	pause := time.Duration(0)
	for {
		// Check this before the notify. If the inode is counted only later, its state is also read later, after the
		// change.
		counted := s.raw.refs.kernelShouldKnow(ino)
		if err := s.notifier.invalInode(ino, off, n); err != unix.ENOENT {
			return s.wrapNotifyErr("invalidate inode", err)
		}

		if !counted || (waited >= inheritedTimeout && s.raw.refs.writeOffIfInherited(ino)) {
			return nil
		}
		if waited >= installTimeout {
			return fault.New("invalidate inode", fault.Timeout,
				"the kernel was given inode %d and does not know it", ino)
		}

		time.Sleep(pause)
		waited += pause
		pause = min(max(2*pause, 10*time.Microsecond), time.Millisecond)
	}
}

var _ coherence.PageKeepingKernel = (*Server)(nil)

// OpenedFiles implements coherence.PageKeepingKernel.
func (s *Server) OpenedFiles() []meta.Ino {
	return s.raw.refs.matching(func(ref inodeRef) bool { return ref.wasOpened })
}

// KnownDirs implements coherence.PageKeepingKernel. It has the directories whose attributes were sent.
func (s *Server) KnownDirs() []meta.Ino {
	return append(s.raw.refs.matching(func(ref inodeRef) bool { return ref.dirReplies != nil }), meta.Root)
}

// Store implements coherence.StoringKernel.
func (s *Server) Store(ino meta.Ino, off int64, p []byte) error {
	if len(p) == 0 {
		defer s.raw.refs.staleSizes.remove(ino)
		err := s.notifier.send(func(d mount.Device) error { return d.Extend(uint64(ino), off) })
		return s.wrapNotifyErr("store a size", err)
	}
	err := s.notifier.send(func(d mount.Device) error { return d.Store(uint64(ino), off, p) })
	return s.wrapNotifyErr("store pages", err)
}

// InvalEntry implements coherence.Kernel.
func (s *Server) InvalEntry(dir meta.Ino, name string) error { return s.invalEntry(dir, name, false) }

// DropName implements coherence.RenameSettlingKernel.
func (s *Server) DropName(dir meta.Ino, name string) (dropped bool, err error) {
	err = s.notifier.send(func(d mount.Device) error {
		err := d.InvalEntry(uint64(dir), name, false)
		dropped = err == nil
		return err
	})
	return dropped, s.wrapNotifyErr("invalidate name", err)
}

// invalEntry needs no retry after ENOENT. The kernel locks the directory while a reply with the name is on its way, and
// the notify waits for that lock.
func (s *Server) invalEntry(dir meta.Ino, name string, expireOnly bool) error {
	err := s.notifier.send(func(d mount.Device) error { return d.InvalEntry(uint64(dir), name, expireOnly) })
	return s.wrapNotifyErr("invalidate name", err)
}

// wrapNotifyErr returns the error of a notify if it matters. After the connection has ended, Linux 7 refuses every
// notify.
func (s *Server) wrapNotifyErr(op string, err error) error {
	switch err {
	case nil, unix.ENOENT, unix.ENODEV, unix.ENOTCONN, unix.ENOTEMPTY:
		return nil
	}
	if s.hasEnded() {
		return nil
	}
	return fault.WrapKind(op, fault.Other, err)
}

// hasEnded reports whether the connection has ended.
func (s *Server) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deviceFD < 0 || s.kernel.HasEnded()
}

// ExpireNames implements coherence.Kernel. A connection that has ended is no error.
func (s *Server) ExpireNames() error {
	if !s.canExpireNames {
		return fault.New("expire names", fault.Unsupported, "needs Linux 6.16")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deviceFD < 0 {
		return nil
	}
	// Holding mu during this call is harmless, because the kernel answers within microseconds.
	if err := s.kernel.ExpireNames(); err != nil && !errors.Is(err, mount.ErrEnded) {
		return fault.WrapKind("expire names", fault.Other, err)
	}
	return nil
}
