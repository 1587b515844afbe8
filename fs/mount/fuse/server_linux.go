package fuse

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/guard"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// extraCaps are the capabilities that go-fuse does not request by itself.
const extraCaps = fuse.CAP_ATOMIC_O_TRUNC | fuse.CAP_HANDLE_KILLPRIV_V2 | fuse.CAP_ASYNC_DIO |
	fuse.CAP_DIRECT_IO_ALLOW_MMAP |
	fuse.CAP_POSIX_ACL | fuse.CAP_DONT_MASK | fuse.CAP_SETXATTR_EXT | fuse.CAP_EXPORT_SUPPORT

// Server is one mount.
type Server struct {
	point     string
	device    string // "major:minor"
	o         Options
	raw       *raw
	fuse      *fuse.Server // answers INIT and sends notifies
	loop      *loop        // answers all other requests
	canExpire bool
	guard     *guard.Guard   // nil if there is none
	refuser   *refuser       // until Run; nil if requests wait without a limit
	below     *mount.Covered // nil unless the mount point was uncovered during a restart

	disconnected atomic.Bool // by Disconnect: Run must not unmount

	mu     sync.Mutex
	dup    int  // our own descriptor of the device; -1 after it was closed
	kernel link // uses dup
}

var (
	_ coherence.Kernel = (*Server)(nil)
	_ coherence.Storer = (*Server)(nil)
)

// Mount mounts fs at point. The point must pass mount.Check, or have the mount of a crashed daemon, which is replaced.
// Requests wait until Run is called. If fs is nil, call Use before Run.
func Mount(ctx context.Context, point string, fs *vfs.FS, o Options) (*Server, error) {
	o.setDefaults()
	dead, err := mount.Dead(point, Subtype)
	if err != nil {
		return nil, err
	}
	if !dead {
		if err := mount.Check(point); err != nil {
			return nil, err
		}
	}
	root := os.Geteuid() == 0
	fd, below, err := attach(point, dead, mount.Options{
		Source: o.Source, Subtype: Subtype, AllowOther: o.AllowOther || root, MaxRead: requestBytes,
	}, o.Log)
	if err != nil {
		return nil, err
	}
	s := &Server{point: point, o: o, raw: newRaw(fs), below: below}
	s.raw.ids = o.IDs
	s.raw.forgetName = s.InvalEntry
	s.raw.forgetPages = func(ino meta.Ino) error { return s.invalInode(ino, 0, 0) }
	if s.dup, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); err == nil {
		err = s.connect(fd)
	}
	if err != nil {
		unix.Close(s.dup)
		below.Close()
		_ = mount.Detach(point, true)
		return nil, fault.Because("mount "+point, fault.Other, err)
	}
	s.kernel = mount.Device(s.dup)
	if o.link != nil {
		s.kernel = o.link(s.kernel)
	}
	s.raw.setxattrExt = s.fuse.KernelSettings().Flags64()&fuse.CAP_SETXATTR_EXT != 0
	s.raw.mapsDirect = s.fuse.KernelSettings().Flags64()&fuse.CAP_DIRECT_IO_ALLOW_MMAP != 0
	s.raw.cachesListings = dropsAtOpen(s.fuse.KernelSettings().Minor)
	s.canExpire = !o.NoExpiry && s.fuse.KernelSettings().Minor >= expiryMinor
	if at, err := mount.At(point); err == nil && at != nil {
		s.device = at.Device
	}
	s.raw.inner = mount.NewInner(point, s.device)
	s.beginGuard(ctx)
	if root && s.device != "" {
		if err := mount.Readahead(s.device, o.Readahead); err != nil {
			o.Log.Warn("the kernel reads ahead only 128 KiB", "err", err)
		}
	}
	if o.Patience > 0 {
		s.refuser = newRefuser(s.dup, o.Patience, o.Log)
	}
	return s, nil
}

// connect answers the kernel's INIT request on a device, and prepares the loop. go-fuse takes over the device.
func (s *Server) connect(device int) (err error) {
	var answers fuse.RawFileSystem = s.raw
	if s.o.Squash != nil {
		answers = &squash{s.raw, s.o.Squash}
	}
	if s.fuse, err = fuse.NewServer(answers, "/dev/fd/"+strconv.Itoa(device), s.options()); err != nil {
		return err
	}
	protocol := fuse.NewProtocolServer(answers, s.options())
	ended := sync.OnceFunc(func() { close(s.raw.disconnected) })
	s.loop, err = newLoop(device, protocol, s.fuse.KernelSettings(), s.o.Log, ended)
	return err
}

// attach mounts a device at point. It replaces a dead mount if there is one.
func attach(point string, dead bool, o mount.Options, log *slog.Logger) (fd int, below *mount.Covered, err error) {
	if !dead {
		fd, err = mount.Attach(point, o)
		return fd, nil, err
	}
	log.Info("replacing the mount of a dead daemon", "point", point)
	fd, below, err = mount.Replace(point, o)
	if problem := below.Problem(); problem != "" {
		log.Error(problem)
	}
	return fd, below, err
}

// HiddenFiles is mount.Covered.Problem for the directory below this mount.
func (s *Server) HiddenFiles() string { return s.below.Problem() }

// beginGuard starts the mount's guard. Without a guard, the kernel caches names and attributes only for the length of a
// lease.
func (s *Server) beginGuard(ctx context.Context) {
	if len(s.o.Guard) == 0 {
		return
	}
	g, err := guard.New(guard.Mount{Device: s.dup, Point: s.point, Number: s.device, Names: s.canExpire},
		s.o.Log, s.o.Guard...)
	if err != nil {
		s.o.Log.Warn("the mount has no guard", "mount", s.point, "err", err)
		return
	}
	if err := g.Begin(ctx); err != nil {
		s.o.Log.Warn("the mount has no guard yet; trying again", "mount", s.point, "err", err)
	}
	s.guard, s.raw.listed = g, g.Listed()
}

// Use sets the file system that answers requests.
func (s *Server) Use(fs *vfs.FS) { s.raw.fs = fs }

func (s *Server) options() *fuse.MountOptions {
	return &fuse.MountOptions{
		Name:              Subtype,
		FsName:            s.o.Source,
		MaxWrite:          requestBytes,
		MaxBackground:     s.o.Background,
		DisableSplice:     true, // bytes come from memory, so a pipe would only add cost
		EnableLocks:       true,
		ExtraCapabilities: extraCaps,
		// The target of a link never changes, and its inode number is never reused.
		EnableSymlinkCaching: true,
		// Passthrough is never used, and would take one of the kernel's two levels of stacked file systems.
		DisabledCapabilities: fuse.CAP_PASSTHROUGH,
		Debug:                s.o.Debug,
		Logger:               log.New(lines{s.o.Log}, "", 0),
		PanicHandler: func(value any) fuse.Status {
			mount.Crash(s.o.Log, value)
			return fuse.EIO
		},
	}
}

// lines converts go-fuse's log lines to records.
type lines struct{ log *slog.Logger }

func (l lines) Write(p []byte) (int, error) {
	l.log.Debug("fuse", "line", string(p))
	return len(p), nil
}

// Run answers requests until the file system is unmounted, by the end of ctx or by another process. It returns when the
// last request has been answered.
func (s *Server) Run(ctx context.Context) error {
	s.refuser.end()
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.loop.run()
		// Serve closes the device once the connection has ended. If the loop has failed for another reason, go-fuse
		// answers the requests until then.
		s.fuse.Serve()
	}()
	looking, stop := context.WithCancel(context.WithoutCancel(ctx))
	var looks sync.WaitGroup
	looks.Go(func() { s.raw.calls.run(looking) })
	guarded, unguard := context.WithCancel(context.WithoutCancel(ctx))
	defer unguard()
	var guards sync.WaitGroup
	if s.guard != nil {
		guards.Go(func() { s.guard.Run(guarded) })
	}
	var err error
	select {
	case <-served:
	case <-ctx.Done():
		if s.disconnected.Load() { // the next daemon needs the mount
			err = s.await(served)
		} else {
			err = s.leave(served)
		}
	}
	stop()
	looks.Wait()
	if err == nil { // after an error, a notify may be blocked for ever
		s.raw.forgetting.Wait()
	}
	// Expire the names even if another process has ended the connection. That works on kernels before Linux 7.
	s.forgetNames()
	unguard()
	guards.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	unix.Close(s.dup)
	s.dup = -1
	s.below.Close()
	return err
}

const (
	busyWait  = 2 * time.Second // how long the mount may stay busy before the connection is cut
	forceWait = 2 * time.Second // how long a cut connection may take to end
)

// The names must be expired before the connection ends. Afterwards the kernel still answers from its cache, and from
// Linux 7 on it refuses to expire the names.

// leave unmounts. If programs stay inside for busyWait, it cuts the connection.
func (s *Server) leave(served <-chan struct{}) error {
	s.raw.ending.Store(true)
	try := time.NewTicker(50 * time.Millisecond)
	defer try.Stop()
	end := time.NewTimer(busyWait)
	defer end.Stop()
	for err := s.unmount(false); err != nil; err = s.unmount(false) {
		select {
		case <-served:
			return nil
		case <-try.C:
			continue
		case <-end.C:
		}
		s.o.Log.Warn("cannot unmount; cutting the mount off", "point", s.point, "err", err)
		if err := s.Unmount(); err != nil {
			return err
		}
		break
	}
	if !s.ended() {
		s.prepareEnd()
		s.abort()
	}
	return s.await(served)
}

// abort ends a connection that has outlived its mount, so that it accepts no writes after the last flush. Bind mounts
// keep it alive. So do the open files in a user's mount, because fusermount3 cannot force an unmount.
func (s *Server) abort() {
	mount.AbortCopies(s.device, s.ended)
	s.loop.cutOff()
}

// await returns when the last request has been answered. The connection must have been cut before.
func (s *Server) await(served <-chan struct{}) error {
	t := time.NewTimer(forceWait)
	defer t.Stop()
	select {
	case <-served:
		return nil
	case <-t.C:
		s.forgetNames() // the connection still exists, and ends with this process
		return fault.New("unmount "+s.point, fault.Busy,
			"a program is still inside, or a container has a copy of the mount; it ends with this process")
	}
}

// Unmount removes the mount and ends Run. Programs that are still inside get errors. It is no error if the mount is
// gone already.
func (s *Server) Unmount() error {
	s.refuser.end()
	s.prepareEnd()
	defer s.abort()
	return s.unmount(true)
}

// prepareEnd makes the kernel forget all names and cache no new ones. Call it before the connection ends.
func (s *Server) prepareEnd() {
	s.raw.ending.Store(true)
	time.Sleep(coherence.DeliverySlack) // replies with a validity may be in flight
	s.forgetNames()
}

// forgetNames expires the kernel's listings at the end of a mount, and its names if the kernel supports that.
func (s *Server) forgetNames() {
	err := s.expireListings()
	if s.canExpire {
		err = errors.Join(err, s.ExpireNames())
	}
	if err != nil {
		s.o.Log.Warn("the kernel may answer names of the mount for some seconds after its end",
			"mount", s.point, "err", err)
	}
}

func (s *Server) unmount(force bool) error {
	at, err := mount.At(s.point)
	if err != nil || at == nil || at.Device != s.device {
		return err
	}
	return mount.Detach(s.point, force)
}

// Point returns the mount point.
func (s *Server) Point() string { return s.point }

// CanExpire reports whether ExpireNames works on this kernel.
func (s *Server) CanExpire() bool { return s.canExpire }

// Guard returns the mount's guard, or nil if there is none that can expire names.
func (s *Server) Guard() coherence.Guard {
	if s.guard == nil || !s.canExpire {
		return nil
	}
	return s.guard
}

// Inodes returns the number of inodes that the kernel has references to, without the root.
func (s *Server) Inodes() int { return s.raw.refs.len() }

// Remembered returns the inodes that the kernel has references to, so that all of them can be invalidated.
func (s *Server) Remembered() []meta.Ino { return s.raw.refs.all() }

// Has implements coherence.Kernel.
func (s *Server) Has(ino meta.Ino) bool { return s.raw.refs.has(ino) }

// InvalAttrNow implements coherence.Kernel.
func (s *Server) InvalAttrNow(ino meta.Ino) bool {
	listed := s.raw.listings.Changed(ino) != nil // dropping the listing may wait, so only InvalInode does that
	if s.raw.refs.skipNotify(ino) {
		return !listed
	}
	counted := s.raw.refs.has(ino)
	switch st := s.fuse.InodeNotify(uint64(ino), -1, 0); st {
	case fuse.ENOENT:
		return !counted
	default:
		return s.notified("invalidate inode", st) == nil && !listed
	}
}

// installMax is how long an invalidation waits for the kernel to receive a reply that introduces the inode. That
// normally takes microseconds. After installMax the change stays unacknowledged, and the mount loses its lease.
const installMax = 500 * time.Millisecond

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
	s.raw.refs.changed(ino)
	err := s.invalInode(ino, off, n)
	if err == nil {
		s.raw.refs.resized(ino, func(z *resize) { z.notifyEnded(time.Now()) })
	} else {
		s.raw.refs.settle(ino)
	}
	return err
}

// invalInode sends the notify. If the kernel does not know an inode that refs has counted, the reply with that inode is
// still on its way. Then invalInode repeats the notify until the reply has arrived.
func (s *Server) invalInode(ino meta.Ino, off, n int64) error {
	waited, pause := time.Duration(0), time.Duration(0)
	for {
		// Check this before the notify. If the inode is counted only later, its state is also read later, after the
		// change.
		counted := s.raw.refs.has(ino)
		st := s.fuse.InodeNotify(uint64(ino), off, n)
		if st != fuse.ENOENT {
			return s.notified("invalidate inode", st)
		}
		if !counted {
			return nil
		}
		if waited >= installMax {
			return fault.New("invalidate inode", fault.Timeout,
				"the kernel was given inode %d and does not know it", ino)
		}
		time.Sleep(pause)
		waited += pause
		pause = min(max(2*pause, 10*time.Microsecond), time.Millisecond)
	}
}

// Store implements coherence.Storer.
func (s *Server) Store(ino meta.Ino, off int64, p []byte) error {
	st := s.fuse.InodeNotifyStoreCache(uint64(ino), off, p)
	if st == fuse.ENOENT {
		return nil
	}
	return s.notified("store pages", st)
}

// InvalEntry implements coherence.Kernel.
func (s *Server) InvalEntry(dir meta.Ino, name string) error {
	// ENOENT needs no retry here. The kernel locks the directory while a reply with the name is on its way, and the
	// notify waits for that lock.
	st := s.fuse.EntryNotify(uint64(dir), name)
	if st == fuse.ENOENT {
		return nil
	}
	return s.notified("invalidate name", st)
}

// notified converts the result of a notify to an error. After the connection has ended there is nothing to report.
// Linux 7 refuses every notify then, which go-fuse reports as ENOSYS.
func (s *Server) notified(op string, st fuse.Status) error {
	switch st {
	case fuse.OK, fuse.ENODEV, fuse.EBADF, fuse.Status(unix.ENOTCONN), fuse.Status(unix.ENOTEMPTY):
		return nil
	case fuse.ENOSYS, fuse.EINVAL:
		if s.ended() {
			return nil
		}
	}
	return fault.New(op, fault.Other, "%v", st)
}

// ended reports whether the connection has ended.
func (s *Server) ended() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dup < 0 || s.kernel.Ended()
}

// ExpireNames implements coherence.Kernel. A connection that has ended is no error.
func (s *Server) ExpireNames() error {
	if !s.canExpire {
		return fault.New("expire names", fault.Unsupported, "needs Linux 6.16")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dup < 0 {
		return nil
	}
	// Holding mu during this call is harmless, because the kernel answers within microseconds.
	if err := s.kernel.ExpireNames(); err != nil && !errors.Is(err, mount.ErrEnded) {
		return fault.Because("expire names", fault.Other, err)
	}
	return nil
}
