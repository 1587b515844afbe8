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
	sim     *sim
	number  int
	id      cluster.PeerID
	session uint64
	rate    float64 // speed of this machine's clock
	offset  time.Duration
	inbox   inbox // messages while the process is frozen
	thaw    waitQueue

	term          uint64
	leader        int // -1 if it is unknown
	leadership    *leader
	applied       uint64
	knownCommit   uint64    // highest index known to be committed
	committed     waitQueue // knownCommit has grown
	needsSnapshot bool      // no peer has the missing part of the log any more

	prepared         *logEntry // the prepared entry
	preparedBy       *leader
	preparedReported bool // the leader knows that prepared is acknowledged
	shortcut         releaseShortcut

	holder          *lease.Holder
	mount           *coherence.Core // nil if there is no mount
	kernel          *kernel
	readers         waitQueue // wakes waiting readers
	work            waitQueue
	hasLease        bool
	mustDropCaches  bool
	oldPages        []meta.Ino    // their attributes are dropped, and their pages are being dropped
	dropAt          time.Duration // time at which the caches are dropped
	leaseEnd        time.Duration
	guardedLeaseEnd time.Duration    // newest end of a lease that the guard knows
	lookups         map[meta.Ino]int // look-ups that were answered or are being answered
	marks           coherence.LongTTLDentryTable
	files           map[meta.Ino]*unflushedFile
	proposals       map[uint64]*proposalOutcome // current proposals with their outcome; nil if it is unknown
	seq             uint64
	tail            pendingAppends
	idle            idleTracker
	kept            keptCache
	thawedAt        time.Duration // end of the last freeze
	// movedUntil is the time until which an inode counts as just renamed by others; the entry 0 is for any inode.
	movedUntil      map[meta.Ino]time.Duration
	unsettledMoves  map[meta.Ino]int            // by inode
	lastFake        meta.Ino                    // the last fake inode number that was given to a rename
	lostLeases      int                         // number of leases that ran out
	endedLeases     int                         // number of leases that have ended for any reason
	pendingNotifies map[uint64]coherence.Notify // notifies that have not returned
}

func newPeer(s *sim, n int, mounted bool) *peer {
	p := &peer{
		sim:             s,
		number:          n,
		id:              cluster.PeerID{byte(n + 1)},
		session:         uint64(n + 1),
		leader:          -1,
		rate:            1 + (s.rng.Float64()-0.5)*0.045,
		offset:          s.between(0, time.Hour),
		holder:          lease.NewHolder(mounted, uint64(n)*1000+1),
		movedUntil:      map[meta.Ino]time.Duration{},
		unsettledMoves:  map[meta.Ino]int{},
		lastFake:        1 << 32,
		lookups:         map[meta.Ino]int{},
		files:           map[meta.Ino]*unflushedFile{},
		proposals:       map[uint64]*proposalOutcome{},
		pendingNotifies: map[uint64]coherence.Notify{},
		kept:            keptCache{pins: map[meta.Ino]int{}, dropping: map[meta.Ino]int{}},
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
	return p.offset + time.Duration(float64(p.sim.now)*p.rate)
}

// waitWhileFrozen suspends a process of the daemon while the daemon is frozen.
func (p *peer) waitWhileFrozen() {
	for p.inbox.frozen {
		p.sim.wait(&p.thaw)
	}
}

// sleep is a sleep inside the daemon.
func (p *peer) sleep(d time.Duration) {
	p.sim.sleep(d)
	p.waitWhileFrozen()
}

// spendTime is a mostly short piece of work of the daemon.
func (p *peer) spendTime() {
	d := p.sim.between(0, 50*time.Microsecond)
	if p.sim.chance(16) {
		d = p.sim.between(0, 5*time.Millisecond)
	}
	p.sleep(d)
}

func (p *peer) freeze() {
	p.sim.tracef("peer %d freezes", p.number)
	p.inbox.frozen = true
}

func (p *peer) unfreeze() {
	if !p.inbox.frozen {
		return
	}
	p.sim.tracef("peer %d goes on", p.number)
	p.inbox.frozen = false
	p.thawedAt = p.sim.now
	p.sim.wakeAll(&p.thaw)
	held := p.inbox.held
	p.inbox.held = nil
	for _, deliver := range held {
		deliver()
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
		if p.leadership != nil && p.leadership.term < term {
			p.leadership = nil
		}
	}
	if leader >= 0 && leader != p.leader {
		p.leader = leader
		p.holder.LeaderChanged()
		p.sim.wakeAll(&p.work)
	}
}

// deliver reports that the log is committed up to index.
func (p *peer) deliver(index uint64) {
	if index > p.knownCommit {
		p.knownCommit = index
		p.sim.wakeAll(&p.committed)
	}
}

// applyLog applies the log.
func (p *peer) applyLog() {
	for {
		for p.applied >= p.knownCommit {
			p.sim.wait(&p.committed)
			p.waitWhileFrozen()
		}

		p.spendTime()
		if p.needsSnapshot && p.knownCommit > p.applied+1 {
			p.installSnapshot()
		}
		if p.applied >= p.knownCommit {
			continue
		}

		entry := p.sim.history.log[p.applied]
		if p.prepared != nil && p.prepared != entry {
			p.mount.Unprepare()
			p.sim.wakeAll(&p.readers)
		}
		p.prepared = nil
		p.applied++
		p.recordOutcome(entry)

		if p.mount != nil {
			effect := entry.effect
			effect.ShowsEarlier = effect.ShowsEarlier && p.sim.opts.Break != AnswerRefusals
			if p.sim.opts.Break == ForgetParents {
				effect.Attrs = slices.DeleteFunc(slices.Clone(effect.Attrs), func(i meta.Ino) bool {
					return i < firstIno
				})
			}
			p.sim.tracef("mount %d applies %d, acknowledged %v", p.number, p.applied, p.mount.Acked())
			p.mount.Apply(effect)
			p.expireIfNamesOutdated()
			p.reportRename(effect)
		}

		p.sim.wakeAll(&p.readers)
		p.sim.wakeAll(&p.work)
	}
}

// prepare prepares an entry that may never be committed.
func (p *peer) prepare(l *leader, entry *logEntry) {
	if p.mount == nil || p.term != l.term || p.needsSnapshot || entry.effect.Index != p.applied+1 ||
		p.knownCommit > p.applied {
		return
	}
	p.prepared = entry
	p.preparedBy = l
	p.preparedReported = false
	p.sim.tracef("mount %d prepares %d", p.number, entry.effect.Index)
	p.mount.Prepare(entry.effect)
	p.expireIfNamesOutdated()
	p.sim.wakeAll(&p.readers)
	p.sim.wakeAll(&p.work)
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
	p.sim.send(p.number, l.peer.number, func() {
		if l.peer.leadership == l {
			l.table.HandlePrepareAck(l.peer.clock(), p.id, e)
			l.sendLeaseMessages()
		}
	})
}

// proposalOutcome is the result of a proposal. index is the entry from which it is known, which may be a repeat.
type proposalOutcome struct {
	entry *logEntry
	index uint64
}

// recordOutcome stores the result of an entry that was proposed here.
func (p *peer) recordOutcome(entry *logEntry) {
	if outcome, isOwn := p.proposals[entry.seq]; !isOwn || outcome != nil || entry.session != p.session {
		return
	}
	if entry.repeat != nil {
		p.proposals[entry.seq] = &proposalOutcome{entry.repeat, entry.effect.Index}
	} else {
		p.proposals[entry.seq] = &proposalOutcome{entry, entry.effect.Index}
	}
}

// installSnapshot replaces the state by a snapshot of all entries that this peer knows to be committed.
func (p *peer) installSnapshot() {
	p.needsSnapshot = false
	p.sim.tracef("peer %d installs a snapshot of %d", p.number, p.knownCommit)

	for _, entry := range p.sim.history.log[p.applied:p.knownCommit] {
		if !p.sim.opts.RealMachine { // with RealMachine, the peer proposes again
			p.recordOutcome(entry)
		}
	}

	p.applied = p.knownCommit
	p.holder.SnapshotInstalled(p.applied)
	p.prepared = nil
	if p.mount != nil {
		p.mount.Reset(p.applied)
		p.markMoved(0)
		p.loseLease()
		p.kept.keepsNames = p.kept.keepsNames && p.sim.opts.Break == KeepOverSnapshot
	}
	p.sim.wakeAll(&p.readers)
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
		if !p.mustDropCaches && p.clock() >= p.kept.shortNamesEnd {
			p.hasLease = true
			p.leaseEnd = p.holder.Until()
			p.guardedLeaseEnd = p.guardDeadline()
			p.mount.LeaseGranted()
			p.sim.wakeAll(&p.readers)
		}
	case lease.Lost:
		if p.hasLease || !p.mustDropCaches {
			p.sim.tracef("peer %d lost its lease; open notifies %v; acknowledged %v of %d",
				p.number, p.openNotifies(), p.mount.Acked(), p.applied)
			for _, c := range p.sim.clients {
				if c.current != nil {
					p.sim.tracef("%v, so far %v", c.current, c.current.observations)
				}
			}
			p.lostLeases++
			p.loseLease()
		}
	}
}

// loseLease stops the answers. Replies in flight must land before the caches are dropped, or they would survive that.
func (p *peer) loseLease() {
	if p.hasLease {
		p.kept.keepsNames = p.kept.dirDropDoneFor == p.leaseEnd
		if p.kept.keepsNames {
			p.kept.shortNamesEnd = p.clock() + coherence.DeliverySlack + coherence.NameValidity
		}
	}
	p.hasLease = false
	p.leaseEnd = 0
	p.mustDropCaches = true
	p.endedLeases++
	p.dropAt = p.clock() + coherence.DeliverySlack
	if p.sim.opts.OldKernel {
		p.dropAt += coherence.NameValidity
	}
	if p.sim.opts.Break == DropAtOnce {
		p.dropAt = 0
	}
	p.sim.wakeAll(&p.work)
}

func (p *peer) release(released lease.LogIndexSet) {
	p.holder.HandleRelease(lease.AllAckedChangesNotice{Released: released})
	if p.mount != nil {
		p.mount.Release(p.holder.Released())
	}
	p.sim.wakeAll(&p.readers)
}

// run is the loop of Driver.Run and of the replica's reports.
func (p *peer) run() {
	var reported lease.LogIndexSet
	for {
		p.sim.waitFor(&p.work, 20*time.Millisecond)
		p.waitWhileFrozen()

		now := p.clock()
		acked := lease.NewLogIndexSet(p.applied, nil)
		if p.mount != nil {
			p.checkLease()
			if p.sim.opts.Break != NoHold && p.sim.opts.Break != WaitForLocks {
				p.mount.Tick(now)
			}
			p.mount.Sweep(now)
			p.dropDirAttrsIfOverdue()
			p.dropCaches()
			p.dropOutdatedPages()
			p.watchUse()
			for _, n := range p.mount.TakeNotifies() {
				p.sim.start(func() { p.notify(n) })
			}
			acked = p.mount.Acked()
			p.reportPrepared()
		}

		if acked.Prefix != reported.Prefix || !slices.Equal(acked.Above, reported.Above) {
			reported = acked
			p.holder.SetAcked(acked, nil)
		}

		p.takeShortcut()
		if p.leader < 0 {
			continue
		}
		if r, due := p.holder.NextReport(p.clock()); due {
			to := p.sim.peers[p.leader]
			p.sim.send(p.number, to.number, func() {
				if l := to.leadership; l != nil {
					l.table.HandleReport(to.clock(), p.id, r)
					l.sendLeaseMessages()
				}
			})
		}
	}
}

// reportRename reports the inodes of a rename by another mount, as coherence.Driver does. Only a rename has two names.
func (p *peer) reportRename(c meta.Change) {
	if c.Session == p.session || len(c.Names) != 2 {
		return
	}
	for i, n := range c.Names {
		isRepeated := i > 0 && n.Child == c.Names[0].Child
		if !isRepeated && (!c.Local || p.lookups[n.Child] > 0) {
			p.markMoved(n.Child)
		}
	}
}

// isMoved reports whether an inode counts as renamed for a look-up that was asked at the given time.
func (p *peer) isMoved(ino meta.Ino, askedAt time.Duration) bool {
	for _, settled := range p.mount.TakeSettledRenames() {
		p.unsettledMoves[settled]--
	}
	return askedAt < p.movedUntil[0] || (askedAt < p.movedUntil[ino] && p.unsettledMoves[ino] > 0)
}

// markMoved is NoteRenamed of coherence.Kernel.
func (p *peer) markMoved(ino meta.Ino) {
	if p.sim.opts.Break != HideMoves {
		p.movedUntil[ino] = p.clock() + 10*time.Second
		p.unsettledMoves[ino]++
	}
}

// notify sends one notify to the kernel and waits until it returns. If the kernel does not know the inode, a reply with
// it may be in flight.
func (p *peer) notify(n coherence.Notify) {
	p.spendTime()
	if p.sim.opts.Break != KeepOldPages {
		p.mount.NotifyBegun(n.ID)
	}
	if p.sim.opts.Break == AcknowledgeAtOnce {
		p.mount.NotifyDone(n.ID)
	}
	if p.sim.opts.Break == ExpireAlways && n.Kind == coherence.InvalEntry && !p.sim.opts.OldKernel {
		p.kernel.epoch++
		p.mount.NotifyDone(n.ID)
		p.sim.wakeAll(&p.work)
		return
	}

	p.pendingNotifies[n.ID] = n
	p.sim.tracef("mount %d: notify %v", p.number, n)
	p.deliverNotify(n)
	p.sim.tracef("mount %d: notify %d is back", p.number, n.ID)
	delete(p.pendingNotifies, n.ID)
	p.mount.NotifyDone(n.ID)
	p.sim.wakeAll(&p.work)
}

func (p *peer) deliverNotify(n coherence.Notify) {
	if n.Kind == coherence.Evict {
		p.evict(n)
		return
	}
	for {
		p.sim.sleepInTransit()
		known := p.kernel.handleNotify(n)
		p.sim.sleepInTransit()
		p.waitWhileFrozen()
		if known || p.sim.opts.Break == NoRetry {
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
	if !p.mustDropCaches || p.clock() < p.dropAt {
		return
	}

	if p.kept.keepsNames {
		p.sim.leasesWithoutExpiry++
		p.guardedLeaseEnd = 0
	} else if !p.sim.opts.OldKernel {
		p.kernel.epoch++
	}
	inos := slices.Sorted(maps.Keys(p.lookups))
	for _, ino := range inos {
		p.kernel.invalInode(ino, false)
	}

	kept := p.filesToKeep()
	inos = slices.DeleteFunc(inos, func(ino meta.Ino) bool { return slices.Contains(kept, ino) })
	p.oldPages = append(p.oldPages, inos...)
	p.sim.start(func() {
		for _, ino := range inos {
			p.sim.sleep(p.sim.between(0, 20*time.Millisecond))
			p.waitWhileFrozen()
			p.kernel.invalInode(ino, true)
			i := slices.Index(p.oldPages, ino)
			p.oldPages = slices.Delete(p.oldPages, i, i+1)
		}
	})

	p.mustDropCaches = false
	p.mount.KeepPages(kept)
	p.mount.CachesDropped()
	p.expireIfNamesOutdated()
	if p.mustDropCaches {
		return
	}
	p.holder.State(p.clock())
	p.holder.Rejoin()
}

// hasOldPages reports whether the kernel may have outdated pages of a file from an earlier lease.
func (p *peer) hasOldPages(ino meta.Ino) bool {
	return p.mustAwaitPageDrop(ino) || p.mount.HasOutdatedPages(ino) || p.kept.dropping[ino] > 0
}

// mustAwaitPageDrop is hasOldPages for the files whose pages were not kept. All of them count as open.
func (p *peer) mustAwaitPageDrop(ino meta.Ino) bool {
	return ino >= firstIno && slices.Contains(p.oldPages, ino) && p.sim.opts.Break != TrustMtime
}

// guard is a process of its own, which continues while the daemon is frozen. It may be woken late.
func (p *peer) guard() {
	for {
		expire, wait := coherence.NextGuardStep(p.clock(), p.guardedLeaseEnd)
		if expire {
			p.kernel.epoch++
		}
		p.sim.sleep(wait + p.sim.between(0, coherence.GuardMargin/2))
	}
}

// openNotifies returns the notifies that have not returned.
func (p *peer) openNotifies() []coherence.Notify {
	return slices.SortedFunc(maps.Values(p.pendingNotifies), func(a, b coherence.Notify) int {
		return int(int64(a.ID - b.ID))
	})
}
