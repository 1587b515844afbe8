package echo

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
	"dfs/net/clock"
	"dfs/net/procstat"
)

// exitPollInterval is the time between two checks of an inherited thread.
const exitPollInterval = 50 * time.Millisecond

// HelperThreads has the threads whose requests are repeated calls, also those that earlier daemons have started. It is
// safe for concurrent use.
type HelperThreads struct {
	Disconnected func() bool // reports whether the mount's connection has ended

	ledger           *ledger.Ledger
	inheritedThreads []echoThreadID

	mu      sync.Mutex // for changes
	threads atomic.Pointer[[]echoThreadID]
}

type echoThreadID struct {
	id         uint32
	startTicks uint64 // tells it from a later thread with the same id
	record     *ledger.Record
}

// AttachLedger takes the threads from a ledger, and records further ones there. Call it before the first request is
// read.
func (h *HelperThreads) AttachLedger(l *ledger.Ledger) {
	h.ledger = l
	for record, e := range l.All(ledger.Echo) {
		h.inheritedThreads = append(h.inheritedThreads, echoThreadID{e.PID, e.Count, record})
	}
	h.threads.Store(&h.inheritedThreads)
	l.RequireEchoes(len(h.inheritedThreads) > 0)
}

// Run forgets the inherited threads when they end, and then returns.
func (h *HelperThreads) Run(ctx context.Context) {
	for _, t := range h.inheritedThreads {
		for !t.hasEnded() {
			if !clock.Sleep(ctx, exitPollInterval) {
				return
			}
		}
		h.remove(t)
	}
}

// Has reports whether a thread's requests are repeated calls.
func (h *HelperThreads) Has(id uint32) bool {
	return slices.ContainsFunc(h.list(), func(t echoThreadID) bool { return t.id == id })
}

func (h *HelperThreads) list() []echoThreadID {
	if all := h.threads.Load(); all != nil {
		return *all
	}
	return nil
}

func (h *HelperThreads) add(id uint32) (echoThreadID, error) {
	stat, err := procstat.Read(int(id))
	if err != nil {
		return echoThreadID{}, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.ledger.RequireEchoes(true)
	t := echoThreadID{id, stat.StartTicks,
		h.ledger.Add(ledger.RecordContent{Kind: ledger.Echo, PID: id, Count: stat.StartTicks})}
	threads := append(slices.Clone(h.list()), t)
	h.threads.Store(&threads)
	return t, nil
}

// remove forgets a thread that has ended. No request of it is left then, because a thread waits for its answers. But
// the end of the connection ends that wait, while the daemon may have just read the request.
func (h *HelperThreads) remove(t echoThreadID) {
	if h.Disconnected() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	threads := slices.DeleteFunc(slices.Clone(h.list()), func(other echoThreadID) bool { return other == t })
	h.threads.Store(&threads)
	h.ledger.Remove(t.record)
	h.ledger.RequireEchoes(len(threads) > 0)
}

// hasEnded reports whether the thread has certainly ended.
func (t echoThreadID) hasEnded() bool {
	stat, err := procstat.Read(int(t.id))
	endedOrReused := err == nil && (stat.State == procstat.Zombie || stat.StartTicks != t.startTicks)
	return endedOrReused || unix.Kill(int(t.id), 0) == unix.ESRCH
}
