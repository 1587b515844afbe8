//go:build linux

package fuse

import (
	"math/rand/v2"
	"testing"
	"time"

	"dfs/net/testenv"
)

// simulatedWorkers simulates the workers and the timer of a loop.
type simulatedWorkers struct {
	*workerScheduler
	idle, busy int  // workers that read; workers that answer
	timerArmed bool // a check is due
	now        time.Time
}

func newSimulatedWorkers(processors int) *simulatedWorkers {
	return &simulatedWorkers{workerScheduler: newWorkerScheduler(processors), idle: 1}
}

func (w *simulatedWorkers) applyDecision(startWorker, armTimer bool) {
	if startWorker {
		w.idle++
	}
	w.timerArmed = w.timerArmed || armTimer
}

func (w *simulatedWorkers) receiveRequest(from requestOrigin) {
	w.idle--
	w.busy++
	w.applyDecision(w.noteReceived(from))
}

func (w *simulatedWorkers) reply(from requestOrigin, latency time.Duration) workerNextReadMode {
	w.busy--
	w.now = w.now.Add(latency)
	next := w.noteAnswered(from, w.now.Add(-latency), w.now)
	if next != stepEnd {
		w.idle++
	}
	return next
}

func (w *simulatedWorkers) tick() {
	if w.timerArmed {
		w.timerArmed = false
		w.applyDecision(w.checkStall())
	}
}

// serveRequest simulates one request with its reply. It reports whether the worker answered without another one
// reading.
func (w *simulatedWorkers) serveRequest(
	from requestOrigin, latency time.Duration,
) (serial bool, next workerNextReadMode) {
	w.receiveRequest(from)
	serial = w.idle == 0
	return serial, w.reply(from, latency)
}

// serveQuickRequests simulates n quick requests of thread 7, and returns the step after the last.
func (w *simulatedWorkers) serveQuickRequests(n int) (next workerNextReadMode) {
	for range n {
		_, next = w.serveRequest(requestOrigin{thread: 7}, 0)
	}
	return next
}

func TestSerialModeDependsOnOriginAndLatency(t *testing.T) {
	for name, c := range map[string]struct {
		from                        requestOrigin
		latency                     time.Duration
		wantSerial, wantSerialAfter bool // this request; the next one of thread 7, once spare workers have ended
	}{
		"the same thread": {requestOrigin{thread: 7}, quickAnswerMax, true, true},
		"the kernel":      {requestOrigin{}, 0, true, true},
		"a new thread":    {requestOrigin{thread: 8}, time.Second, false, true},
		"a bulk transfer": {requestOrigin{thread: 7, parallel: true}, 0, false, false},
		"a slow answer":   {requestOrigin{thread: 7}, quickAnswerMax + 1, true, false},
	} {
		w := newSimulatedWorkers(4)
		if next := w.serveQuickRequests(2 * serialStreakMin); next != stepPoll || w.idle != 1 {
			t.Fatalf("after quick requests: step %d, %d workers", next, w.idle)
		}

		serial, _ := w.serveRequest(c.from, c.latency)
		w.serveQuickRequests(2)
		if serialAfter, _ := w.serveRequest(requestOrigin{thread: 7}, 0); serial != c.wantSerial ||
			serialAfter != c.wantSerialAfter {
			t.Errorf("%s: alone %v, afterwards %v", name, serial, serialAfter)
		}
	}
}

func TestOnlyOverloadNeedsSeveralWorkers(t *testing.T) {
	const latency = 20 * time.Microsecond
	w := newSimulatedWorkers(8)
	for _, c := range []struct {
		threads    uint32
		pause      time.Duration
		wantSerial bool
	}{{8, latency, true}, {8, latency / 4, false}, {1, 0, true}, {2, 0, false}, {2, 10 * latency, true}} {
		for i := range uint32(3000) {
			w.now = w.now.Add(c.pause)
			if serial, _ := w.serveRequest(requestOrigin{thread: 1 + i%c.threads}, latency); i > 2000 &&
				serial != c.wantSerial {
				t.Fatalf("%+v: request %d was answered alone: %v", c, i, serial)
			}
		}
	}
}

func TestChangesOfOneDirectoryNeedOneWorker(t *testing.T) {
	for _, dirs := range []uint32{1, 2} {
		w := newSimulatedWorkers(8)
		for i := range uint32(3000) {
			serial, _ := w.serveRequest(requestOrigin{thread: 1 + i%8, lockedDir: uint64(1 + i%dirs)},
				20*time.Microsecond)
			if i > 2000 && serial != (dirs == 1) {
				t.Fatalf("%d directories: request %d was answered alone: %v", dirs, i, serial)
			}
		}
	}
}

func TestOneSlowAnswerKeepsSerialMode(t *testing.T) {
	w := newSimulatedWorkers(2)
	w.serveQuickRequests(trustedStreak)
	for i, want := range []bool{true, true, false} {
		if serial, _ := w.serveRequest(requestOrigin{thread: 7}, quickAnswerMax+1); serial != want {
			t.Errorf("after %d slow answers: alone %v", i, serial)
		}
	}
}

func TestPollsThatFailEveryThirdTimeStayRare(t *testing.T) {
	w := newSimulatedWorkers(2)
	polls := 0
	for range 1000 {
		if w.serveQuickRequests(1) == stepPoll {
			polls++
			w.notePoll(polls > 4 && polls%3 != 0)
		}
	}
	if polls > 100 {
		t.Errorf("%d polls", polls)
	}
}

// Many quick threads may begin to wait at the same moment. Only the first of them may stall the mount.
func TestSimultaneousWaitsStallTheMountOnlyOnce(t *testing.T) {
	const threads = 60
	w := newSimulatedWorkers(2)
	for i := range uint32(2 * serialStreakMin * threads) {
		w.serveRequest(requestOrigin{thread: 1 + i%threads}, 0)
	}

	stalls := 0
	for i := range uint32(threads) {
		w.receiveRequest(requestOrigin{thread: 1 + i})
		if w.idle == 0 {
			stalls++
			w.tick()
			w.tick()
		}
	}

	if stalls != 1 {
		t.Errorf("%d stalls", stalls)
	}
}

func TestUnsuccessfulPollsBackOff(t *testing.T) {
	countPolls := func(w *simulatedWorkers, found bool) (n int) {
		for range 1000 {
			if w.serveQuickRequests(1) == stepPoll {
				w.notePoll(found)
				n++
			}
		}
		return n
	}

	w := newSimulatedWorkers(2)
	if n := countPolls(w, false); n > 25 {
		t.Errorf("%d polls in vain", n)
	}
	if n := countPolls(w, true); n < 1000-pauseMax {
		t.Errorf("%d polls after they began to succeed", n)
	}
	if n := countPolls(newSimulatedWorkers(1), true); n > 0 {
		t.Errorf("%d polls on one processor", n)
	}
}

// After any sequence of events, a worker reads after at most two checks. An idle mount needs no timer.
func TestSchedulerRestoresAReaderWithinTwoChecks(t *testing.T) {
	for seed := range testenv.Seeds(t, 500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w := newSimulatedWorkers(1 + rng.IntN(20))
		outlierPeriod := 2 + rng.IntN(60)

		for range rng.IntN(300) {
			switch outlier := rng.IntN(outlierPeriod) == 0; {
			case rng.IntN(10) == 0:
				w.tick()
			case w.idle > 0 && (w.busy == 0 || rng.IntN(3) == 0):
				w.receiveRequest(requestOrigin{thread: 6 + rng.Uint32N(2), parallel: outlier})
			case outlier:
				w.reply(requestOrigin{thread: 7}, time.Second)
			default:
				w.reply(requestOrigin{thread: 6 + rng.Uint32N(2)}, 0)
			}
			if w.idle > w.readersMax || w.idle+w.busy == 0 {
				t.Fatalf("seed %d: %d workers read and %d answer", seed, w.idle, w.busy)
			}
		}

		w.tick()
		w.tick()
		if w.idle == 0 || w.timerArmed {
			t.Fatalf("seed %d: after two checks %d workers read; timer: %v", seed, w.idle, w.timerArmed)
		}

		for w.busy > 0 {
			w.reply(requestOrigin{}, 0)
		}
		for ; w.idle > 0; w.idle-- {
			if last := w.noteFailed(); last != (w.idle == 1) {
				t.Fatalf("seed %d: with %d workers, failed reports %v", seed, w.idle, last)
			}
		}
	}
}
