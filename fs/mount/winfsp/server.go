//go:build windows || (linux && cgo && fuse3)

package winfsp

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/winfsp/cgofuse/fuse"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// Server is one mount.
type Server struct {
	point          string
	opts           Options
	fuse           *fuse.FileSystemHost
	host           *meteredHost
	fs             *pathFS
	notifier       *changeNotifier
	cancelRequests context.CancelFunc // cancels waiting requests

	ended chan struct{} // closed when cgofuse has returned
	err   error         // set before ended is closed

	mu        sync.RWMutex // held during calls of cgofuse, so that the mount does not end meanwhile
	isMounted bool         // between Init and the beginning of the unmount
}

var _ coherence.Kernel = (*Server)(nil)

// Mount mounts fs at point, which must pass mount.CheckPoint, and answers requests from then on; cgofuse cannot
// separate the two. It returns when the drive exists, and does not need the cluster for that. Run must follow, because
// only Run ends the mount. If WinFsp is missing, the error is fault.Unsupported with a next step.
func Mount(ctx context.Context, point string, fs *vfs.FS, opts Options) (*Server, error) {
	opts.setDefaults()
	if err := mount.CheckReady(); err != nil { // cgofuse would panic
		return nil, err
	}
	if err := mount.CheckPoint(point); err != nil {
		return nil, err
	}

	if managed, ok := managedPoint(point); ok {
		s, err := mountAs(ctx, point, managed, fs, opts)
		if err == nil || ctx.Err() != nil {
			return s, err
		}
		opts.Log.Warn("mounting without the mount manager; programs cannot ask for final paths", "err", err)
	}
	return mountAs(ctx, point, point, fs, opts)
}

// mountAs is one attempt of Mount. WinFsp gets the mount point in the given spelling.
func mountAs(ctx context.Context, point, spelling string, fs *vfs.FS, opts Options) (*Server, error) {
	requestsCtx, cancelRequests := context.WithCancel(context.Background())
	s := &Server{
		point:          point,
		opts:           opts,
		fs:             newPathFS(requestsCtx, fs, opts.Windows),
		cancelRequests: cancelRequests,
		ended:          make(chan struct{}),
	}
	s.fs.squash = opts.Squash
	s.fs.person = opts.Person
	s.fs.driverReads = func(typ meta.InodeType) bool { return currentRequest().readsContents(typ) }
	s.fs.driverPath = func() string { return currentRequest().path() }
	s.fs.driverUser = func() meta.Actor { return meta.ActorOf(caller().UID) }
	s.notifier = newChangeNotifier(s.fs, s.sendNotification)

	initialized := make(chan struct{})
	s.host = &meteredHost{meter: mount.RequestMeter{Names: requestNames}, cgofuseHost: &cgofuseHost{
		pathFS: s.fs,
		onInit: func() {
			s.setMounted(true)
			close(initialized)
		},
		onDestroy: func() { s.setMounted(false) },
	}}

	s.fuse = fuse.NewFileSystemHost(crashOnPanicHost{s.host, opts.Log})
	s.fuse.SetCapCaseInsensitive(opts.Windows)
	s.fuse.SetCapReaddirPlus(true)
	s.fuse.SetCapDeleteAccess(true)
	s.fuse.SetCapOpenTrunc(true)
	s.fuse.SetUseIno(true)

	go s.serve(spelling) // Run waits for its end
	select {
	case <-initialized: // before that there is nothing to unmount
		if s.awaitVolume(ctx) {
			return s, nil
		}
		s.unmountAndWait()
	case <-s.ended:
	}

	cancelRequests()
	return nil, cmp.Or(s.err, fault.WrapKind("mount "+point, fault.Canceled, ctx.Err()),
		fault.New("mount "+point, fault.Other, "the driver removed the drive at once"))
}

const volumePollInterval = 10 * time.Millisecond

// awaitVolume returns true when the drive exists, and false if the mount or ctx ends first. WinFsp creates the volume
// some time after Init, and tells nobody. A notification without a volume crashes the process.
func (s *Server) awaitVolume(ctx context.Context) bool {
	tick := time.NewTicker(volumePollInterval)
	defer tick.Stop()
	for !hasAppeared(s.point) {
		select {
		case <-tick.C:
		case <-s.ended:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// serve mounts the file system, answers requests, and returns when it is unmounted.
func (s *Server) serve(spelling string) {
	defer close(s.ended)
	defer func() { // cgofuse panics if the library lacks a function
		if r := recover(); r != nil {
			s.err = fault.New("mount "+s.point, fault.Unsupported, "%v", r)
		}
	}()
	if !s.fuse.Mount(spelling, s.opts.arguments(runtime.GOOS == "windows")) {
		s.err = fault.Advise(fault.New("mount "+s.point, fault.Other, "the driver refused the file system"),
			refusedAdvice)
	}
}

func (s *Server) setMounted(mounted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isMounted = mounted
}

// unmountTimeout is how long waiting requests may continue after the unmount has begun.
const unmountTimeout = 2 * time.Second

// Run sends notifications until the file system is unmounted, by the end of ctx or by another process. It returns when
// the last request has been answered.
func (s *Server) Run(ctx context.Context) error {
	notifyCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var notifying sync.WaitGroup
	notifying.Go(func() { s.notifier.run(notifyCtx) })

	select {
	case <-s.ended:
	case <-ctx.Done():
		s.unmountAndWait()
	}

	stop()
	s.cancelRequests()
	notifying.Wait()
	return s.err
}

// unmountAndWait unmounts. Requests that wait for an unreachable cluster keep the mount up; unmountAndWait cancels them
// after unmountTimeout.
func (s *Server) unmountAndWait() {
	_ = s.Unmount()
	timeout := time.NewTimer(unmountTimeout)
	defer timeout.Stop()
	select {
	case <-s.ended:
	case <-timeout.C:
		s.opts.Log.Warn("cancelling requests that still wait", "point", s.point)
		s.cancelRequests()
		<-s.ended
	}
}

// Unmount removes the mount and ends Run. It is no error if the mount is gone already. Notifications end first, because
// WinFsp deletes the volume before it calls Destroy.
func (s *Server) Unmount() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isMounted && !s.fuse.Unmount() {
		return fault.New("unmount "+s.point, fault.Busy, "the driver refused")
	}
	s.isMounted = false
	return nil
}

// RequestStats returns what programs have asked of this mount.
func (s *Server) RequestStats() mount.Stats { return s.host.meter.Stats() }

// Point returns the mount point.
func (s *Server) Point() string { return s.point }

// CanExpire returns true: the Windows kernel caches no names, so all of them are always expired.
func (s *Server) CanExpire() bool { return true }

// HadNestedMounts returns false: on Windows no file system depends on cached names.
func (s *Server) HadNestedMounts() bool { return false }

// Guard returns nil. The kernel caches nothing that could outlast a lease.
func (s *Server) Guard() coherence.LeaseExpiryWatchdog { return nil }

// Changed queues notifications about a change that another mount has made. It never blocks.
func (s *Server) Changed(c *meta.Change) { s.notifier.enqueueChange(c) }

// Has implements coherence.Kernel. The kernel caches no inodes, so there is never anything to invalidate.
func (s *Server) Has(meta.Ino) bool { return false }

// InvalAttrNow implements coherence.Kernel.
func (s *Server) InvalAttrNow(meta.Ino) bool { return true }

// InvalInode implements coherence.Kernel.
func (s *Server) InvalInode(meta.Ino, int64, int64) error { return nil }

// InvalEntry implements coherence.Kernel.
func (s *Server) InvalEntry(meta.Ino, string) error { return nil }

// ExpireNames implements coherence.Kernel.
func (s *Server) ExpireNames() error { return nil }

// NoteRenamed implements coherence.Kernel. WinFsp requests every rename, so there is nothing to remember.
func (s *Server) NoteRenamed(meta.FileChangeEvent) {}

// KnownInodes implements coherence.Kernel. The kernel caches no inodes.
func (s *Server) KnownInodes() []meta.Ino { return nil }

// actions maps kinds of events to notifications.
var actions = map[eventKind]uint32{
	eventChanged:     fuse.NOTIFY_UTIME | fuse.NOTIFY_TRUNCATE | fuse.NOTIFY_CHFLAGS,
	eventFileCreated: fuse.NOTIFY_CREATE,
	eventDirCreated:  fuse.NOTIFY_MKDIR,
	eventFileRemoved: fuse.NOTIFY_UNLINK,
	eventDirRemoved:  fuse.NOTIFY_RMDIR,
}

func (s *Server) sendNotification(path string, kind eventKind) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.isMounted {
		s.fuse.Notify(path, actions[kind])
	}
}
