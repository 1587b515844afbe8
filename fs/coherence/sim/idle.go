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

// With Options.Rests the programs of a mount pause together, and the mount then rests as in the driver's
// driver_idle.go. It does so after the shortest time that is safe, so that calls often arrive in the middle of it.

// restAfter lets replies arrive, and the names of an old kernel time out.
const restAfter = coherence.DeliverySlack + coherence.NameValidity

// pauseWithin is the longest time between two pauses.
const pauseWithin = 400 * time.Millisecond

// idleTracker is the part of a peer that lets its mount rest.
type idleTracker struct {
	pause     time.Duration // the programs begin no call before this time
	used      bool          // there was a request after the time "since"
	since     time.Duration
	lastCheck time.Duration // last call of watchUse
	emptying  bool
	count     int // number of rests
}

// runPauses makes the programs of the mount pause from time to time.
func (p *peer) runPauses() {
	for s := p.s; !s.stopping; {
		s.sleep(s.between(50*time.Millisecond, pauseWithin))
		d := restAfter + s.between(0, 150*time.Millisecond)
		if s.chance(3) {
			d += s.between(0, time.Second)
		}
		p.rests.pause = s.now + d
		s.sleep(d)
	}
}

// awaitTurn waits while the programs of the mount pause.
func (c *client) awaitTurn() {
	if until := c.k.p.rests.pause; until > c.now {
		c.sleep(until - c.now)
	}
}

// markUsed notes a request, which ends a rest.
func (p *peer) markUsed() {
	p.rests.used = true
	if p.s.opts.Rests && p.holder.State(p.clock()) == lease.Idle {
		p.s.tracef("mount %d wakes", p.n)
		p.holder.Rejoin()
		p.s.wakeAll(&p.work)
	}
}

// wake is Driver.Wake.
func (p *peer) wake() {
	for p.markUsed(); p.s.opts.Rests && p.holder.IsWaking(); p.waitWhileFrozen() {
		p.s.waitFor(&p.readers, time.Second)
	}
}

// keepOpen sometimes lets a program idle with the file that call l has opened, until a pause of the mount is over. It
// returns the call that goes on.
func (c *client) keepOpen(l *systemCall, ino meta.Ino) *systemCall {
	n := c.k.inodes[ino]
	if !c.opts.Rests || n == nil || !c.chance(20) {
		return l
	}

	n.used++
	defer func() { n.used-- }()
	c.end(l, nil)
	c.sleep(pauseWithin)
	c.awaitTurn()
	return c.begin("%s", l.what)
}

// usesFile reports whether a program reads or writes a file, or lists a directory.
func (p *peer) usesFile() bool {
	return len(p.files) > 0 || slices.ContainsFunc(p.s.clients, func(c *client) bool {
		if c.k.p != p || c.current == nil {
			return false
		}
		verb, _, _ := strings.Cut(c.current.what, " ")
		return verb == "read" || verb == "write" || verb == "append" || verb == "list"
	})
}

// watchUse begins a rest when the mount has been unused for long, and ends it when there is no leader.
func (p *peer) watchUse() {
	if !p.s.opts.Rests {
		return
	}

	r := &p.rests
	now := p.clock()
	if p.leader < 0 {
		p.holder.AbortIdle()
	}
	// The real time before a rest is longer than any freeze that a lease survives.
	frozen := now-r.lastCheck > coherence.DeliverySlack
	r.lastCheck = now
	if r.emptying {
		return
	}

	if r.used || frozen || len(p.calls) > 0 || p.usesFile() {
		r.used = false
		r.since = now
	}
	if now-r.since >= restAfter && p.held && len(p.oldPages) == 0 {
		r.emptying = true
		p.s.start(p.beginRest)
	}
}

// beginRest empties the kernel's cache, and then gives up the lease unless the mount was used meanwhile.
func (p *peer) beginRest() {
	r := &p.rests
	broken := p.s.opts.Break
	defer func() { r.emptying = false }()

	inos := slices.Concat(directories, slices.Collect(maps.Keys(p.lookups)))
	slices.Sort(inos)
	for _, ino := range slices.Compact(inos) {
		p.sleep(p.s.between(0, 10*time.Millisecond))
		p.kernel.invalInode(ino, broken != RestWithPages)
		if broken != RestWithNames && !p.prune(ino) {
			return
		}
	}

	p.spendTime()
	if (r.used && broken != RestDespiteUse) || !p.held || p.clock() >= p.until {
		return
	}

	p.s.tracef("mount %d rests", p.n)
	r.count++
	p.leases++
	p.held = false
	p.until = 0
	p.watched = 0
	p.mount.CachesDropped()
	p.holder.State(p.clock())
	p.holder.EnterIdle()
	p.s.wakeAll(&p.work)
}
