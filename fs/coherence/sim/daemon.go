package sim

import (
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// The handlers of a mount's requests. They behave like the FUSE front end, vfs and coherence.Driver together. They run
// between the transit of a request and that of its reply.

// attrReply is attributes in a reply to the kernel.
type attrReply struct {
	version uint64
	mtime   uint64
	valid   time.Duration
}

// nameReply is the reply to LOOKUP, CREATE and LINK.
type nameReply struct {
	failed  bool
	ino     meta.Ino
	version uint64
	valid   time.Duration
	attr    attrReply
	entry   *logEntry // of a change
}

type listReply struct {
	version uint64
	entries []listEntry // entries with attributes
}

type listEntry struct {
	name    string
	ino     meta.Ino
	version uint64
	valid   time.Duration
	attr    attrReply
}

// unflushedFile is the writes of one inode that other mounts cannot see yet.
type unflushedFile struct {
	dirty    [blocksPerFile]*blockWrite
	flushing [blocksPerFile]*blockWrite // being committed
	busy     bool
	done     waitQueue
}

// readVisible is Driver.Read. It runs fn on the state that may be shown now, and returns until when the kernel may
// cache the answer; 0 forbids it.
func (p *peer) readVisible(obj coherence.CachedObject, fn func(at uint64)) (until time.Duration) {
	read := coherence.NewRetriableObjectRead(obj)
	for {
		at, cache := p.awaitView(obj, read)
		fn(at)
		p.spendTime()
		if until, ok := p.validity(obj, cache); ok {
			return until
		}
	}
}

func (p *peer) awaitView(obj coherence.CachedObject, read *coherence.RetriableObjectRead) (at uint64, cache bool) {
	for {
		p.markUsed()
		if (p.hasLease && p.clock() < p.leaseEnd) || p.sim.opts.Break == IgnoreLease {
			switch decision := p.mount.Answer(read); {
			case p.sim.opts.Break == ReadApplied:
				return p.applied, true
			case decision.Wait &&
				(p.sim.opts.Break == NoWait || (p.sim.opts.Break == ShowPrepared && p.prepared != nil)):
				return p.applied, false
			case !decision.Wait:
				if decision.At > p.applied || decision.At < p.mount.Floor() {
					p.sim.checker.fail("peer %d reads %v at %d, outside of %d to %d",
						p.number, obj, decision.At, p.mount.Floor(), p.applied)
				}
				return decision.At, decision.Cache || p.sim.opts.Break == CacheOld
			}
		}
		p.sim.waitFor(&p.readers, time.Second)
		p.waitWhileFrozen()
	}
}

func (p *peer) validity(obj coherence.CachedObject, cache bool) (until time.Duration, ok bool) {
	p.markUsed()
	now := p.clock()
	if p.sim.opts.Break == IgnoreLease {
		return now + 10*time.Second, true
	}

	if !p.hasLease || now >= p.leaseEnd {
		return 0, false
	}
	if !cache || (!p.mount.IsClean(obj) && p.sim.opts.Break != CacheOld && p.sim.opts.Break != ReadApplied) {
		return 0, true
	}
	if (obj.IsAttr() && p.hasOldPages(obj.Ino())) || p.isGateClosed(obj) {
		return 0, true
	}

	if obj.IsAttr() && obj.Ino() < firstIno && p.kept.dirDropBegunFor == p.leaseEnd {
		return 0, true
	}

	until = p.leaseEnd
	if p.sim.opts.Guard && (!isNameless(obj) || p.sim.opts.Break == NoGuard) {
		until = max(until, now+coherence.Validity(obj, now, p.leaseEnd, true))
	}

	if dir, ok := dirOf(obj); ok {
		mayCache := p.mount.MayCacheNames(dir)
		if !mayCache && p.sim.opts.Break != CacheContended {
			return 0, true
		}
		if !p.sim.opts.SlowNames {
			until = min(until, now+coherence.NameValidity)
		}
		if mayCache {
			p.mount.RecordCachedName(dir, until)
		}
		if mayCache && obj == coherence.List(dir) {
			p.mount.RecordListing(dir, now)
		}
	}

	if p.sim.opts.Break == LongValidity {
		until += 5 * time.Second
	}
	return until, true
}

func (p *peer) isGateClosed(obj coherence.CachedObject) bool {
	return p.mount.IsBarrierClosed(obj) && p.sim.opts.Break != NoGate
}

// replyValidity returns until when the kernel may cache an answer in the reply to a change; 0 forbids it. It never
// waits, because the kernel has locked the caller's directory.
func (p *peer) replyValidity(obj coherence.CachedObject) time.Duration {
	if !p.hasLease || p.clock() >= p.leaseEnd {
		return 0
	}
	d := p.mount.Read(obj)
	if d.Wait {
		return 0
	}
	until, _ := p.validity(obj, d.Cache)
	return until
}

// timeLeft converts a time to a validity. Call it as late as possible.
func (p *peer) timeLeft(until time.Duration) time.Duration { return max(0, until-p.clock()) }

// timeLeftInLease is timeLeft for an answer that was read under a lease, which may have ended since.
func (p *peer) timeLeftInLease(lease int, until time.Duration) time.Duration {
	if p.endedLeases != lease && p.sim.opts.Break != OutlastLease {
		return 0
	}
	return p.timeLeft(until)
}

// lookup returns the inode under a name. A rename gets a fake inode number for an inode that others have just renamed.
func (p *peer) lookup(dir meta.Ino, name string, purpose lookupPurpose) (r nameReply) {
	askedAt := p.clock()
	p.waitWhileFrozen()
	p.mount.BeginLookup(dir)
	defer p.mount.EndLookup(dir, p.clock)

	var v objectVersion
	lease := p.endedLeases
	changes := p.mount.NameChanges()
	until := p.readVisible(coherence.Entry(dir, name), func(at uint64) {
		v = p.sim.history.versionAt(coherence.Entry(dir, name), at)
	})
	r.ino, r.version = v.ino, v.index
	r.valid = p.timeLeft(until)
	if r.ino != 0 {
		if p.sim.opts.Break != CountLate {
			// Count it before its attributes are read: a later invalidation then waits until the kernel knows it.
			p.lookups[r.ino]++
		}
		r.attr = p.attrs(r.ino, p.sim.opts.Break == ValidTooEarly)
		if p.sim.opts.Break == ValidTooEarly {
			p.sleep(p.sim.between(0, 100*time.Millisecond))
		}
		if p.sim.opts.Break == CountLate {
			p.sleep(p.sim.between(0, 3*time.Millisecond))
			p.lookups[r.ino]++
		}
	}

	if p.sim.opts.Break != ValidTooEarly {
		r.valid = p.timeLeftInLease(lease, until)
	}
	if p.mayWaitForPages(r.ino) {
		r.valid = 0
	}

	// With a count of one, the kernel knows no other name of the inode.
	if r.ino != 0 && purpose == forRename && p.isMoved(r.ino, askedAt) && p.lookups[r.ino] > 1 {
		p.lookups[r.ino]--
		p.lastFake++
		r.ino = p.lastFake
		r.valid = 0
		p.lookups[r.ino]++
	}

	p.grantLongName(&r, entryKey{dir, name}, changes)
	return r
}

// mayWaitForPages reports whether a file is open, so that new attributes may make the kernel wait for its page.
func (p *peer) mayWaitForPages(ino meta.Ino) bool {
	n := p.kernel.inodes[ino]
	return n != nil && n.opens > 0 && p.sim.opts.Break != NameOpenFiles
}

func (p *peer) getattr(ino meta.Ino) attrReply {
	p.waitWhileFrozen()
	r := p.attrs(ino, true)
	for p.mustAwaitPageDrop(ino) || p.isGateClosed(coherence.Attr(ino)) {
		p.sleep(time.Millisecond)
	}
	return r
}

// attrs reads attributes. If they must not be shown yet, it waits. Replies that hold a directory's lock must not wait:
// they get the attributes without validity, so that the kernel asks again before it shows them.
func (p *peer) attrs(ino meta.Ino, wait bool) (r attrReply) {
	obj := coherence.Attr(ino)
	if !wait && p.hasLease && p.mount.Read(obj).Wait {
		v := p.sim.history.versionAt(obj, p.applied)
		return attrReply{version: v.index, mtime: v.mtime}
	}

	var v objectVersion
	until := p.readVisible(obj, func(at uint64) { v = p.sim.history.versionAt(obj, at) })
	return attrReply{v.index, v.mtime, p.timeLeft(until)}
}

func (p *peer) readdirplus(dir meta.Ino) (r listReply) {
	p.waitWhileFrozen()
	lease := p.endedLeases
	until := p.readVisible(coherence.List(dir), func(at uint64) {
		r.version = p.sim.history.versionAt(coherence.List(dir), at).index
		r.entries = nil
		for _, name := range names {
			if v := p.sim.history.versionAt(coherence.Entry(dir, name), at); v.ino != 0 {
				r.entries = append(r.entries, listEntry{name: name, ino: v.ino, version: v.index})
			}
		}
	})

	// Of a changing or long name the kernel gets only the name.
	r.entries = slices.DeleteFunc(r.entries, func(e listEntry) bool {
		return p.marks.Has(e.ino) || !p.mount.IsClean(coherence.List(dir)) ||
			!p.mount.IsClean(coherence.Entry(dir, e.name))
	})
	for i := range r.entries {
		p.lookups[r.entries[i].ino]++
	}

	if p.sim.opts.SnapshotInListing && until > 0 && len(r.entries) > 0 {
		p.sim.tracef("peer %d will need a snapshot", p.number)
		p.needsSnapshot = true
		p.sleep(p.sim.between(0, coherence.DeliverySlack))
	}

	for i := range r.entries {
		r.entries[i].attr = p.attrs(r.entries[i].ino, false)
	}
	for i := range r.entries {
		r.entries[i].valid = p.timeLeftInLease(lease, until)
	}

	r.entries = slices.DeleteFunc(r.entries, func(e listEntry) bool {
		isOpen := p.mayWaitForPages(e.ino)
		if isOpen {
			p.lookups[e.ino]--
		}
		return isOpen
	})
	return r
}

// read returns a page. The mount's own writes are an overlay until the state contains them.
func (p *peer) read(ino meta.Ino) (got page) {
	p.waitWhileFrozen()
	p.readVisible(coherence.Bytes(ino), func(at uint64) {
		f := p.files[ino]
		for b := range blocksPerFile {
			got[b] = p.sim.history.versionAt(blockKey{ino, b}, at)
			if f == nil {
				continue
			}
			if w := f.flushing[b]; w != nil && (w.index == 0 || w.index > at || p.sim.opts.Break == OverlayLong) {
				got[b] = objectVersion{write: w}
			}
			if w := f.dirty[b]; w != nil {
				got[b] = objectVersion{write: w}
			}
		}
	})
	p.sim.tracef("mount %d: page of %d is %v", p.number, ino, got)
	return got
}

// write stores a write until the file is flushed. It waits only after a rest.
func (p *peer) write(w *blockWrite) {
	p.waitWhileFrozen()
	p.wake()
	f := p.files[w.ino]
	if f == nil {
		f = &unflushedFile{}
		p.files[w.ino] = f
	}
	if old := f.dirty[w.block]; old != nil {
		old.replacedBy = w
	}
	f.dirty[w.block] = w
}

// flush makes all writes of a file visible together. It returns the commit, or nil if there were no writes.
func (p *peer) flush(ino meta.Ino) *logEntry {
	p.waitWhileFrozen()
	f := p.files[ino]
	if f == nil {
		return nil
	}
	for f.busy {
		p.sim.wait(&f.done)
	}
	if f.dirty == [blocksPerFile]*blockWrite{} {
		return nil
	}

	f.busy = true
	f.flushing = f.dirty
	f.dirty = [blocksPerFile]*blockWrite{}
	c := &change{kind: opCommit, ino: ino}
	for _, w := range f.flushing {
		if w != nil {
			c.writes = append(c.writes, w)
		}
	}

	entry := p.propose(c)
	if p.sim.opts.Break == OverlayLong {
		p.sleep(20 * time.Millisecond)
	}

	f.busy = false
	f.flushing = [blocksPerFile]*blockWrite{}
	if f.dirty == [blocksPerFile]*blockWrite{} {
		delete(p.files, ino)
	}
	p.sim.wakeAll(&f.done)
	return entry
}

// hold notes that the daemon has a request for which the kernel locks directories.
func (p *peer) hold(dirs ...meta.Ino) (end func()) {
	if p.sim.opts.Break == NoHold {
		return func() {}
	}
	p.markUsed()
	dirs = slices.Compact(slices.Sorted(slices.Values(dirs)))
	p.mount.Hold(dirs...)
	p.sim.wakeAll(&p.work)
	return func() { p.mount.Unhold(dirs...) }
}

// proposeAndReply proposes a change of names or attributes, and returns the reply when the change is released.
func (p *peer) proposeAndReply(c *change) (r nameReply) {
	p.waitWhileFrozen()
	var heldDirs []meta.Ino
	switch {
	case c.kind == opRename:
		heldDirs = []meta.Ino{c.dir, c.dir2}
	case c.kind != opChmod:
		heldDirs = []meta.Ino{c.dir}
	case c.ino < firstIno:
		heldDirs = []meta.Ino{c.ino}
	}

	defer p.hold(heldDirs...)()
	p.mount.BeginNameChange(c.entries()...)
	defer p.mount.EndNameChange(c.entries()...)
	if nameObj := coherence.Entry(c.dir, c.name); c.kind == opRename && p.sim.opts.Break == LookAhead {
		if v := p.sim.history.versionAt(nameObj, p.applied); v.ino == 0 {
			return nameReply{
				failed: true,
				entry:  &logEntry{change: c, failed: true, observations: []observation{{nameObj, v.index, nil}}},
			}
		}
	}

	entry := p.propose(c)
	r.entry = entry
	r.failed = entry.failed
	if r.failed {
		return r
	}
	if names := c.entries(); c.kind == opRename {
		p.marks.Renamed(names[0], names[1], false)
	}

	var until time.Duration
	if c.kind == opCreate || c.kind == opLink {
		nameObj := coherence.Entry(c.dir, c.name)
		p.lookups[entry.ino]++
		v := p.sim.history.versionAt(nameObj, p.applied)
		r.ino, r.version = entry.ino, entry.effect.Index
		if v.index == entry.effect.Index && !p.mayWaitForPages(entry.ino) {
			until = p.replyValidity(nameObj)
		}
	}

	if entry.ino != 0 || c.kind == opChmod {
		v := p.sim.history.versionAt(coherence.Attr(max(entry.ino, c.ino)), entry.effect.Index)
		r.attr = attrReply{version: v.index, mtime: v.mtime}
		if c.kind == opCreate {
			r.attr = p.createdAttrs(entry)
		}
		if p.sim.opts.Break == KeepAttrs {
			r.attr.valid = p.timeLeft(p.leaseEnd)
		}
	}
	r.valid = p.timeLeft(until)
	return r
}

// createdAttrs returns the attributes for the reply to a create. The kernel accepts them without a check. That is safe
// if it does not know the inode, because an invalidation then waits. But it may know a changed inode by another name.
func (p *peer) createdAttrs(create *logEntry) attrReply {
	obj := coherence.Attr(create.ino)
	v := p.sim.history.versionAt(obj, p.applied)
	r := attrReply{version: v.index, mtime: v.mtime}
	if v.index == create.effect.Index || p.sim.opts.Break == AlwaysFresh {
		r.valid = p.timeLeft(p.replyValidity(obj))
	}
	return r
}

// propose sends a change to the leader, and returns when it is applied here and released.
func (p *peer) propose(c *change) *logEntry {
	p.seq++
	seq := p.seq
	c.session = p.session
	c.seq = seq
	p.proposals[seq] = nil
	c.low = seq
	for other := range p.proposals {
		c.low = min(c.low, other)
	}

	retryAt := p.sim.now
	for {
		outcome := p.proposals[seq]
		if outcome == nil && p.sim.now >= retryAt {
			retryAt = p.sim.now + retryPropose
			p.send(c)
		}
		if outcome != nil && p.isReleased(outcome) {
			delete(p.proposals, seq)
			return outcome.entry
		}
		p.sim.waitFor(&p.readers, retryPropose)
		p.waitWhileFrozen()
	}
}

func (p *peer) isReleased(outcome *proposalOutcome) bool {
	released := p.holder.Released()
	return released.Has(outcome.index) || p.sim.opts.Break == NoReleaseWait
}

func (p *peer) send(c *change) {
	if p.leader < 0 {
		return
	}
	to := p.sim.peers[p.leader]
	p.sim.network.send(p.number, to.number, func() {
		if to.leadership != nil {
			p.sim.append(to.leadership, c)
		}
	})
}

// isNameless reports whether programs can read obj without looking up a name. That holds for the inodes that exist from
// the beginning.
func isNameless(obj coherence.CachedObject) bool {
	return obj.IsAttr() && (obj.Ino() < firstIno || obj == logAttr)
}

// dirOf returns the directory whose names an object describes.
func dirOf(key any) (dir meta.Ino, ok bool) {
	dir, ok = nameObjects[key]
	return dir, ok
}

var nameObjects = func() map[any]meta.Ino {
	m := map[any]meta.Ino{}
	for _, dir := range directories {
		m[coherence.List(dir)] = dir
		for _, name := range names {
			m[coherence.Entry(dir, name)] = dir
		}
	}
	return m
}()
