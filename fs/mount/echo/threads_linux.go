package echo

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/mount/ledger"
	"dfs/net/clock"
	"dfs/net/fault"
)

// endPoll is the time between two checks of an inherited thread.
const endPoll = 50 * time.Millisecond

// Threads has the threads whose requests are repeated calls, also those that earlier daemons have started. It is safe
// for concurrent use.
type Threads struct {
	Disconnected func() bool // reports whether the mount's connection has ended

	ledger    *ledger.Ledger
	inherited []thread

	mu  sync.Mutex // for changes
	all atomic.Pointer[[]thread]
}

type thread struct {
	id     uint32
	start  uint64 // tells it from a later thread with the same id
	record *ledger.Record
}

// Use takes the threads from a ledger, and records further ones there. Call it before the first request is read.
func (ts *Threads) Use(l *ledger.Ledger) {
	ts.ledger = l
	for record, e := range l.All(ledger.Echo) {
		ts.inherited = append(ts.inherited, thread{e.PID, e.Count, record})
	}
	ts.all.Store(&ts.inherited)
	l.RequireEchoes(len(ts.inherited) > 0)
}

// Run forgets the inherited threads when they end, and then returns.
func (ts *Threads) Run(ctx context.Context) {
	for _, t := range ts.inherited {
		for !t.ended() {
			if !clock.Sleep(ctx, endPoll) {
				return
			}
		}
		ts.remove(t)
	}
}

// Has reports whether a thread's requests are repeated calls.
func (ts *Threads) Has(id uint32) bool {
	return slices.ContainsFunc(ts.list(), func(t thread) bool { return t.id == id })
}

func (ts *Threads) list() []thread {
	if all := ts.all.Load(); all != nil {
		return *all
	}
	return nil
}

func (ts *Threads) add(id uint32) (thread, error) {
	start, _, err := statOf(id)
	if err != nil {
		return thread{}, err
	}

	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.ledger.RequireEchoes(true)
	t := thread{id, start, ts.ledger.Add(ledger.Entry{Kind: ledger.Echo, PID: id, Count: start})}
	all := append(slices.Clone(ts.list()), t)
	ts.all.Store(&all)
	return t, nil
}

// remove forgets a thread that has ended. No request of it is left then, because a thread waits for its answers. But
// the end of the connection ends that wait, while the daemon may have just read the request.
func (ts *Threads) remove(t thread) {
	if ts.Disconnected() {
		return
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	all := slices.DeleteFunc(slices.Clone(ts.list()), func(other thread) bool { return other == t })
	ts.all.Store(&all)
	ts.ledger.Remove(t.record)
	ts.ledger.RequireEchoes(len(all) > 0)
}

// ended reports whether the thread has certainly ended.
func (t thread) ended() bool {
	start, zombie, err := statOf(t.id)
	return (err == nil && (zombie || start != t.start)) || unix.Kill(int(t.id), 0) == unix.ESRCH
}

// statOf reads the proc_pid_stat(5) of a thread.
func statOf(id uint32) (start uint64, zombie bool, err error) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(int(id)) + "/stat")
	if err != nil {
		return 0, false, err
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // from the third one on
	if len(fields) < 20 {
		return 0, false, fault.New("thread", fault.Other, "%d has the status %q", id, stat)
	}
	start, err = strconv.ParseUint(fields[19], 10, 64)
	return start, fields[0] == "Z", err
}
