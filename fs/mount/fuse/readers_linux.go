package fuse

import (
	"cmp"
	"sync"
	"time"
)

// Waking a thread costs more than answering most requests. If several workers wait in read(2), the kernel wakes them in
// turn, so each request meets a cold thread on a sleeping processor. Therefore a mount has two modes:
//
//   - In parallel mode, a worker makes sure that another worker reads before it answers a request.
//   - In serial mode, one worker answers all requests. After a reply it polls for the next request for a moment,
//     instead of going to sleep.
//
// Each request sets the mode. It selects serial mode if the last requests of the same program thread were answered
// quickly. But large or direct transfers select parallel mode, and so do several threads that together overload one
// worker.
//
// In serial mode nobody reads while the worker answers. So a timer starts another worker if an answer stalls.

const (
	serialStreakMin    = 8                      // a thread needs this many quick answers in a row for serial mode
	trustedStreak      = 32                     // after this many, one slow answer does not end serial mode
	quickAnswerMax     = 500 * time.Microsecond // an answer that takes longer is slow
	stallCheckInterval = time.Millisecond       // period of the timer; it finds a stalled answer at its second check
	pollDuration       = 100 * time.Microsecond // a program needs about half of this to wake up and ask again
	pauseMax           = 64                     // maximum replies without a poll, after polls that found nothing

	// A worker is overloaded if answering takes more than overloadRatio of loadPeriod. Requests then wait longer for
	// that worker than it takes to wake another one.
	loadPeriod    = 10 * time.Millisecond
	overloadRatio = 2.0 / 3
)

// workerNextReadMode is what a worker does after a reply.
type workerNextReadMode int

const (
	stepRead workerNextReadMode = iota // wait in read(2)
	stepPoll                           // poll for up to pollDuration, then wait in read(2)
	stepEnd                            // end, because enough other workers read
)

// requestOrigin tells who sent a request, and whether it may be answered in serial mode.
type requestOrigin struct {
	thread    uint32 // 0 if the kernel has sent the request by itself, or if the thread is unknown
	lockedDir uint64 // the directory that the kernel has locked exclusively for the request; 0: none
	parallel  bool   // further requests of the same sender may be waiting, so another worker must read
}

// workerScheduler decides how many workers read a mount's requests. The number of workers that are answering has no
// limit here: there is one for each request in progress. The scheduler does no I/O, and is safe for concurrent use.
type workerScheduler struct {
	readersMax int  // maximum workers that wait for requests in parallel mode
	mayPoll    bool // false on one processor, where polling would keep the program from running

	mu          sync.Mutex
	workerCount int
	readerCount int // workers that wait for a request, or are about to
	isSerial    bool

	lastThread uint32               // sender of the last request
	streaks    [64]fastReplyCounter // by thread number; threads that collide replace each other

	periodStart   time.Time     // start of the current loadPeriod
	busyTime      time.Duration // time of all answers since then
	lastLockedDir uint64        // requestOrigin.lockedDir of the last request that had one
	overloaded    bool          // in the last period

	stallTimerArmed     bool   // the timer will call checkStall
	receivedCount       uint64 // number of requests so far
	requestsAtLastCheck uint64 // value of receivedCount at the last check

	pollsToSkip, nextPollsToSkip int // replies until the next poll; the pause after the next poll that finds nothing
}

// fastReplyCounter counts the quick answers that a thread has got in a row.
type fastReplyCounter struct{ thread, quickReplies uint32 }

// newWorkerScheduler returns the state of a mount whose first worker is about to read.
func newWorkerScheduler(processors int) *workerScheduler {
	return &workerScheduler{
		readersMax:  min(max(processors, 2), 16),
		mayPoll:     processors > 1,
		workerCount: 1,
		readerCount: 1,
	}
}

func (w *workerScheduler) streakOf(thread uint32) *fastReplyCounter {
	s := &w.streaks[thread%uint32(len(w.streaks))]
	if s.thread != thread {
		*s = fastReplyCounter{thread: thread}
	}
	return s
}

// noteReceived notes that a worker has read a request. If startWorker is true, the caller must start another worker. If
// startTimer is true, it must call checkStall after stallCheckInterval.
func (w *workerScheduler) noteReceived(from requestOrigin) (startWorker, startTimer bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.readerCount--
	w.receivedCount++
	switch {
	case from.parallel:
		w.isSerial = false
	case from.thread != 0: // requests of the kernel itself keep the mode
		w.isSerial = w.streakOf(from.thread).quickReplies >= serialStreakMin &&
			(from.thread == w.lastThread || !w.overloaded)
		w.lastThread = from.thread
	}

	switch {
	case w.readerCount > 0:
		return false, false
	case !w.isSerial:
		w.addWorker()
		return true, false
	}

	startTimer = !w.stallTimerArmed
	w.stallTimerArmed = true
	return false, startTimer
}

func (w *workerScheduler) addWorker() {
	w.workerCount++
	w.readerCount++
}

// ensureReader reports whether the caller must start a worker, because it is about to wait for a request that no worker
// would read.
func (w *workerScheduler) ensureReader() (startWorker bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	startWorker = w.readerCount == 0 && w.workerCount > 0
	if startWorker {
		w.addWorker()
	}
	return startWorker
}

// count returns the number of workers.
func (w *workerScheduler) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.workerCount
}

// checkStall detects a serial worker that is stuck in an answer. Its results are those of noteReceived.
func (w *workerScheduler) checkStall() (startWorker, check bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	// A new request has been read since the last check, so the worker is not stuck.
	if w.requestsAtLastCheck != w.receivedCount {
		w.requestsAtLastCheck = w.receivedCount
		return false, true
	}

	w.stallTimerArmed = false
	if w.readerCount > 0 || w.workerCount == 0 {
		return false, false
	}
	// Other threads may be about to wait for the same lock or leader. Their requests must not stall one after the
	// other.
	w.isSerial = false
	clear(w.streaks[:])
	w.addWorker()
	return true, false
}

// noteAnswered notes that a worker has replied, and returns its next step.
func (w *workerScheduler) noteAnswered(from requestOrigin, began, now time.Time) workerNextReadMode {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.recordAnswerTime(from, now.Sub(began), now)
	if w.readerCount >= w.readersMax || (w.readerCount > 0 && w.isSerial) {
		w.workerCount-- // not the last one, because another worker reads
		return stepEnd
	}

	w.readerCount++
	switch {
	case !w.isSerial || !w.mayPoll:
		return stepRead
	case w.pollsToSkip > 0:
		w.pollsToSkip--
		return stepRead
	}
	return stepPoll
}

// recordAnswerTime adds an answer to the streak of its thread and to the load.
func (w *workerScheduler) recordAnswerTime(from requestOrigin, took time.Duration, now time.Time) {
	if from.thread != 0 {
		s := w.streakOf(from.thread)
		switch {
		case !from.parallel && took <= quickAnswerMax:
			s.quickReplies = min(s.quickReplies+1, trustedStreak)
		case !from.parallel && s.quickReplies == trustedStreak: // the worker has probably just lost its processor
			s.quickReplies = serialStreakMin
		default:
			s.quickReplies = 0
		}
	}

	// The kernel sends the changes of one directory one at a time, so further workers would not help with them.
	if from.lockedDir == 0 || from.lockedDir != w.lastLockedDir {
		w.busyTime += took
	}
	w.lastLockedDir = cmp.Or(from.lockedDir, w.lastLockedDir)
	if elapsed := now.Sub(w.periodStart); elapsed >= loadPeriod {
		w.overloaded = w.busyTime.Seconds() > overloadRatio*elapsed.Seconds()
		w.periodStart = now
		w.busyTime = 0
	}
}

// notePoll notes the result of a poll. A poll that finds nothing doubles the pause between polls. A success gains much
// less than that poll has cost, and shortens the pause by an eighth. So slow programs and busy machines cause
// hardly any polls.
func (w *workerScheduler) notePoll(found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if found {
		w.nextPollsToSkip = w.nextPollsToSkip * 7 / 8
	} else {
		w.pollsToSkip = w.nextPollsToSkip
		w.nextPollsToSkip = min(2*w.nextPollsToSkip+1, pauseMax)
	}
}

// noteFailed notes that a worker could not read, and ends. It reports whether that was the last worker.
func (w *workerScheduler) noteFailed() (last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readerCount--
	w.workerCount--
	return w.workerCount == 0
}
