package fuse

import (
	"context"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/mount"
	"dfs/net/clock"
	"dfs/net/fault"
)

// A hand-over is a crash at a quiet moment: no request is open, no notify is in the kernel, and no byte is unflushed.
// A request may wait for a notify, and a notify for a request that nobody has read. So if the mount does not become
// quiet soon, it reads on and tries again. It must not wait long with a blocked notify, such as one that needs a dirty
// mapped page: the change would stay unacknowledged, stall the other mounts, and cost this one its lease.

const (
	quietFirstTimeout = 200 * time.Millisecond // the wait for quiet in the first try; it doubles
	quietTimeoutMax   = time.Minute
	blockedNotifyTime = 100 * time.Millisecond // a notify that takes this long ends the try
	quietPause        = 50 * time.Millisecond  // between two tries
	quietPollInterval = 2 * time.Millisecond
)

// HandOver stops reading requests and sending notifies, for good. Run then ends without an unmount. While no request
// runs, it calls flushAll, which must flush. After an error the mount is served as before.
func (s *Server) HandOver(ctx context.Context, flushAll func(context.Context) error) error {
	resumePostponing := s.raw.fs.Locks().StopPostponingPages(ctx)
	defer resumePostponing()

	for timeout := quietFirstTimeout; ; timeout = min(2*timeout, quietTimeoutMax) {
		gate, err := s.loop.halt()
		if err != nil {
			return fault.WrapKind("stop reading requests", fault.Other, err)
		}

		var flushing sync.WaitGroup
		if err = s.quiesce(ctx, gate, timeout, &flushing, flushAll); err == nil {
			s.handedOver.Store(true)
			// Only waits for locks are open. Before Linux 6.9 they fail when this process ends.
			_ = s.loop.withDevice(func(device int) error { return mount.Device(device).Resend() })
			return nil
		}

		s.loop.resume(gate)
		flushing.Wait()
		if fault.KindOf(err) != fault.Busy || !clock.Sleep(ctx, quietPause) {
			return err
		}
	}
}

// quiesce makes one try to reach a quiet moment. If it fails, flushAll may still be running in flushing. That call is
// not cancelled, because the bytes of a failed flush would be late.
func (s *Server) quiesce(
	ctx context.Context, gate *workerPauseGate, timeout time.Duration, flushing *sync.WaitGroup,
	flushAll func(context.Context) error,
) error {
	waitUntil := func(done func() bool) bool {
		for end := time.Now().Add(timeout); !done(); {
			isStuck := time.Now().After(end) || s.notifier.isBusyFor(blockedNotifyTime)
			if isStuck || !clock.Sleep(ctx, quietPollInterval) {
				return false
			}
		}
		return true
	}

	if !waitUntil(func() bool {
		s.failReplays()
		workers := s.loop.workers.count()

		// Each worker must be parked or wait for a lock. The second count detects a worker that started or ended
		// meanwhile.
		return int(gate.parkedWorkers.Load())+s.raw.fs.Locks().Waiters() == workers && s.loop.workers.count() == workers
	}) {
		return fault.New("mount", fault.Busy, "calls of programs are still waiting for the drive")
	}

	flushed := make(chan error, 1)
	flushing.Go(func() { flushed <- flushAll(ctx) })
	if err := s.awaitFlush(flushed); err != nil {
		return err
	}

	s.dropAttributes() // the kernel now answers nothing by itself, so it needs no notifies
	if err := s.endLongNames(); err != nil {
		return err
	}
	if !waitUntil(func() bool { return s.notifier.stop(s.raw.fs.NotifiesEnded) }) {
		return errStillDropping
	}
	return nil
}

var errStillDropping = fault.New("mount", fault.Busy, "the kernel is still dropping its caches")

// awaitFlush returns the result of a flush, or fails if a notify is blocked, because the flush may be waiting for it.
func (s *Server) awaitFlush(flushed <-chan error) error {
	for !s.notifier.isBusyFor(blockedNotifyTime) {
		select {
		case err := <-flushed:
			return err
		case <-time.After(quietPollInterval):
		}
	}
	return errStillDropping
}

// workerPauseGate keeps the workers of a loop from reading.
type workerPauseGate struct {
	parkedWorkers atomic.Int32 // workers that wait for resumed
	resumed       chan struct{}
}

// halt makes all workers stop before their next request.
func (l *requestLoop) halt() (*workerPauseGate, error) {
	h := &workerPauseGate{resumed: make(chan struct{})}
	l.pauseGate.Store(h)
	err := l.withDevice(func(device int) error { return unix.SetNonblock(device, true) })
	if err == nil {
		err = interruptThreads()
	}
	if err != nil {
		l.resume(h)
	}
	return h, err
}

// resume undoes halt.
func (l *requestLoop) resume(h *workerPauseGate) {
	_ = l.withDevice(func(device int) error { return unix.SetNonblock(device, false) }) // fails if the loop has ended
	l.pauseGate.Store(nil)
	close(h.resumed)
}

// waitWhileHalted waits while the loop is halted.
func (l *requestLoop) waitWhileHalted() {
	for h := l.pauseGate.Load(); h != nil; h = l.pauseGate.Load() {
		h.parkedWorkers.Add(1)
		<-h.resumed
	}
}

// interruptThreads makes the threads that wait in read(2) begin that call again, so that they notice O_NONBLOCK. The
// runtime sends itself the same signal all the time.
func interruptThreads() error {
	threads, err := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.Tgkill(os.Getpid(), id, unix.SIGURG) // the thread may have ended
		}
	}
	return err
}
