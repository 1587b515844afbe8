package fuse

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/procstat"
)

// A request may wait for minutes while this peer is cut off, and even a killed program waits for the reply. So the
// daemon must be able to end a request early. It cannot use the kernel's INTERRUPT, which is sent for every signal,
// even one that the program handles.
//
// Therefore the daemon checks in /proc whether the calling thread is dying. That means that a SIGKILL is pending, or
// that a signal has ended the process and it is closing its files. A process that exits normally does not count as
// dying. Many programs leave their last close to exit, and that close must still flush their bytes.

// dyingPollInterval is the time between two checks of the threads that wait.
const dyingPollInterval = 200 * time.Millisecond

// requestCtx is the context of one request. It ends when the thread that made the request is dying, or before a
// suspension (sleep_linux.go). It costs nothing until a caller waits for Done.
type requestCtx struct {
	requestStamp
	raw    *rawFS
	opcode uint32
	actor  meta.Actor // with this machine's number
	node   meta.Ino   // the inode or directory that the request names

	isMappedWrite  bool        // a WRITE of mapped pages; set before Done
	seenByEndWaits atomic.Bool // EndWaits has decided on it

	mu   sync.Mutex
	ctx  context.Context // nil until a caller waits for Done
	stop context.CancelFunc
}

var _ context.Context = (*requestCtx)(nil)

// waitingRequests are the requests in which a caller waits for Done.
type waitingRequests struct {
	mu      sync.Mutex
	waiting map[*requestCtx]struct{}
}

// newRequestCtx returns the context of a new request. The caller must end it, and must not read h.NodeId before.
func (r *rawFS) newRequestCtx(h *fuse.InHeader) *requestCtx {
	unaliasRoot(h)
	return &requestCtx{
		requestStamp: requestStamp{h.Pid, time.Now()},
		raw:          r,
		opcode:       h.Opcode,
		actor:        meta.ActorOf(h.Uid),
		node:         meta.Ino(h.NodeId),
	}
}

var _ vfs.ActorContext = (*requestCtx)(nil)

// Actor implements vfs.ActorContext. A squashed root is nobody already.
func (c *requestCtx) Actor() meta.Actor {
	uid, known := c.actor.UID()
	if !known {
		return 0
	}
	return meta.ActorOf(c.raw.ids.Users.Drive(uid))
}

// end marks the request as answered.
func (c *requestCtx) end() {
	c.raw.meter.RecordLatency(c.opcode, time.Since(c.began))
	c.release()
}

// release ends the context.
func (c *requestCtx) release() {
	c.mu.Lock()
	stop := c.stop
	c.mu.Unlock()
	if stop == nil {
		return
	}
	stop()
	c.raw.waitingRequests.mu.Lock()
	delete(c.raw.waitingRequests.waiting, c)
	c.raw.waitingRequests.mu.Unlock()
}

// Done implements context.Context.
func (c *requestCtx) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx == nil {
		c.ctx, c.stop = context.WithCancel(background)
		c.raw.waitingRequests.mu.Lock()
		if c.raw.waitingRequests.waiting == nil {
			c.raw.waitingRequests.waiting = map[*requestCtx]struct{}{}
		}
		c.raw.waitingRequests.waiting[c] = struct{}{}
		c.raw.waitingRequests.mu.Unlock()
	}
	return c.ctx.Done()
}

// innerContext returns the context behind c. Before the first Done that is one that never ends.
func (c *requestCtx) innerContext() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx == nil {
		return background
	}
	return c.ctx
}

// Err implements context.Context.
func (c *requestCtx) Err() error { return c.innerContext().Err() }

// Value implements context.Context.
func (c *requestCtx) Value(key any) any { return c.innerContext().Value(key) }

// Deadline implements context.Context.
func (c *requestCtx) Deadline() (time.Time, bool) { return time.Time{}, false }

// run ends the requests of dying threads until ctx ends.
func (r *waitingRequests) run(ctx context.Context) {
	// The requests of the previous check; /proc is read only for those that still wait.
	var previousRequests map[*requestCtx]bool
	for range clock.Ticks(ctx, dyingPollInterval) {
		current := map[*requestCtx]bool{}
		for _, c := range r.all() {
			current[c] = true
			if previousRequests[c] && isDying(c.thread) {
				c.stop()
			}
		}
		previousRequests = current
	}
}

func (r *waitingRequests) all() []*requestCtx {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.waiting))
}

// isDying reports whether the thread has a SIGKILL pending or was ended by a signal. It returns false for a thread that
// it cannot see.
func isDying(pid uint32) bool {
	if pid == 0 {
		return false
	}

	killed, exiting := parseDyingStatus(procstat.ReadStatus(int(pid)))
	if killed || !exiting {
		return killed
	}

	// Read stat only for an ending process. For a process in execve, that read blocks, and the execve may be waiting
	// for this daemon.
	stat, err := procstat.Read(int(pid))
	const signalBits = 0x7f
	return err == nil && stat.ExitCode&signalBits != 0
}

// parseDyingStatus reads a proc_pid_status(5). killed means that a SIGKILL is pending. exiting means that the thread
// has no memory left and is no kernel thread, so it is closing its files.
func parseDyingStatus(status procstat.Status) (killed, exiting bool) {
	parent := status.Field("PPid")
	isKernelThread := parent == "0" || parent == "2" || status.Field("Kthread") == "1"
	hasMemory := status.Field("VmSize") != ""
	return status.IsPending(unix.SIGKILL), !hasMemory && !isKernelThread && status != ""
}
