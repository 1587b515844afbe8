package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// With Options.IdleMounts the programs of a mount pause together, and the mount then rests as in the driver's
// driver_idle.go. It does so after the shortest time that is safe, so that calls often arrive in the middle of it.

// idleAfter lets replies arrive, and the names of an old kernel time out.
const idleAfter = coherence.DeliverySlack + coherence.NameValidity

// pauseWithin is the longest time between two pauses.
const pauseWithin = 400 * time.Millisecond

// idleTracker is the part of a peer that lets its mount rest.
type idleTracker struct {
	pausedUntil time.Duration // the programs begin no call before this time
	used        bool          // there was a request after lastUse
	lastUse     time.Duration
	lastCheck   time.Duration // last call of watchUse
	emptying    bool
	count       int // number of rests
}

// runPauses makes the programs of the mount pause from time to time.
func (p *peer) runPauses() {
	for s := p.sim; !s.stopping; {
		s.sleep(s.between(50*time.Millisecond, pauseWithin))
		d := idleAfter + s.between(0, 150*time.Millisecond)
		if s.chance(3) {
			d += s.between(0, time.Second)
		}
		p.idle.pausedUntil = s.now + d
		s.sleep(d)
	}
}

// awaitTurn waits while the programs of the mount pause.
func (c *client) awaitTurn() {
	if until := c.kernel.peer.idle.pausedUntil; until > c.now {
		c.sleep(until - c.now)
	}
}

// markUsed notes a request, which ends a rest.
func (p *peer) markUsed() {
	p.idle.used = true
	if p.sim.opts.IdleMounts && p.holder.State(p.clock()) == lease.Idle {
		p.sim.tracef("mount %d wakes", p.number)
		p.holder.Rejoin()
		p.sim.wakeAll(&p.work)
	}
}

// wake is Driver.Wake.
func (p *peer) wake() {
	for p.markUsed(); p.sim.opts.IdleMounts && p.holder.IsWaking(); p.waitWhileFrozen() {
		p.sim.waitFor(&p.readers, time.Second)
	}
}

// keepOpen sometimes lets a program idle with the file that call has opened, until a pause of the mount is over. It
// returns the call that goes on.
func (c *client) keepOpen(call *systemCall, ino meta.Ino) *systemCall {
	n := c.kernel.inodes[ino]
	if !c.opts.IdleMounts || n == nil || !c.chance(20) {
		return call
	}

	n.used++
	defer func() { n.used-- }()
	c.end(call, nil)
	c.sleep(pauseWithin)
	c.awaitTurn()
	c.awaitRunningDaemon()
	return c.begin("%s", call.format)
}

// awaitRunningDaemon avoids the documented exception: under a guard, an open file may be stale while its daemon is
// frozen. After the freeze, the daemon needs a moment to drop the attributes.
func (c *client) awaitRunningDaemon() {
	p := c.kernel.peer
	for c.opts.Guard && c.opts.InjectFaults && (p.inbox.frozen || c.now < p.thawedAt+2*coherence.DeliverySlack) {
		c.sleep(coherence.DeliverySlack)
	}
}

// usesFile reports whether a program reads or writes a file, or lists a directory.
func (p *peer) usesFile() bool {
	return len(p.files) > 0 || slices.ContainsFunc(p.sim.clients, func(c *client) bool {
		if c.kernel.peer != p || c.current == nil {
			return false
		}
		verb, _, _ := strings.Cut(c.current.format, " ")
		return verb == "read" || verb == "write" || verb == "append" || verb == "list"
	})
}

// watchUse begins a rest when the mount has been unused for long, and ends it when there is no leader.
func (p *peer) watchUse() {
	if !p.sim.opts.IdleMounts {
		return
	}

	idle := &p.idle
	now := p.clock()
	if p.leader < 0 {
		p.holder.AbortIdle()
	}
	// The real time before a rest is longer than any freeze that a lease survives.
	frozen := now-idle.lastCheck > coherence.DeliverySlack
	idle.lastCheck = now
	if idle.emptying {
		return
	}

	if idle.used || frozen || len(p.proposals) > 0 || p.usesFile() {
		idle.used = false
		idle.lastUse = now
	}
	if now-idle.lastUse >= idleAfter && p.hasLease && len(p.oldPages) == 0 {
		idle.emptying = true
		p.sim.start(p.enterIdle)
	}
}

// enterIdle empties the kernel's cache, and then gives up the lease unless the mount was used meanwhile.
func (p *peer) enterIdle() {
	idle := &p.idle
	broken := p.sim.opts.Break
	defer func() { idle.emptying = false }()

	inos := slices.Concat(directories, slices.Collect(maps.Keys(p.lookups)))
	slices.Sort(inos)
	kept := p.filesToKeep()
	for _, ino := range slices.Compact(inos) {
		p.sleep(p.sim.between(0, 10*time.Millisecond))
		p.kernel.invalInode(ino, broken != RestWithPages && !slices.Contains(kept, ino))
		if broken != RestWithNames && !p.prune(ino) {
			return
		}
	}

	p.spendTime()
	if (idle.used && broken != RestDespiteUse) || !p.hasLease || p.clock() >= p.leaseEnd {
		return
	}

	p.sim.tracef("mount %d rests", p.number)
	idle.count++
	p.endedLeases++
	p.hasLease = false
	p.leaseEnd = 0
	p.guardedLeaseEnd = 0
	p.kept.keepsNames = p.sim.opts.ClosedFiles
	p.mount.KeepPages(kept)
	p.mount.CachesDropped()
	p.holder.State(p.clock())
	p.holder.EnterIdle()
	p.sim.wakeAll(&p.work)
}
