// Package load measures which users and programs keep a mount busy.
//
// A Meter counts only while somebody asks for its results. At other times a request costs one atomic load, and the
// daemon keeps no record of who has done what.
package load

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/vfs/program"
	"dfs/net/clock"
)

const (
	windowMin = time.Second      // the first Sample waits for this long
	period    = 2 * time.Second  // a Sample covers the current period and the previous one
	linger    = 10 * time.Second // counting goes on for this long after a Sample

	// These limits apply to one period. They bound the memory, and the time that is spent in /proc.
	lookupsMax  = 2048 // further threads count for their user, without a program
	programsMax = 512  // likewise, for further programs
	rowsMax     = 1024 // further users count for NoUser
)

// NoUser stands for the user of a request that the kernel sends on its own, such as a write of mapped pages.
const NoUser = math.MaxUint32

// Caller is a program of a user.
type Caller struct {
	UID uint32 // of this machine, or NoUser
	program.Label
}

// Counts are sums of requests.
type Counts struct {
	Operations    uint64
	Read, Written uint64 // bytes
}

// Plus returns the sum of c and other.
func (c Counts) Plus(other Counts) Counts {
	return Counts{c.Operations + other.Operations, c.Read + other.Read, c.Written + other.Written}
}

// Request is one request of the kernel.
type Request struct {
	UID, Thread   uint32 // the thread is 0 if it is unknown
	Read, Written uint32 // bytes
}

// Sample has the counts of the last seconds.
type Sample struct {
	Duration time.Duration
	Counts   map[Caller]Counts
}

// Meter counts requests by caller. It is safe for concurrent use.
type Meter struct {
	labelOf func(thread uint32) program.Label
	created time.Time   // the durations below count from here
	isOn    atomic.Bool // changes under mu

	mu                sync.Mutex
	onSince, onUntil  time.Duration
	periodStart       time.Duration
	current, previous map[Caller]*Counts
	threads           map[threadKey]*threadState // of the current period only, because thread IDs are reused
	lookups           int                        // calls of labelOf in the current period
}

// threadKey includes the user, so that a reused thread ID cannot show one user's program in the rows of another.
type threadKey struct{ uid, thread uint32 }

// threadState remembers the program of a thread between requests.
type threadState struct {
	label         program.Label
	row           *Counts // in Meter.current
	requests      uint64
	nextLookup    uint64 // a value of requests
	hasMovedBytes bool
}

// NewMeter returns a Meter. labelOf works like program.Classifier.Label.
func NewMeter(labelOf func(thread uint32) program.Label) *Meter {
	return &Meter{
		labelOf:  labelOf,
		created:  time.Now(),
		current:  map[Caller]*Counts{},
		previous: map[Caller]*Counts{},
		threads:  map[threadKey]*threadState{},
	}
}

// IsOn reports whether Record has any effect now.
func (m *Meter) IsOn() bool { return m.isOn.Load() }

// Record counts a request. Call it before the reply, because a short-lived program may be gone afterwards.
func (m *Meter) Record(r Request) {
	if !m.IsOn() {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.advanceLocked(time.Since(m.created))
	if !m.IsOn() {
		return
	}

	row := m.rowOfRequestLocked(r)
	*row = row.Plus(Counts{1, uint64(r.Read), uint64(r.Written)})
}

// rowOfRequestLocked returns the counts of the program that has sent r. It releases mu while it reads /proc.
//
// A thread can become another program: the child of a shell opens the files of its redirections, and then calls execve.
// So a thread is looked up again at its first transfer, and at growing intervals.
func (m *Meter) rowOfRequestLocked(r Request) *Counts {
	const intervalGrowth = 8

	key := threadKey{r.UID, r.Thread}
	thread := m.threads[key]
	mayLookUp := m.lookups < lookupsMax
	if thread == nil && !mayLookUp {
		return m.rowLocked(Caller{UID: r.UID})
	}
	if thread == nil {
		thread = &threadState{}
	}

	thread.requests++
	isFirstTransfer := r.Read|r.Written != 0 && !thread.hasMovedBytes
	if !mayLookUp || (thread.requests < thread.nextLookup && !isFirstTransfer) {
		return thread.row
	}
	thread.nextLookup = thread.requests * intervalGrowth
	thread.hasMovedBytes = thread.hasMovedBytes || isFirstTransfer

	m.lookups++
	m.mu.Unlock()
	label := m.labelOf(r.Thread)
	m.mu.Lock()

	if label != (program.Label{}) { // a read-ahead can outlive its thread
		thread.label = label
	}
	thread.row = m.rowLocked(Caller{r.UID, thread.label})
	m.threads[key] = thread
	return thread.row
}

// rowLocked returns the counts of a caller in the current period. If the table is full, callers share rows.
func (m *Meter) rowLocked(caller Caller) *Counts {
	if m.current[caller] == nil && len(m.current) >= programsMax {
		caller = Caller{UID: caller.UID}
	}
	if m.current[caller] == nil && len(m.current) >= rowsMax {
		caller = Caller{UID: NoUser}
	}

	if m.current[caller] == nil {
		m.current[caller] = &Counts{}
	}
	return m.current[caller]
}

// advanceLocked begins the period that contains now. It turns the meter off if nobody has asked for a while.
func (m *Meter) advanceLocked(now time.Duration) {
	if now >= m.onUntil {
		m.isOn.Store(false)
		m.rotateLocked()
		m.rotateLocked()
		return
	}

	for now >= m.periodStart+period {
		m.periodStart += period
		m.rotateLocked()
	}
}

// rotateLocked forgets the previous period, and begins an empty one.
func (m *Meter) rotateLocked() {
	m.current, m.previous = m.previous, m.current
	clear(m.current)
	clear(m.threads)
	m.lookups = 0
}

// Sample returns the counts of the last one to four seconds. If the meter was off, it turns it on and waits a second.
func (m *Meter) Sample(ctx context.Context) (Sample, error) {
	if !clock.Sleep(ctx, m.turnOn()) {
		return Sample{}, ctx.Err()
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Since(m.created)
	m.advanceLocked(now)

	sample := Sample{Duration: now - max(m.onSince, m.periodStart-period), Counts: map[Caller]Counts{}}
	for _, rows := range []map[Caller]*Counts{m.previous, m.current} {
		for caller, counts := range rows {
			sample.Counts[caller] = sample.Counts[caller].Plus(*counts)
		}
	}
	return sample, nil
}

// turnOn starts or prolongs the counting. It returns the time until there is enough for a Sample.
func (m *Meter) turnOn() (wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Since(m.created)
	m.advanceLocked(now)

	if !m.IsOn() {
		m.onSince = now
		m.periodStart = now
		m.isOn.Store(true)
	}
	m.onUntil = now + linger
	return m.onSince + windowMin - now
}
