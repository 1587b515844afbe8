package coherence

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/lease"
	"dfs/net/clock"
)

// Every change waits for every mount that has a lease. So a mount that nobody uses rests: it gives up its lease.
//
// The mount first empties its kernel's cache, while it still has the lease and answers as usual. If a request arrives
// meanwhile, the attempt ends, and that request has not waited. Otherwise the kernel has nothing left to answer from,
// and the mount gives up the lease. The next request reaches the daemon, which takes a new lease before it answers.

// RestAfter is the default of Options.RestAfter.
const RestAfter = 5 * time.Minute

// RestSoon is the shortest Options.RestAfter by which all answers have timed out.
const RestSoon = max(GuardedValidity, lease.LengthMax) + deliveredAfter

// idlePhase is a step on a mount's way to a rest and back.
type idlePhase uint8

const (
	awake    idlePhase = iota
	emptying           // the kernel's cache is being emptied
	emptied            // that is done; Run gives up the lease unless the mount was used meanwhile
	asleep
	called // a request waits; Run has not asked for a lease yet
	waking // Run has asked for a lease
)

// idleState is the part of a Driver that lets an unused mount rest. The driver's mu guards it.
type idleState struct {
	phase idlePhase
	used  bool          // there was a request after the time "since"
	since time.Duration // the mount has been unused since about then

	// A program can work on the cached pages of a mapped file without any request, and must fetch them again after each
	// attempt to rest. So the wait of a mount with open files doubles whenever a request follows an attempt closely.
	tried   time.Duration // when the cache was last emptied while files were open; 0: a request has followed
	doubled int           // only Run uses it
}

const doubledMax = 5 // see idleState.doubled

// markUsed notes a request. It ends a rest. The caller holds mu.
func (d *Driver) markUsed() {
	d.rest.used = true
	if d.rest.phase == asleep {
		d.endIdle(called)
		d.lostAt += d.o.Stretch(lease.Length) // a mount in use would have had its lease for so long
		d.wakeRun()
	}
}

// MarkUsed notes a use of the mount that reads no metadata. It ends a rest, and reports whether the lease is still
// missing.
func (d *Driver) MarkUsed() (waking bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.markUsed()
	return d.rest.phase > asleep
}

// Wake must precede a change, a sync or a lock through an open file. After a rest it waits for the lease. Without it,
// the state may be old, and the kernel would not be told to drop written pages. The caller applies the rules for a
// mount that is cut off.
func (d *Driver) Wake(ctx context.Context) {
	if d.MarkUsed() {
		_ = d.Ready(ctx)
	}
}

// endIdle starts the wait for a lease, if the mount rests. The caller holds mu.
func (d *Driver) endIdle(next idlePhase) {
	if d.rest.phase == asleep {
		d.lostAt = d.o.Now()
		d.lastTick = d.lostAt
	}
	d.rest.phase = next
}

// IsIdle reports whether the mount rests.
func (d *Driver) IsIdle() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rest.phase == asleep
}

// Serves reports whether the mount has a lease, or lacks one only because it was not used until now.
func (d *Driver) Serves() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.o.Now()
	return (d.held && now < d.until) || d.rest.phase == asleep || (d.rest.phase > asleep && now < d.lostAt)
}

// IsWaking reports whether a request has ended a rest, and still waits for the lease.
func (d *Driver) IsWaking() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rest.phase > asleep
}

// watchUse begins to empty the kernel's cache when the mount has been unused for long.
func (d *Driver) watchUse(ctx context.Context, senders *sync.WaitGroup) {
	if d.rest.doubled > 0 && !d.anyOpen() {
		d.rest.doubled = 0
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.rest
	now := d.o.Now()
	if r.phase != awake || d.o.Rest == nil {
		return
	}

	if r.used || d.early {
		r.used = false
		r.since = now
		if r.tried != 0 && now-r.tried < d.o.RestAfter/5 {
			r.doubled = min(r.doubled+1, doubledMax)
		} else if r.tried != 0 {
			r.doubled = 0
		}
		r.tried = 0
	}

	if now-r.since < d.o.RestAfter<<r.doubled || !d.mayGoIdle(now) {
		return
	}

	r.phase = emptying
	k := d.kernel
	senders.Go(func() {
		unused := d.o.Unused(ctx)
		open := unused && d.anyOpen()
		ok := unused && d.emptyKernelCache(ctx, k)

		d.mu.Lock()
		defer d.mu.Unlock()
		if open {
			r.tried = d.o.Now()
		}
		r.used = r.used || !ok
		if r.phase == emptying {
			r.phase = emptied
			d.wakeRun()
		}
	})
}

func (d *Driver) anyOpen() bool { return d.o.Open != nil && len(d.o.Open()) > 0 }

// mayGoIdle reports whether the mount has a lease, and nothing is on its way to the kernel. The caller holds mu.
func (d *Driver) mayGoIdle(now time.Duration) bool {
	if d.kernel == nil || !d.held || now >= d.until || d.dropAgainAt > 0 || len(d.pushes) > 0 {
		return false
	}
	for _, dir := range d.core.dirs {
		if dir.held > 0 {
			return false
		}
	}
	return true
}

// emptyKernelCache makes the kernel drop all attributes, pages and long names; the other names have timed out by now.
// It stops at the first request, and reports whether it has finished.
func (d *Driver) emptyKernelCache(ctx context.Context, k Kernel) (done bool) {
	for _, ino := range k.Remembered() {
		d.mu.Lock()
		used := d.rest.used
		d.mu.Unlock()
		if used || ctx.Err() != nil || d.forgetBytes(k, ino) != nil || !d.prune(ino) {
			return false
		}
	}
	return true
}

// advanceIdlePhase gives up the lease or asks for a new one, if that is due. Only Run calls it, so these calls keep
// their order. It reports whether the mount rests now.
func (d *Driver) advanceIdlePhase() (rests bool) {
	d.mu.Lock()
	r := &d.rest
	was := d.rest.phase
	switch {
	case was == called:
		r.phase = waking
	case was == emptied && (r.used || !d.mayGoIdle(d.o.Now())):
		r.phase = awake
	case was == emptied:
		r.phase = asleep
		d.leases.Add(1)
		d.held = false
		d.until = 0
		d.newest = 0
		d.validUntil = 0
		d.due = nil
		d.core.CachesDropped()
		if d.guard != nil {
			d.guard.Watch(0)
		}
	}
	rests = r.phase == asleep
	d.mu.Unlock()

	switch {
	case was == called:
		d.o.Rejoin()
		d.checkGuard()
	case was == emptied && rests:
		d.o.Rest()
		d.o.Log.Debug("the mount is unused, and has given up its caches and its lease")
	}
	return rests
}

// pausableTicker is the ticker of Run. It stands still while the mount rests.
type pausableTicker struct {
	*clock.Ticker
	stopped bool
}

func (t *pausableTicker) setPaused(ctx context.Context, on bool) {
	if on {
		t.Stop()
	} else if t.stopped {
		t.Ticker = clock.NewTicker(ctx, poll)
	}
	t.stopped = on
}
