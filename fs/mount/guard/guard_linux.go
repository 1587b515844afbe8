package guard

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/mount"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	startTimeout   = 10 * time.Second       // until a new process must report that it works
	pauseMin       = 100 * time.Millisecond // before another process is started; doubled each time
	pauseMax       = time.Minute
	stableAfter    = time.Minute // after a process has worked for this time, the next pause is pauseMin again
	lastMessageMax = 4096        // bytes of a process's last message
)

// GuardedMount describes the mount of a guard.
type GuardedMount struct {
	Device int    // descriptor of its FUSE device; the caller closes it after Run has returned
	Point  string // where it is mounted
	Number string // "major:minor", as in the kernel's table of mounts
	Names  bool   // the kernel can expire names, and Watch will be called
	Held   bool   // it outlives the daemon (fs/mount/holder)
}

// Guard keeps a guard process running for one mount.
type Guard struct {
	mount         GuardedMount
	program       []string
	log           *slog.Logger
	pageFile      *os.File                  // the memory behind the page; each process gets it
	leaseEnd      *atomic.Int64             // in the page: the end of the lease, by CLOCK_BOOTTIME
	cachedDirs    *mount.KernelCachedDirSet // in the page
	longNameFiles *mount.LongNameFileSet    // in the page
	pid           atomic.Uint32             // of the working process; 0 if there is none
	lifeSocket    atomic.Pointer[os.File]   // of the newest process, also while it starts
	process       *guardProcess             // the newest one; nil if there is none
}

var _ coherence.LeaseExpiryWatchdog = (*Guard)(nil)

// guardProcess is the daemon's view of a guard process.
type guardProcess struct {
	pid         uint32
	lifeSocket  *os.File // the daemon's end of a socket; the process ends when it is closed
	began       time.Time
	exited      chan struct{} // closed when the process has ended
	lastMessage string        // its last message; read it only after exited is closed
}

// New returns a guard of m without a process. program is the command that calls Main. Call StartProcess, then Run.
func New(m GuardedMount, log *slog.Logger, program ...string) (*Guard, error) {
	description, err := json.Marshal(guardedDaemon{os.Getpid(), m})
	if err != nil {
		return nil, fault.Wrap("prepare guard", err)
	}

	memory, err := unix.MemfdCreate(processName, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fault.Wrap("prepare guard", err)
	}
	shared := os.NewFile(uintptr(memory), "page")
	page, err := mapPage(shared)
	if err != nil {
		return nil, fault.Wrap("prepare guard", errors.Join(err, shared.Close()))
	}

	copy(page[daemonOffset:cachedDirsOffset], description)
	return &Guard{
		mount:         m,
		program:       program,
		log:           log,
		pageFile:      shared,
		leaseEnd:      leaseEndInPage(page),
		cachedDirs:    cachedDirsInPage(page),
		longNameFiles: longNameFilesInPage(page),
	}, nil
}

// mapPage maps the page. The page stays mapped until this process ends, because Watch may be called late.
func mapPage(shared *os.File) ([]byte, error) {
	if err := shared.Truncate(pageBytes); err != nil {
		return nil, err
	}
	return unix.Mmap(int(shared.Fd()), 0, pageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

func leaseEndInPage(page []byte) *atomic.Int64 {
	// A mapping begins at a page boundary, so the value is aligned.
	return (*atomic.Int64)(unsafe.Pointer(unsafe.SliceData(page)))
}

func cachedDirsInPage(page []byte) *mount.KernelCachedDirSet {
	return (*mount.KernelCachedDirSet)(unsafe.Pointer(&page[cachedDirsOffset]))
}

func longNameFilesInPage(page []byte) *mount.LongNameFileSet {
	return (*mount.LongNameFileSet)(unsafe.Pointer(&page[longNameFilesOffset]))
}

// LongNameFiles returns the set of files whose attributes the guard drops.
func (g *Guard) LongNameFiles() *mount.LongNameFileSet { return g.longNameFiles }

// CachedDirs returns the set of open directories whose listings the guard expires.
func (g *Guard) CachedDirs() *mount.KernelCachedDirSet { return g.cachedDirs }

// Watch implements coherence.LeaseExpiryWatchdog.
func (g *Guard) Watch(lease time.Duration) {
	if lease != 0 {
		lease -= clock.PausedTime()
	}
	previousEnd := time.Duration(g.leaseEnd.Swap(int64(lease)))
	if now, err := boottime(); err != nil || previousEnd < now || (lease != 0 && lease < previousEnd) {
		wake(g.lifeSocket.Load()) // the process sleeps without a lease, and while the end is far
	}
}

// wake makes a process read the page. It does not block. It fails only if the process has ended, or has a wake-up
// pending.
func wake(lifeSocket *os.File) {
	if conn, err := lifeSocket.SyscallConn(); err == nil {
		_ = conn.Control(func(fd uintptr) { _ = unix.Send(int(fd), []byte{0}, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) })
	}
}

// Working implements coherence.LeaseExpiryWatchdog.
func (g *Guard) Working() bool { return g.pid.Load() != 0 }

// StartProcess starts the process and returns when it works. After an error Run tries again.
func (g *Guard) StartProcess(ctx context.Context) error {
	p, err := g.launch(ctx)
	if err != nil {
		return fault.Wrap("start guard", err)
	}
	g.process = p
	g.pid.Store(p.pid)
	return nil
}

// Run starts another process whenever there is none, until ctx or the mount's connection ends. When it returns, the
// process has been told to end.
func (g *Guard) Run(ctx context.Context) {
	defer g.pageFile.Close()
	pause := pauseMin
	warned := false
	for {
		if p := g.process; p != nil {
			select {
			case <-ctx.Done():
			case <-p.exited:
			}

			g.pid.Store(0)
			p.lifeSocket.Close()
			g.process = nil
			if ctx.Err() != nil || mount.Device(g.mount.Device).HasEnded() {
				return
			}

			if time.Since(p.began) >= stableAfter {
				pause = pauseMin
			}
			g.log.Warn("the guard of the mount ended; starting another",
				"mount", g.mount.Point, "why", p.lastMessage, "in", pause)
			warned = true
		}

		if !clock.Sleep(ctx, pause) {
			return
		}
		pause = min(2*pause, pauseMax)

		switch err := g.StartProcess(ctx); {
		case err == nil:
			g.log.Info("the mount has a guard again", "mount", g.mount.Point, "pid", g.process.pid)
			warned = false
		case ctx.Err() == nil && !warned:
			g.log.Warn("cannot start a guard for the mount; trying again", "mount", g.mount.Point, "err", err)
			warned = true
		}
	}
}

// launch starts a process and waits until it reports that it works.
func (g *Guard) launch(ctx context.Context) (*guardProcess, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}

	daemonEnd, guardEnd := os.NewFile(uintptr(pair[0]), "life"), os.NewFile(uintptr(pair[1]), "life")
	defer guardEnd.Close()
	p := &guardProcess{lifeSocket: daemonEnd, began: time.Now(), exited: make(chan struct{})}
	g.lifeSocket.Store(daemonEnd)

	if err := g.spawn(ctx, guardEnd); err != nil {
		return nil, errors.Join(err, daemonEnd.Close())
	}
	guardEnd.Close() // with this end open, the end of the process would go unnoticed here

	p.pid, err = awaitReady(ctx, daemonEnd)
	if err != nil {
		return nil, errors.Join(err, daemonEnd.Close())
	}

	go func() { // ends with the process, or when its socket is closed
		defer close(p.exited)
		why, _ := io.ReadAll(io.LimitReader(daemonEnd, lastMessageMax))
		p.lastMessage = string(why)
		if p.lastMessage == "" {
			p.lastMessage = "killed, or crashed"
		}
	}()
	return p, nil
}

func (g *Guard) spawn(ctx context.Context, lifeSocket *os.File) error {
	dup, err := unix.FcntlInt(uintptr(g.mount.Device), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	device := os.NewFile(uintptr(dup), "device")
	defer device.Close()
	return newCommand(ctx, g.program, g.pageFile, lifeSocket, device).Run()
}

// awaitReady waits until a new process reports that it works, and returns its ID.
func awaitReady(ctx context.Context, lifeSocket *os.File) (pid uint32, err error) {
	if err := lifeSocket.SetReadDeadline(time.Now().Add(startTimeout)); err != nil {
		return 0, err
	}
	stop := context.AfterFunc(ctx, func() { _ = lifeSocket.SetReadDeadline(time.Unix(1, 0)) })
	var first [4]byte
	_, err = io.ReadFull(lifeSocket, first[:])
	if !stop() || err != nil {
		return 0, errors.Join(err, ctx.Err())
	}
	return binary.NativeEndian.Uint32(first[:]), lifeSocket.SetReadDeadline(time.Time{})
}

// newCommand returns a command that passes on the guard's descriptors. The guard needs only one thread.
func newCommand(ctx context.Context, program []string, files ...*os.File) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program[0], program[1:]...)
	cmd.Args[0] = processName
	cmd.Env = []string{"GOMAXPROCS=1"}
	cmd.Dir = "/"
	cmd.ExtraFiles = files
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}
