package fuse

import (
	"sync"
	"time"
)

// Waking a thread costs more than answering most requests. If several threads wait in read(2), the kernel wakes them in
// turn, so each request meets a cold thread on a sleeping processor. Therefore a mount has two modes:
//
//   - Normally it is parallel. Before a worker answers a request, it makes sure that another worker reads the next one.
//   - If one thread of a program sends many quick requests in a row, the mount becomes serial. One worker then answers
//     all requests. After a reply it polls for the next request for a moment, instead of going to sleep.
//
// A request of another thread, a slow request or a bulk transfer makes the mount parallel again. In serial mode nobody
// reads while the worker answers. So a timer starts another worker if an answer takes longer than expected.

const (
	serialAfter = 8                      // number of quick requests in a row that make a mount serial
	quickAnswer = 500 * time.Microsecond // a request that takes longer is slow
	stallCheck  = time.Millisecond       // in serial mode, a request waits at most twice as long for a reader
	pollFor     = 100 * time.Microsecond // a program needs about half of this to wake up and ask again
	pauseMax    = 64                     // maximum replies without a poll, after polls that found nothing
)

// step is what a worker does after a reply.
type step int

const (
	stepRead step = iota // wait in read(2)
	stepPoll             // poll for up to pollFor, then wait in read(2)
	stepEnd              // end, because enough other workers read
)

// origin tells who sent a request, and whether it may be answered in serial mode.
type origin struct {
	thread uint32 // 0 if the kernel itself has sent it
	bulk   bool   // a transfer that is large, or of which a program may send several at once
}

// readers decides how many workers read a mount's requests. It does no I/O, and is safe for concurrent use.
type readers struct {
	most    int  // maximum workers that wait for requests in parallel mode
	mayPoll bool // false on one processor, where polling would keep the program from running

	mu      sync.Mutex
	workers int
	reading int    // workers that wait for a request, or are about to
	thread  uint32 // sender of the last request
	streak  int    // number of its quick requests in a row

	checking bool   // the timer will call check
	requests uint64 // number of requests so far
	checked  uint64 // value of requests at the last check

	pause, nextPause int // replies until the next poll; the pause after the next poll that finds nothing
}

// newReaders returns the state of a mount whose first worker is about to read.
func newReaders(processors int) *readers {
	return &readers{most: min(max(processors, 2), 16), mayPoll: processors > 1, workers: 1, reading: 1}
}

func (r *readers) serial() bool { return r.streak >= serialAfter }

// received notes that a worker has read a request. If another is true, the caller must start another worker. If check
// is true, it must call check after stallCheck.
func (r *readers) received(from origin) (another, check bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reading--
	r.requests++
	switch {
	case from.bulk:
		r.streak = 0
	case from.thread != 0 && from.thread != r.thread:
		r.thread, r.streak = from.thread, 0
	default:
		r.streak = min(r.streak+1, serialAfter)
	}
	switch {
	case r.reading > 0:
		return false, false
	case !r.serial():
		r.addWorker()
		return true, false
	}
	check = !r.checking
	r.checking = true
	return false, check
}

func (r *readers) addWorker() {
	r.workers++
	r.reading++
}

// check detects a serial worker that is stuck in an answer. Its results are those of received.
func (r *readers) check() (another, check bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checked != r.requests {
		r.checked = r.requests
		return false, true
	}
	r.checking = false
	if r.reading > 0 || r.workers == 0 {
		return false, false
	}
	r.streak = 0
	r.addWorker()
	return true, false
}

// answered notes that a worker has replied, and how long the answer took.
func (r *readers) answered(took time.Duration) step {
	r.mu.Lock()
	defer r.mu.Unlock()
	if took > quickAnswer {
		r.streak = 0
	}
	if r.reading >= r.most || r.reading > 0 && r.serial() {
		r.workers-- // not the last one, because another worker reads
		return stepEnd
	}
	r.reading++
	switch {
	case !r.serial() || !r.mayPoll:
		return stepRead
	case r.pause > 0:
		r.pause--
		return stepRead
	}
	return stepPoll
}

// polled notes the result of a poll. A poll that finds nothing doubles the pause between polls, and a success halves
// it. So slow programs and busy machines cause hardly any polls.
func (r *readers) polled(found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if found {
		r.nextPause /= 2
	} else {
		r.pause, r.nextPause = r.nextPause, min(2*r.nextPause+1, pauseMax)
	}
}

// failed notes that a worker could not read, and ends. It reports whether that was the last worker.
func (r *readers) failed() (last bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reading--
	r.workers--
	return r.workers == 0
}
