package fuse

import (
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
	"dfs/fs/mount"
	"dfs/fs/mount/load"
)

// requestLoop reads the requests of a mount and writes the replies. go-fuse decodes and encodes them.
type requestLoop struct {
	device         int
	protocol       *fuse.ProtocolServer
	workers        *workerScheduler
	log            *slog.Logger
	onEnded        func()        // called, perhaps several times, when the connection has ended
	done           chan struct{} // closed when the last worker has ended
	loggedRefusals sync.Map      // the opcodes of the requests whose refused reply was logged
	isCutOff       atomic.Bool   // by cutOff
	pauseGate      atomic.Pointer[workerPauseGate]
	ledger         *ledger.Ledger
	load           *load.Meter

	intercept func(*requestBuffer) (reply []byte) // answers in place of protocol, or returns nil

	mu           sync.Mutex
	deviceClosed bool // the device
}

// newRequestLoop takes over the descriptor of a device.
func newRequestLoop(device int, protocol *fuse.ProtocolServer, log *slog.Logger, ended func()) *requestLoop {
	return &requestLoop{
		device:   device,
		protocol: protocol,
		workers:  newWorkerScheduler(runtime.GOMAXPROCS(0)),
		log:      log,
		onEnded:  ended,
		done:     make(chan struct{}),
	}
}

// run answers requests until the connection has ended and the last request has been answered.
func (l *requestLoop) run() {
	l.runWorker()
	<-l.done
	l.mu.Lock()
	defer l.mu.Unlock()
	unix.Close(l.device)
	l.deviceClosed = true
}

// withDevice calls fn with the device, for callers other than the workers.
func (l *requestLoop) withDevice(fn func(device int) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deviceClosed {
		return mount.ErrEnded
	}
	return fn(l.device)
}

// cutOff makes all further requests fail, and ends the waits for locks. It is for a connection that cannot be aborted.
func (l *requestLoop) cutOff() {
	l.isCutOff.Store(true)
	l.onEnded()
}

// runWorker is one worker. It reads and answers requests until the connection ends, or enough other workers read.
func (l *requestLoop) runWorker() {
	growStack()
	req := newRequestBuffer()
	defer req.release()

	for next := stepRead; next != stepEnd; {
		// A request that is there at once says nothing about the use of polls. Its program may have run on this
		// processor, where a poll would have kept it waiting.
		if next == stepPoll && !l.hasPending() {
			l.workers.notePoll(l.poll())
		}

		l.waitWhileHalted()
		if err := req.read(l.device, l.ledger); err == unix.EAGAIN { // halted
			continue
		} else if err != nil {
			l.failWorker(err)
			return
		}

		if l.isCutOff.Load() {
			recordUnfinished(l.ledger, req.request)
			_ = req.refuse(l.device) // it fails if the connection has ended, and then so does the next read
			continue
		}

		from := req.origin()
		opcode := requestAs[fuse.InHeader](req).Opcode

		// Another worker must start before the answer, which may wait for a long time.
		l.startAsNeeded(l.workers.noteReceived(from))
		began := time.Now()
		if err := l.answer(req); err != nil {
			l.logRefusedReply(opcode, err)
		}
		next = l.workers.noteAnswered(from, began, time.Now())
	}
}

func (l *requestLoop) answer(req *requestBuffer) error {
	if l.intercept != nil {
		if reply := l.intercept(req); reply != nil {
			req.dropRequest()
			return writeReply(l.device, reply)
		}
	}

	req.appendRecord = noteAppend(l.ledger, req)
	err := req.answer(l.device, l.protocol, l.load)
	l.ledger.Remove(req.appendRecord) // not deferred, because a panic must leave the record
	return err
}

// growStack gives a new worker the stack that requests need. The runtime would otherwise copy it several times in the
// middle of the first request, which costs more than the request.
//
//go:noinline
func growStack() {
	var frame [20 << 10]byte
	runtime.KeepAlive(&frame)
}

// logRefusedReply logs a reply that the kernel has refused, once for each kind of request. Such a reply is a bug.
func (l *requestLoop) logRefusedReply(opcode uint32, err error) {
	// ENOENT means that the kernel no longer has the request, for example because its program was killed.
	if err == unix.ENOENT || mount.Device(l.device).HasEnded() {
		return
	}
	if _, logged := l.loggedRefusals.LoadOrStore(opcode, nil); !logged {
		l.log.Error("the kernel refused a reply, so a program gets an error; please report this",
			"opcode", opcode, "err", err)
	}
}

// startAsNeeded starts another worker, the timer of the next check, or neither.
func (l *requestLoop) startAsNeeded(startWorker, startTimer bool) {
	if startWorker {
		go l.runWorker()
	}
	if startTimer {
		time.AfterFunc(stallCheckInterval, func() { l.startAsNeeded(l.workers.checkStall()) })
	}
}

// poll reports whether a request arrives within pollDuration. It does not sleep.
func (l *requestLoop) poll() bool {
	for began := time.Now(); time.Since(began) < pollDuration; {
		if l.hasPending() {
			return true
		}
	}
	return false
}

// hasPending reports whether a request waits.
func (l *requestLoop) hasPending() bool {
	device := [1]unix.PollFd{{Fd: int32(l.device), Events: unix.POLLIN}}
	n, _ := unix.Ppoll(device[:], &unix.Timespec{}, nil)
	return n > 0
}

// failWorker ends a worker that cannot read.
func (l *requestLoop) failWorker(err error) {
	if err == unix.ENODEV || err == unix.ECONNABORTED { // ECONNABORTED: the connection ended during the read
		l.onEnded()
	} else {
		l.log.Error("cannot read a request of the kernel", "err", err)
	}
	if l.workers.noteFailed() {
		close(l.done)
	}
}
