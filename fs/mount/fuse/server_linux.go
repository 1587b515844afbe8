package fuse

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/guard"
	"dfs/fs/mount/load"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// extraCaps are the capabilities that go-fuse does not request by itself.
const extraCaps = fuse.CAP_ATOMIC_O_TRUNC | fuse.CAP_HANDLE_KILLPRIV_V2 | fuse.CAP_ASYNC_DIO |
	fuse.CAP_DIRECT_IO_ALLOW_MMAP |
	fuse.CAP_POSIX_ACL | fuse.CAP_DONT_MASK | fuse.CAP_SETXATTR_EXT | fuse.CAP_EXPORT_SUPPORT

// Server is one mount.
type Server struct {
	point          string
	device         string // "major:minor"
	opts           Options
	raw            *rawFS
	loop           *requestLoop
	load           *load.Meter
	notifier       kernelNotifier
	protocolMinor  uint32 // of the kernel's protocol
	readsClone     bool   // the loop reads a clone of the device
	canExpireNames bool
	guard          *guard.Guard      // nil if there is none
	refuser        *startupRefuser   // until Run; nil if requests wait without a limit
	coveredDir     *mount.CoveredDir // usually nil for root
	echoRunner     echo.HelperRunner

	disconnected atomic.Bool // by Disconnect: Run must not unmount
	handedOver   atomic.Bool // by HandOver: Run must leave the connection alone
	namesExpired bool        // those that the last daemon has let the kernel cache

	mu         sync.Mutex
	deviceFD   int        // our own descriptor of the device; -1 after it was closed
	deviceFile *os.File   // owns deviceFD
	kernel     kernelConn // uses deviceFD
}

var (
	_ coherence.Kernel        = (*Server)(nil)
	_ coherence.BarrierKernel = (*Server)(nil)
	_ coherence.StoringKernel = (*Server)(nil)
)

// Mount mounts fs at point. The point must pass mount.CheckPointOver, or have the mount of an earlier daemon, which is
// taken over or replaced. Requests wait until Run is called. If fs is nil, call SetFS before Run.
func Mount(ctx context.Context, point string, fs *vfs.FS, opts Options) (_ *Server, err error) {
	opts.setDefaults()
	previous := findPreviousMount(point, opts)
	s := previous.takeOver(point, fs, opts)
	waited := previous.requestsWaited
	if s == nil {
		defer previous.close()
		waited = 0
		if s, err = mountAnew(point, previous, fs, opts); err != nil {
			return nil, err
		}
	}

	if os.Geteuid() == 0 && s.device != "" {
		if err := s.raw.readahead.setUsualWindow(s.device, opts.Readahead); err != nil {
			opts.Log.Warn("the kernel reads ahead only 128 KiB", "err", err)
		}
	}

	s.startGuard(ctx)
	if opts.Patience > 0 {
		s.refuser = newStartupRefuser(s.loop.device, opts.Patience-waited, s.raw.ledger, opts.Log)
	}
	return s, nil
}

func mountAnew(point string, previous previousMount, fs *vfs.FS, opts Options) (*Server, error) {
	dead, err := mount.IsDead(point, Subtype)
	if err != nil {
		return nil, err
	}
	if !dead {
		if err := mount.CheckPointOver(point, opts.MayHide); err != nil {
			return nil, err
		}
	}

	readOnly := opts.ReadOnly
	if dead && !readOnly {
		entry, err := mount.TopMountAt(point)
		if err != nil {
			return nil, err
		}
		readOnly = entry != nil && entry.IsReadOnly()
		if readOnly {
			opts.Log.Warn("the new mount is read-only, like the one that it replaces", "point", point)
		}
	}

	isRoot := os.Geteuid() == 0
	fd, below, err := attach(point, dead, previous.coveredDir, mount.AttachOptions{
		Source:     opts.Source,
		Subtype:    Subtype,
		AllowOther: opts.AllowOther || isRoot,
		ReadOnly:   readOnly,
		MaxRead:    requestBytesMax,
	}, opts.Log)
	if err != nil {
		return nil, err
	}

	s := newServer(point, fd, fs, opts)
	s.coveredDir = below
	terms, err := s.connect()
	if err != nil {
		s.closeUnused()
		_ = mount.Detach(point, true)
		return nil, fault.WrapKind("mount "+point, fault.Other, err)
	}

	if opts.Holder != nil {
		if err := s.giveToHolder(terms, previous.ledger); err != nil {
			opts.Log.Warn("the mount will end with this daemon", "why", err)
		}
	}
	return s, nil
}

// newServer takes over the descriptor of a device that is mounted at point.
func newServer(point string, device int, fs *vfs.FS, opts Options) *Server {
	s := &Server{
		point:      point,
		opts:       opts,
		raw:        newRawFS(fs),
		deviceFD:   device,
		deviceFile: os.NewFile(uintptr(device), "/dev/fuse"),
	}

	s.notifier.device, _ = s.deviceFile.SyscallConn() // fails only for a nil file
	s.load = load.NewMeter(s.labelOf)
	s.raw.ids = opts.IDs
	s.raw.allFilesOld = opts.OldFiles
	s.raw.isSquashed = opts.Squash
	s.echoRunner.Point = point
	s.echoRunner.Program = opts.Echo
	s.echoRunner.Threads.Disconnected = s.hasEnded
	s.raw.notifier = &s.notifier
	s.raw.invalidateName = s.InvalEntry
	s.raw.invalidatePages = func(ino meta.Ino) error { return s.invalInode(ino, 0, 0) }

	s.kernel = mount.Device(device)
	if opts.wrapConn != nil {
		s.kernel = opts.wrapConn(s.kernel)
	}

	if entry, err := mount.TopMountAt(point); err == nil && entry != nil {
		s.device = entry.Device
	}
	s.raw.nestedMounts = mount.NewNestedMountFinder(point, s.device)
	return s
}

// closeUnused closes a server that has never run.
func (s *Server) closeUnused() {
	if s.loop != nil {
		unix.Close(s.loop.device)
	}
	s.deviceFile.Close()
	s.coveredDir.Close()
}

// openLoop prepares the loop, with a descriptor of its own.
func (s *Server) openLoop() error {
	device, err := mount.Device(s.deviceFD).Clone()
	s.readsClone = err == nil

	// Without a clone the mount works, but cannot outlive this daemon.
	if !s.readsClone {
		if device, err = unix.FcntlInt(uintptr(s.deviceFD), unix.F_DUPFD_CLOEXEC, 0); err != nil {
			return err
		}
	}

	var handler fuse.RawFileSystem = s.raw
	if s.opts.Squash != nil {
		handler = &rootSquashFS{s.raw, s.opts.Squash}
	}
	ended := sync.OnceFunc(func() { close(s.raw.disconnected) })
	s.loop = newRequestLoop(device, fuse.NewProtocolServer(handler, s.mountOptions()), s.opts.Log, ended)
	s.loop.intercept = s.intercept
	s.loop.load = s.load
	return nil
}

// connect answers the INIT request of a new mount.
func (s *Server) connect() (terms ledger.MountTerms, err error) {
	if err := s.openLoop(); err != nil {
		return terms, err
	}

	req := newRequestBuffer()
	defer req.release()
	if err := req.read(s.loop.device, nil); err != nil {
		return terms, err
	}
	copy(terms.Init[:], req.request)
	req.dropRequest()

	reply, err := s.initialize(terms.Init)
	if err == nil {
		terms.Sum = s.termsSum(terms.Init[:], reply)
		_, err = unix.Write(s.loop.device, reply)
	}
	return terms, err
}

// initialize learns the kernel's abilities from its INIT request, and returns the reply.
func (s *Server) initialize(request [256]byte) (reply []byte, err error) {
	var in fuse.InitIn
	copy(bytesOf(&in), request[:])
	reply = make([]byte, smallBytes)
	n, st := s.loop.protocol.HandleRequest([][]byte{request[:min(int(in.Length), len(request))]}, [][]byte{reply})
	if !st.Ok() || n <= outHeaderBytes {
		return nil, fault.New("init", fault.Unsupported, "the kernel's protocol is %d.%d", in.Major, in.Minor)
	}

	s.protocolMinor = in.Minor
	s.raw.setxattrExt = in.Flags64()&fuse.CAP_SETXATTR_EXT != 0
	s.raw.canMapDirect = in.Flags64()&fuse.CAP_DIRECT_IO_ALLOW_MMAP != 0
	s.raw.cachesListings = dropsAtOpen(s.protocolMinor)
	s.canExpireNames = !s.opts.NoExpiry && s.protocolMinor >= expiryMinor
	return reply[:n], nil
}

// attach mounts a device at point. It replaces a dead mount if there is one.
func attach(
	point string, dead bool, covered *mount.CoveredDir, opts mount.AttachOptions, log *slog.Logger,
) (fd int, below *mount.CoveredDir, err error) {
	if !dead {
		return mount.Cover(point, opts)
	}
	log.Info("replacing the mount of a dead daemon", "point", point)
	fd, below, err = mount.Replace(point, covered, opts)
	if problem, names := below.HiddenFilesProblem(); problem != "" {
		log.Error(problem, "files", names)
	}
	return fd, below, err
}

// HiddenFiles is mount.CoveredDir.HiddenFilesProblem for the directory below this mount.
func (s *Server) HiddenFiles() (problem string, names []string) {
	return s.coveredDir.HiddenFilesProblem()
}

// startGuard starts the mount's guard. Without a guard, the kernel caches names and attributes only for the length of a
// lease.
func (s *Server) startGuard(ctx context.Context) {
	if len(s.opts.Guard) == 0 {
		return
	}

	g, err := guard.New(guard.GuardedMount{
		Device: s.deviceFD,
		Point:  s.point,
		Number: s.device,
		Names:  s.canExpireNames,
		Held:   s.raw.ledger != nil,
	}, s.opts.Log, s.opts.Guard...)
	if err != nil {
		s.opts.Log.Warn("the mount has no guard", "mount", s.point, "err", err)
		return
	}
	if err := g.StartProcess(ctx); err != nil {
		s.opts.Log.Warn("the mount has no guard yet; trying again", "mount", s.point, "err", err)
	}
	s.guard = g
	s.raw.kernelCachedDirs = g.CachedDirs()
}

// SetFS sets the file system that answers requests.
func (s *Server) SetFS(fs *vfs.FS) { s.raw.fs = fs }

// UseBarriers implements coherence.BarrierKernel. Call it before Run.
func (s *Server) UseBarriers(g coherence.DirBarrierController) { s.raw.barriers = g }

func (s *Server) mountOptions() *fuse.MountOptions {
	return &fuse.MountOptions{
		Name:              Subtype,
		FsName:            s.opts.Source,
		MaxWrite:          requestBytesMax,
		MaxBackground:     s.opts.Background,
		DisableSplice:     true, // bytes come from memory, so a pipe would only add cost
		EnableLocks:       true,
		ExtraCapabilities: extraCaps,
		// The target of a link never changes, and its inode number is never reused.
		EnableSymlinkCaching: true,
		// Passthrough is never used, and would take one of the kernel's two levels of stacked file systems.
		DisabledCapabilities: fuse.CAP_PASSTHROUGH,
		Debug:                s.opts.Debug,
		Logger:               log.New(fuseLogWriter{s.opts.Log}, "", 0),
		PanicHandler: func(value any) fuse.Status {
			mount.Crash(s.opts.Log, value)
			return fuse.EIO
		},
	}
}

// fuseLogWriter converts go-fuse's log lines to records.
type fuseLogWriter struct{ log *slog.Logger }

func (l fuseLogWriter) Write(p []byte) (int, error) {
	l.log.Debug("fuse", "line", string(p))
	return len(p), nil
}

// Run answers requests until the file system is unmounted, by the end of ctx or by another process. It returns when the
// last request has been answered.
func (s *Server) Run(ctx context.Context) error {
	s.refuser.end()

	// The watchers must outlast ctx, because requests are answered until the unmount has finished.
	watchCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var watchers sync.WaitGroup
	s.raw.fs.Locks().SetPageCache(pageCache{s})
	if s.raw.ledger.Inherited() {
		s.resumeInheritedMount(watchCtx, &s.raw.invalidations)
	}
	s.raw.fs.Locks().SetCloseDrain(s.loop.drainCloses)

	loopDone := make(chan struct{})
	go func() {
		defer close(loopDone)
		s.loop.run()
	}()
	s.opts.Holder.ReportServing()
	watchers.Go(func() { s.raw.waitingRequests.run(watchCtx) })
	watchers.Go(func() { s.echoRunner.Threads.Run(watchCtx) })
	defer s.echoRunner.Close()

	guardCtx, stopGuard := context.WithCancel(context.WithoutCancel(ctx))
	defer stopGuard()
	var guards sync.WaitGroup
	if s.guard != nil {
		guards.Go(func() { s.guard.Run(guardCtx) })
	}

	var err error
	select {
	case <-loopDone:
	case <-ctx.Done():
		switch {
		case s.handedOver.Load():
		case s.disconnected.Load(): // the next daemon needs the mount
			err = s.awaitLoopDone(loopDone)
		default:
			err = s.unmountOrAbort(loopDone)
		}
	}

	stop()
	watchers.Wait()
	if err == nil { // after an error, a notify may be blocked for ever
		s.raw.invalidations.Wait()
	}

	if !s.handedOver.Load() {
		// Expire the names even if another process has ended the connection. That works on kernels before Linux 7.
		s.expireKernelCaches()
		s.raw.ledger.Invalidate()
		s.opts.Holder.Drop()
	}

	// The guard ends last, because it must cover the kernel's caches until the names are expired.
	stopGuard()
	guards.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.deviceFile.Close()
	s.deviceFD = -1
	s.coveredDir.Close()
	return err
}

const (
	busyTimeout  = 2 * time.Second // how long the mount may stay busy before the connection is cut
	abortTimeout = 2 * time.Second // how long a cut connection may take to end
)

// The names must be expired before the connection ends. Afterwards the kernel still answers from its cache, and from
// Linux 7 on it refuses to expire the names.

// unmountOrAbort unmounts. If programs stay inside for busyTimeout, it cuts the connection.
func (s *Server) unmountOrAbort(loopDone <-chan struct{}) error {
	s.raw.isEnding.Store(true)

	// The end of the connection discards dirty mapped pages, even if their locks have ended long ago.
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	s.raw.invalidations.Go(func() { s.raw.fs.Locks().StopPostponingPages(ctx) })

	retry := time.NewTicker(50 * time.Millisecond)
	defer retry.Stop()
	timeout := time.NewTimer(busyTimeout)
	defer timeout.Stop()

	for err := s.unmount(false); err != nil; err = s.unmount(false) {
		select {
		case <-loopDone:
			return nil
		case <-retry.C:
			continue
		case <-timeout.C:
		}

		s.opts.Log.Warn("cannot unmount; cutting the mount off", "point", s.point, "err", err)
		if err := s.Unmount(); err != nil {
			return err
		}
		break
	}

	if !s.hasEnded() {
		s.prepareEnd()
		s.abort()
	}
	return s.awaitLoopDone(loopDone)
}

// abort ends a connection that has outlived its mount, so that it accepts no writes after the last flush. Bind mounts
// keep it alive. So do the open files in a user's mount, because fusermount3 cannot force an unmount.
func (s *Server) abort() {
	mount.AbortCopies(s.device, s.hasEnded)
	s.loop.cutOff()
}

// awaitLoopDone returns when the last request has been answered. The connection must have been cut before.
func (s *Server) awaitLoopDone(loopDone <-chan struct{}) error {
	t := time.NewTimer(abortTimeout)
	defer t.Stop()
	select {
	case <-loopDone:
		return nil
	case <-t.C:
		s.expireKernelCaches() // the connection still exists, and ends with this process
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
	s.raw.ledger.Invalidate()
	s.raw.isEnding.Store(true)
	time.Sleep(coherence.DeliverySlack) // replies with a validity may be in flight
	s.expireKernelCaches()
}

// expireKernelCaches expires the kernel's listings and the attributes of marked files at the end of a mount. It also
// expires the names if the kernel supports that.
func (s *Server) expireKernelCaches() {
	for _, ino := range s.raw.refs.longNames.All() {
		s.dropInode(ino, -1)
	}

	err := s.expireListings()
	if s.canExpireNames {
		err = errors.Join(err, s.ExpireNames())
	}
	if err != nil {
		s.opts.Log.Warn("the kernel may answer names of the mount for some seconds after its end",
			"mount", s.point, "err", err)
	}
}

func (s *Server) unmount(force bool) error {
	// Somebody else may have unmounted the drive, and mounted another file system there.
	entry, err := mount.TopMountAt(s.point)
	if err != nil || entry == nil || entry.Device != s.device {
		return err
	}
	return mount.Detach(s.point, force)
}

// Point returns the mount point.
func (s *Server) Point() string { return s.point }

// CanExpire reports whether ExpireNames works on this kernel.
func (s *Server) CanExpire() bool { return s.canExpireNames }

// Guard returns the mount's guard, or nil if there is none that can expire names.
func (s *Server) Guard() coherence.LeaseExpiryWatchdog {
	if s.guard == nil || !s.canExpireNames {
		return nil
	}
	return s.guard
}

// InodeCount returns the number of inodes that the kernel has references to, without the root.
func (s *Server) InodeCount() int { return s.raw.refs.len() }

// KnownInodes returns the inodes that the kernel has references to, so that all of them can be invalidated.
func (s *Server) KnownInodes() []meta.Ino { return s.raw.refs.all() }

// Has implements coherence.Kernel.
func (s *Server) Has(ino meta.Ino) bool { return s.raw.refs.has(ino) }
