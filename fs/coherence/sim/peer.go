package sim

import (
	"maps"
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// peer is one machine: a replica that follows the log, its side of the lease, and, if it has a mount, the daemon behind
// a kernel. All decisions are those of the real lease.Holder and coherence.Core.
type peer struct {
	s       *sim
	n       int
	id      cluster.PeerID
	session uint64
	rate    float64 // speed of this machine's clock
	offset  time.Duration
	inbox   inbox // messages while the process is frozen
	thaw    waitQueue

	term      uint64
	leader    int // -1 if it is unknown
	leads     *leader
	applied   uint64
	known     uint64    // highest index known to be committed
	committed waitQueue // known has grown
	behind    bool      // no peer has the missing part of the log any more

	prepared         *logEntry // the prepared entry
	preparedBy       *leader
	preparedReported bool // the leader knows that prepared is acknowledged
	shortcut         releaseShortcut

	holder   *lease.Holder
	mount    *coherence.Core // nil if there is no mount
	kernel   *kernel
	readers  waitQueue // wakes waiting readers
	work     waitQueue
	held     bool
	drop     bool
	oldPages []meta.Ino    // their attributes are dropped, and their pages are being dropped
	dropAt   time.Duration // time at which the caches are dropped
	until    time.Duration
	watched  time.Duration    // newest end of a lease that the guard knows
	lookups  map[meta.Ino]int // look-ups that were answered or are being answered
	marks    coherence.LongTTLDentryTable
	files    map[meta.Ino]*unflushedFile
	calls    map[uint64]*proposalOutcome // current proposals with their outcome; nil if it is unknown
	seq      uint64
	tail     pendingAppends
	rests    idleTracker
	// moved is until when an inode counts as just renamed by others; the entry 0 is for any inode.
	moved    map[meta.Ino]time.Duration
	lastFake meta.Ino                    // the last fake inode number that was given to a rename
	losses   int                         // number of leases that ran out
	leases   int                         // number of leases that have ended for any reason
	sent     map[uint64]coherence.Notify // notifies that have not returned
}

func newPeer(s *sim, n int, mounted bool) *peer {
	p := &peer{
		s:        s,
		n:        n,
		id:       cluster.PeerID{byte(n + 1)},
		session:  uint64(n + 1),
		leader:   -1,
		rate:     1 + (s.rng.Float64()-0.5)*0.045,
		offset:   s.between(0, time.Hour),
		holder:   lease.NewHolder(mounted, uint64(n)*1000+1),
		moved:    map[meta.Ino]time.Duration{},
		lastFake: 1 << 32,
		lookups:  map[meta.Ino]int{},
		files:    map[meta.Ino]*unflushedFile{},
		calls:    map[uint64]*proposalOutcome{},
		sent:     map[uint64]coherence.Notify{},
	}
	if mounted {
		p.mount = coherence.NewCore(p.session, 0)
		p.mount.UseMarks(&p.marks)
		p.kernel = newKernel(p)
	}
	return p
}

// clock is the CLOCK_BOOTTIME of this machine.
func (p *peer) clock() time.Duration {
	return p.offset + time.Duration(float64(p.s.now)*p.rate)
}

// waitWhileFrozen suspends a process of the daemon while the daemon is frozen.
func (p *peer) waitWhileFrozen() {
	for p.inbox.frozen {
		p.s.wait(&p.thaw)
	}
}

// sleep is a sleep inside the daemon.
func (p *peer) sleep(d time.Duration) {
	p.s.sleep(d)
	p.waitWhileFrozen()
}

// spendTime is a mostly short piece of work of the daemon.
func (p *peer) spendTime() {
	d := p.s.between(0, 50*time.Microsecond)
	if p.s.chance(16) {
		d = p.s.between(0, 5*time.Millisecond)
	}
	p.sleep(d)
}

func (p *peer) freeze() {
	p.s.tracef("peer %d freezes", p.n)
	p.inbox.frozen = true
}

func (p *peer) unfreeze() {
	if !p.inbox.frozen {
		return
	}
	p.s.tracef("peer %d goes on", p.n)
	p.inbox.frozen = false
	p.s.wakeAll(&p.thaw)
	kept := p.inbox.held
	p.inbox.held = nil
	for _, take := range kept {
		take()
	}
}

// observeTerm processes news of a term and, unless leader is -1, of its leader.
func (p *peer) observeTerm(term uint64, leader int) {
	if term < p.term {
		return
	}
	if term > p.term {
		p.term = term
		p.leader = -1
		if p.leads != nil && p.leads.term < term {
			p.leads = nil
		}
	}
	if leader >= 0 && leader != p.leader {
		p.leader = leader
		p.holder.LeaderChanged()
		p.s.wakeAll(&p.work)
	}
}

// deliver reports that the log is committed up to index.
func (p *peer) deliver(index uint64) {
	if index > p.known {
		p.known = index
		p.s.wakeAll(&p.committed)
	}
}

// applyLog applies the log.
func (p *peer) applyLog() {
	for {
		for p.applied >= p.known {
			p.s.wait(&p.committed)
			p.waitWhileFrozen()
		}

		p.spendTime()
		if p.behind && p.known > p.applied+1 {
			p.installSnapshot()
		}
		if p.applied >= p.known {
			continue
		}

		a := p.s.world.log[p.applied]
		if p.prepared != nil && p.prepared != a {
			p.mount.Unprepare()
			p.s.wakeAll(&p.readers)
		}
		p.prepared = nil
		p.applied++
		p.recordOutcome(a)

		if p.mount != nil {
			did := a.effect
			did.ShowsEarlier = did.ShowsEarlier && p.s.opts.Break != AnswerRefusals
			if p.s.opts.Break == ForgetParents {
				did.Attrs = slices.DeleteFunc(slices.Clone(did.Attrs), func(i meta.Ino) bool { return i < firstIno })
			}
			p.s.tracef("mount %d applies %d, acknowledged %v", p.n, p.applied, p.mount.Acked())
			p.mount.Apply(did)
		}

		p.s.wakeAll(&p.readers)
		p.s.wakeAll(&p.work)
	}
}

// prepare prepares an entry that may never be committed.
func (p *peer) prepare(l *leader, a *logEntry) {
	if p.mount == nil || p.term != l.term || p.behind || a.effect.Index != p.applied+1 || p.known > p.applied {
		return
	}
	p.prepared = a
	p.preparedBy = l
	p.preparedReported = false
	p.s.tracef("mount %d prepares %d", p.n, a.effect.Index)
	p.mount.Prepare(a.effect)
	p.s.wakeAll(&p.readers)
	p.s.wakeAll(&p.work)
}

// reportPrepared reports to the leader that the prepared entry is acknowledged.
func (p *peer) reportPrepared() {
	if p.prepared == nil || p.preparedReported || !p.mount.AckedPrepared() || p.term != p.preparedBy.term {
		return
	}
	e, ok := p.holder.AnnouncePrepared(p.clock(), p.prepared.effect.Index, p.preparedBy.term)
	p.preparedReported = ok
	if !ok {
		return
	}
	l := p.preparedBy
	p.s.send(p.n, l.p.n, func() {
		if l.p.leads == l {
			l.table.HandlePrepareAck(l.p.clock(), p.id, e)
			l.sendLeaseMessages()
		}
	})
}

// proposalOutcome is the result of a proposal. index is the entry from which it is known, which may be a repeat.
type proposalOutcome struct {
	did   *logEntry
	index uint64
}

// recordOutcome stores the result of an entry that was proposed here.
func (p *peer) recordOutcome(a *logEntry) {
	if known, mine := p.calls[a.seq]; !mine || known != nil || a.session != p.session {
		return
	}
	if a.repeat != nil {
		p.calls[a.seq] = &proposalOutcome{a.repeat, a.effect.Index}
	} else {
		p.calls[a.seq] = &proposalOutcome{a, a.effect.Index}
	}
}

// installSnapshot replaces the state by a snapshot of all entries that this peer knows to be committed.
func (p *peer) installSnapshot() {
	p.behind = false
	p.s.tracef("peer %d installs a snapshot of %d", p.n, p.known)

	for _, a := range p.s.world.log[p.applied:p.known] {
		if !p.s.opts.Machine { // with Machine, the peer proposes again
			p.recordOutcome(a)
		}
	}

	p.applied = p.known
	p.holder.SnapshotInstalled(p.applied)
	p.prepared = nil
	if p.mount != nil {
		p.mount.Reset(p.applied)
		p.markMoved(0)
		p.loseLease()
	}
	p.s.wakeAll(&p.readers)
}

// handleGrant processes the leader's reply to a renewal.
func (p *peer) handleGrant(g lease.Grant) {
	p.holder.HandleGrant(p.clock(), g)
	p.checkLease()
	p.release(g.Released)
}

// checkLease checks the state of the lease.
func (p *peer) checkLease() {
	if p.mount == nil {
		return
	}
	switch p.holder.State(p.clock()) {
	case lease.Held:
		if !p.drop {
			p.held = true
			p.until = p.holder.Until()
			p.watched = p.holder.Until()
			p.mount.LeaseGranted()
			p.s.wakeAll(&p.readers)
		}
	case lease.Lost:
		if p.held || !p.drop {
			p.s.tracef("peer %d lost its lease; open notifies %v; acknowledged %v of %d",
				p.n, p.openNotifies(), p.mount.Acked(), p.applied)
			for _, c := range p.s.clients {
				if c.current != nil {
					p.s.tracef("%v, so far %v", c.current, c.current.saw)
				}
			}
			p.losses++
			p.loseLease()
		}
	}
}

// loseLease stops the answers. Replies in flight must land before the caches are dropped, or they would survive that.
func (p *peer) loseLease() {
	p.held = false
	p.until = 0
	p.drop = true
	p.leases++
	p.dropAt = p.clock() + coherence.DeliverySlack
	if p.s.opts.OldKernel {
		p.dropAt += coherence.NameValidity
	}
	if p.s.opts.Break == DropAtOnce {
		p.dropAt = 0
	}
	p.s.wakeAll(&p.work)
}

func (p *peer) release(seen lease.LogIndexSet) {
	p.holder.HandleRelease(lease.AllAckedChangesNotice{Released: seen})
	if p.mount != nil {
		p.mount.Release(p.holder.Released())
	}
	p.s.wakeAll(&p.readers)
}

// run is the loop of Driver.Run and of the replica's reports.
func (p *peer) run() {
	var reported lease.LogIndexSet
	for {
		p.s.waitFor(&p.work, 20*time.Millisecond)
		p.waitWhileFrozen()

		now := p.clock()
		seen := lease.NewLogIndexSet(p.applied, nil)
		if p.mount != nil {
			p.checkLease()
			if p.s.opts.Break != NoHold && p.s.opts.Break != WaitForLocks {
				p.mount.Tick(now)
			}
			p.mount.Sweep(now)
			p.dropCaches()
			p.watchUse()
			for _, n := range p.mount.TakeNotifies() {
				if n.Kind == coherence.Moved {
					p.mount.NotifyBegun(n.ID)
					p.markMoved(n.Ino)
					p.mount.NotifyDone(n.ID)
					p.s.wakeAll(&p.work)
					continue
				}
				p.s.start(func() { p.notify(n) })
			}
			seen = p.mount.Acked()
			p.reportPrepared()
		}

		if seen.Prefix != reported.Prefix || !slices.Equal(seen.Above, reported.Above) {
			reported = seen
			p.holder.SetAcked(seen, nil)
		}

		p.takeShortcut()
		if p.leader < 0 {
			continue
		}
		if r, due := p.holder.NextReport(p.clock()); due {
			to := p.s.peers[p.leader]
			p.s.send(p.n, to.n, func() {
				if l := to.leads; l != nil {
					l.table.HandleReport(to.clock(), p.id, r)
					l.sendLeaseMessages()
				}
			})
		}
	}
}

// markMoved is Moved of coherence.Kernel.
func (p *peer) markMoved(ino meta.Ino) {
	if p.s.opts.Break != HideMoves {
		p.moved[ino] = p.clock() + 10*time.Second
	}
}

// notify sends one notify to the kernel and waits until it returns. If the kernel does not know the inode, a reply with
// it may be in flight.
func (p *peer) notify(n coherence.Notify) {
	p.spendTime()
	if p.s.opts.Break != NeverAgain {
		p.mount.NotifyBegun(n.ID)
	}
	if p.s.opts.Break == AcknowledgeAtOnce {
		p.mount.NotifyDone(n.ID)
	}
	if p.s.opts.Break == ExpireAlways && n.Kind == coherence.InvalEntry && !p.s.opts.OldKernel {
		p.kernel.epoch++
		p.mount.NotifyDone(n.ID)
		p.s.wakeAll(&p.work)
		return
	}

	p.sent[n.ID] = n
	p.s.tracef("mount %d: notify %v", p.n, n)
	p.deliverNotify(n)
	p.s.tracef("mount %d: notify %d is back", p.n, n.ID)
	delete(p.sent, n.ID)
	p.mount.NotifyDone(n.ID)
	p.s.wakeAll(&p.work)
}

func (p *peer) deliverNotify(n coherence.Notify) {
	if n.Kind == coherence.Evict {
		p.evict(n)
		return
	}
	for {
		p.s.sleepInTransit()
		known := p.kernel.handleNotify(n)
		p.s.sleepInTransit()
		p.waitWhileFrozen()
		if known || p.s.opts.Break == NoRetry {
			return
		}
		if p.lookups[n.Ino] == 0 {
			return
		}
		p.sleep(time.Millisecond)
	}
}

// dropCaches makes the kernel forget everything after the lease was lost, and asks for a new lease.
func (p *peer) dropCaches() {
	if !p.drop || p.clock() < p.dropAt {
		return
	}

	if !p.s.opts.OldKernel {
		p.kernel.epoch++
	}
	inos := slices.Sorted(maps.Keys(p.lookups))
	for _, ino := range inos {
		p.kernel.invalInode(ino, false)
	}

	p.oldPages = append(p.oldPages, inos...)
	p.s.start(func() {
		for _, ino := range inos {
			p.s.sleep(p.s.between(0, 20*time.Millisecond))
			p.waitWhileFrozen()
			p.kernel.invalInode(ino, true)
			i := slices.Index(p.oldPages, ino)
			p.oldPages = slices.Delete(p.oldPages, i, i+1)
		}
	})

	p.drop = false
	p.mount.CachesDropped()
	p.holder.State(p.clock())
	p.holder.Rejoin()
}

// hasOldPages reports whether the kernel may have pages of a file from an earlier lease. All files count as open.
func (p *peer) hasOldPages(ino meta.Ino) bool {
	return ino >= firstIno && slices.Contains(p.oldPages, ino) && p.s.opts.Break != TrustMtime
}

// guard is a process of its own, which continues while the daemon is frozen. It may be woken late.
func (p *peer) guard() {
	for {
		expire, wait := coherence.NextGuardStep(p.clock(), p.watched)
		if expire {
			p.kernel.epoch++
		}
		p.s.sleep(wait + p.s.between(0, coherence.GuardMargin/2))
	}
}

// openNotifies returns the notifies that have not returned.
func (p *peer) openNotifies() []coherence.Notify {
	return slices.SortedFunc(maps.Values(p.sent), func(a, b coherence.Notify) int { return int(int64(a.ID - b.ID)) })
}
