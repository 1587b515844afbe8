package coherence

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
	"dfs/net/clock"
)

// Every change waits for every mount that has a lease. So a mount that nobody uses goes idle: it gives up its lease.
//
// The mount first empties its kernel's cache, while it still has the lease and answers as usual. If a request arrives
// meanwhile, the attempt ends, and that request has not waited. Otherwise the kernel has nothing left to answer from,
// and the mount gives up the lease. The next request reaches the daemon, which takes a new lease before it answers.
// The pages of closed files stay (core_kept.go).

// IdleAfter is the default of Options.RestAfter.
const IdleAfter = 5 * time.Minute

// IdleAfterMin is the shortest Options.RestAfter by which all answers have timed out.
const IdleAfterMin = max(GuardedValidity, lease.LengthMax) + deliveryTimeMax

// idlePhase is a step on a mount's way to being idle and back.
type idlePhase uint8

const (
	phaseAwake    idlePhase = iota
	phaseEmptying           // the kernel's cache is being emptied
	phaseEmptied            // that is done; Run gives up the lease unless the mount was used meanwhile
	phaseIdle
	phaseWakeRequested // a request waits; Run has not asked for a lease yet
	phaseWaking        // Run has asked for a lease
)

// idleState is the part of a Driver that lets an unused mount go idle. The driver's mu guards it.
type idleState struct {
	phase       idlePhase
	used        bool          // there was a request after the time "since"
	unusedSince time.Duration // the mount has been unused since about then
	keptFiles   []meta.Ino    // in phaseEmptied: the files whose pages were not dropped

	// A program can work on the cached pages of a mapped file without any request, and must fetch them again after each
	// attempt to go idle. So the wait of a mount with open files doubles whenever a request follows an attempt closely.
	lastAttempt   time.Duration // when the cache was last emptied while files were open; 0: a request has followed
	waitDoublings int           // only Run uses it
}

const doublingsMax = 5 // see idleState.waitDoublings

// markUsed notes a request. It ends an idle period. The caller holds mu.
func (d *Driver) markUsed() {
	d.idle.used = true
	if d.idle.phase == phaseIdle {
		d.endIdle(phaseWakeRequested)
		d.lostAt += d.opts.Stretch(lease.Length) // a mount in use would have had its lease for that time
		d.wakeRun()
	}
}

// MarkUsed notes a use of the mount that reads no metadata. It ends an idle period, and reports whether the lease is
// still missing.
func (d *Driver) MarkUsed() (waking bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.markUsed()
	return d.idle.phase > phaseIdle
}

// Wake must precede a change, a sync or a lock through an open file. After an idle period it waits for the lease.
// Without it, the state may be old, and the kernel would not be told to drop written pages. The caller applies the
// rules for a mount that is cut off.
func (d *Driver) Wake(ctx context.Context) {
	if d.MarkUsed() {
		_ = d.Ready(ctx)
	}
}

// endIdle starts the wait for a lease, if the mount is idle. The caller holds mu.
func (d *Driver) endIdle(next idlePhase) {
	if d.idle.phase == phaseIdle {
		d.lostAt = d.opts.Now()
		d.lastTick = d.lostAt
	}
	d.idle.phase = next
}

// IsIdle reports whether the mount is idle.
func (d *Driver) IsIdle() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.idle.phase == phaseIdle
}

// Serves reports whether the mount has a lease, or lacks one only because it was not used until now.
func (d *Driver) Serves() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.opts.Now()
	return (d.leaseHeld && now < d.leaseEnd) || d.idle.phase == phaseIdle ||
		(d.idle.phase > phaseIdle && now < d.lostAt)
}

// IsWaking reports whether a request has ended an idle period, and still waits for the lease.
func (d *Driver) IsWaking() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.idle.phase > phaseIdle
}

// startIdlingIfUnused begins to empty the kernel's cache when the mount has been unused for long.
func (d *Driver) startIdlingIfUnused(ctx context.Context, senders *sync.WaitGroup) {
	if d.idle.waitDoublings > 0 && !d.hasOpenFiles() {
		d.idle.waitDoublings = 0
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	idle := &d.idle
	now := d.opts.Now()
	if idle.phase != phaseAwake || d.opts.Rest == nil {
		return
	}

	if idle.used || d.awaitingServe {
		idle.used = false
		idle.unusedSince = now
		if idle.lastAttempt != 0 && now-idle.lastAttempt < d.opts.RestAfter/5 {
			idle.waitDoublings = min(idle.waitDoublings+1, doublingsMax)
		} else if idle.lastAttempt != 0 {
			idle.waitDoublings = 0
		}
		idle.lastAttempt = 0
	}

	if now-idle.unusedSince < d.opts.RestAfter<<idle.waitDoublings || !d.mayGoIdle(now) {
		return
	}

	idle.phase = phaseEmptying
	kernel := d.kernel
	senders.Go(func() {
		unused := d.opts.Unused(ctx)
		open := unused && d.hasOpenFiles()
		var kept []meta.Ino
		if unused {
			kept = d.filesToKeep(kernel)
		}
		ok := unused && d.emptyKernelCache(ctx, kernel, setOf(kept))

		d.mu.Lock()
		defer d.mu.Unlock()
		if open {
			idle.lastAttempt = d.opts.Now()
		}

		// A failed attempt counts as use, so the next one waits for the full time.
		idle.used = idle.used || !ok
		if idle.phase == phaseEmptying {
			idle.phase = phaseEmptied
			idle.keptFiles = kept
			d.wakeRun()
		}
	})
}

func (d *Driver) hasOpenFiles() bool { return d.opts.Open != nil && len(d.opts.Open()) > 0 }

// mayGoIdle reports whether the mount has a lease, and nothing is on its way to the kernel. The caller holds mu.
func (d *Driver) mayGoIdle(now time.Duration) bool {
	if d.kernel == nil || !d.leaseHeld || now >= d.leaseEnd || d.dropAgainAt > 0 || len(d.pushes) > 0 {
		return false
	}
	for _, dir := range d.core.dirs {
		if dir.lockHolders > 0 {
			return false
		}
	}
	return true
}

// emptyKernelCache makes the kernel drop all attributes and long names, and the pages that are not kept; the other
// names have timed out by now. It stops at the first request, and reports whether it has finished.
func (d *Driver) emptyKernelCache(ctx context.Context, k Kernel, isKept map[meta.Ino]bool) (done bool) {
	drop := func(ino meta.Ino) error {
		if isKept[ino] {
			return k.InvalInode(ino, -1, 0)
		}
		return d.forgetBytes(k, ino)
	}

	for _, ino := range k.KnownInodes() {
		d.mu.Lock()
		used := d.idle.used
		d.mu.Unlock()
		if used || ctx.Err() != nil || drop(ino) != nil || !d.pruneMarkedFile(ino) {
			return false
		}
	}
	return true
}

// advanceIdlePhase gives up the lease or asks for a new one, if that is due. Only Run calls it, so these calls keep
// their order. It reports whether the mount is idle now.
func (d *Driver) advanceIdlePhase() (idle bool) {
	d.mu.Lock()
	state := &d.idle
	oldPhase := d.idle.phase
	kept := state.keptFiles
	state.keptFiles = nil
	switch {
	case oldPhase == phaseWakeRequested:
		state.phase = phaseWaking
	case oldPhase == phaseEmptied && (state.used || !d.mayGoIdle(d.opts.Now())):
		state.phase = phaseAwake
	case oldPhase == phaseEmptied:
		state.phase = phaseIdle
		d.leasesLost.Add(1)
		d.leaseHeld = false
		d.leaseEnd = 0
		d.newestLeaseEnd = 0
		d.validUntil = 0
		d.keepsNames = true
		d.dueNotifies = nil
		d.core.KeepPages(kept)
		d.core.CachesDropped()
		if d.guard != nil {
			d.guard.Watch(0)
		}
	}
	idle = state.phase == phaseIdle
	d.mu.Unlock()

	// These hooks call into the log, so they run without mu.
	switch {
	case oldPhase == phaseWakeRequested:
		d.opts.Rejoin()
		d.checkGuard()
	case oldPhase == phaseEmptied && idle:
		d.opts.Rest()
		d.opts.Log.Debug("the mount is unused, and has given up its caches and its lease")
	}
	return idle
}

// pausableTicker is the ticker of Run. It stands still while the mount is idle.
type pausableTicker struct {
	*clock.AlignedTicker
	stopped bool
}

func (t *pausableTicker) setPaused(ctx context.Context, on bool) {
	if on {
		t.Stop()
	} else if t.stopped {
		t.AlignedTicker = clock.NewAlignedTicker(ctx, pollInterval)
	}
	t.stopped = on
}
