package sim

import (
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// The handlers of a mount's requests. They behave like the FUSE front end, vfs and coherence.Driver together. They run
// between two travels of the calling kernel.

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
	did     *logEntry // of a change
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
	dirty    [blocks]*blockWrite
	flushing [blocks]*blockWrite // being committed
	busy     bool
	done     waitQueue
}

// readVisible is Driver.Read. It runs fn on the state that may be shown now, and returns until when the kernel may
// cache the answer; 0 forbids it.
func (p *peer) readVisible(obj coherence.CachedObject, fn func(at uint64)) (until time.Duration) {
	q := coherence.NewRetriableObjectRead(obj)
	for {
		at, cache := p.awaitView(obj, q)
		fn(at)
		p.spendTime()
		if until, ok := p.validity(obj, cache); ok {
			return until
		}
	}
}

func (p *peer) awaitView(obj coherence.CachedObject, q *coherence.RetriableObjectRead) (at uint64, cache bool) {
	for {
		p.markUsed()
		if (p.held && p.clock() < p.until) || p.s.opts.Break == IgnoreLease {
			switch d := p.mount.Answer(q); {
			case p.s.opts.Break == ReadApplied:
				return p.applied, true
			case d.Wait && (p.s.opts.Break == NoWait || (p.s.opts.Break == ShowPrepared && p.prepared != nil)):
				return p.applied, false
			case !d.Wait:
				if d.At > p.applied || d.At < p.mount.Floor() {
					p.s.checker.fail("peer %d reads %v at %d, outside of %d to %d",
						p.n, obj, d.At, p.mount.Floor(), p.applied)
				}
				return d.At, d.Cache || p.s.opts.Break == CacheOld
			}
		}
		p.s.waitFor(&p.readers, time.Second)
		p.waitWhileFrozen()
	}
}

func (p *peer) validity(obj coherence.CachedObject, cache bool) (until time.Duration, ok bool) {
	p.markUsed()
	now := p.clock()
	if p.s.opts.Break == IgnoreLease {
		return now + 10*time.Second, true
	}

	if !p.held || now >= p.until {
		return 0, false
	}
	if !cache || (!p.mount.IsClean(obj) && p.s.opts.Break != CacheOld && p.s.opts.Break != ReadApplied) {
		return 0, true
	}
	if (obj.IsAttr() && p.hasOldPages(obj.Ino())) || p.isGateClosed(obj) {
		return 0, true
	}

	until = p.until
	if p.s.opts.Guard && (!isNameless(obj) || p.s.opts.Break == NoGuard) {
		until = max(until, now+coherence.Validity(obj, now, p.until, true))
	}

	if dir, ok := dirOf(obj); ok {
		may := p.mount.MayCacheNames(dir)
		if !may && p.s.opts.Break != CacheContended {
			return 0, true
		}
		if !p.s.opts.SlowNames {
			until = min(until, now+coherence.NameValidity)
		}
		if may {
			p.mount.RecordCachedName(dir, until)
		}
		if may && obj == coherence.List(dir) {
			p.mount.RecordListing(dir, now)
		}
	}

	if p.s.opts.Break == LongValidity {
		until += 5 * time.Second
	}
	return until, true
}

func (p *peer) isGateClosed(obj coherence.CachedObject) bool {
	return p.mount.IsBarrierClosed(obj) && p.s.opts.Break != NoGate
}

// replyValidity returns until when the kernel may cache an answer in the reply to a change; 0 forbids it. It never
// waits, because the kernel has locked the caller's directory.
func (p *peer) replyValidity(obj coherence.CachedObject) time.Duration {
	if !p.held || p.clock() >= p.until {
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

// timeLeftInLease is formatTimeLeft for an answer that was read under a lease, which may have ended since.
func (p *peer) timeLeftInLease(lease int, until time.Duration) time.Duration {
	if p.leases != lease && p.s.opts.Break != OutlastLease {
		return 0
	}
	return p.timeLeft(until)
}

// lookup returns the inode under a name. A rename gets a fake inode number for an inode that others have just renamed.
func (p *peer) lookup(dir meta.Ino, name string, w lookupPurpose) (r nameReply) {
	asked := p.clock()
	p.waitWhileFrozen()
	p.mount.BeginLookup(dir)
	defer p.mount.EndLookup(dir, p.clock)

	var v objectVersion
	lease := p.leases
	changes := p.mount.NameChanges()
	until := p.readVisible(coherence.Entry(dir, name), func(at uint64) {
		v = p.s.world.at(coherence.Entry(dir, name), at)
	})
	r.ino, r.version = v.ino, v.index
	r.valid = p.timeLeft(until)
	if r.ino != 0 {
		if p.s.opts.Break != CountLate {
			// Count it before its attributes are read: a later invalidation then waits until the kernel knows it.
			p.lookups[r.ino]++
		}
		r.attr = p.attrs(r.ino, p.s.opts.Break == ValidTooEarly)
		if p.s.opts.Break == ValidTooEarly {
			p.sleep(p.s.between(0, 100*time.Millisecond))
		}
		if p.s.opts.Break == CountLate {
			p.sleep(p.s.between(0, 3*time.Millisecond))
			p.lookups[r.ino]++
		}
	}

	if p.s.opts.Break != ValidTooEarly {
		r.valid = p.timeLeftInLease(lease, until)
	}
	if p.mayWaitForPages(r.ino) {
		r.valid = 0
	}

	// With a count of one, the kernel knows no other name of the inode.
	if r.ino != 0 && w == forRename && asked < max(p.moved[0], p.moved[r.ino]) && p.lookups[r.ino] > 1 {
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
	return n != nil && n.opens > 0 && p.s.opts.Break != NameOpenFiles
}

func (p *peer) getattr(ino meta.Ino) attrReply {
	p.waitWhileFrozen()
	r := p.attrs(ino, true)
	for p.hasOldPages(ino) || p.isGateClosed(coherence.Attr(ino)) {
		p.sleep(time.Millisecond)
	}
	return r
}

// attrs reads attributes. If they must not be shown yet, it waits. Replies that hold a directory's lock must not wait:
// they get the attributes without validity, so that the kernel asks again before it shows them.
func (p *peer) attrs(ino meta.Ino, wait bool) (r attrReply) {
	obj := coherence.Attr(ino)
	if !wait && p.held && p.mount.Read(obj).Wait {
		v := p.s.world.at(obj, p.applied)
		return attrReply{version: v.index, mtime: v.mtime}
	}

	var v objectVersion
	until := p.readVisible(obj, func(at uint64) { v = p.s.world.at(obj, at) })
	return attrReply{v.index, v.mtime, p.timeLeft(until)}
}

func (p *peer) readdirplus(dir meta.Ino) (r listReply) {
	p.waitWhileFrozen()
	lease := p.leases
	until := p.readVisible(coherence.List(dir), func(at uint64) {
		r.version = p.s.world.at(coherence.List(dir), at).index
		r.entries = nil
		for _, name := range names {
			if v := p.s.world.at(coherence.Entry(dir, name), at); v.ino != 0 {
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

	if p.s.opts.Straddle && until > 0 && len(r.entries) > 0 {
		p.s.tracef("peer %d will need a snapshot", p.n)
		p.behind = true
		p.sleep(p.s.between(0, coherence.DeliverySlack))
	}

	for i := range r.entries {
		r.entries[i].attr = p.attrs(r.entries[i].ino, false)
	}
	for i := range r.entries {
		r.entries[i].valid = p.timeLeftInLease(lease, until)
	}

	r.entries = slices.DeleteFunc(r.entries, func(e listEntry) bool {
		open := p.mayWaitForPages(e.ino)
		if open {
			p.lookups[e.ino]--
		}
		return open
	})
	return r
}

// read returns a page. It lays the mount's own writes over the state until the state contains them.
func (p *peer) read(ino meta.Ino) (got page) {
	p.waitWhileFrozen()
	p.readVisible(coherence.Bytes(ino), func(at uint64) {
		f := p.files[ino]
		for b := range blocks {
			got[b] = p.s.world.at(blockKey{ino, b}, at)
			if f == nil {
				continue
			}
			if w := f.flushing[b]; w != nil && (w.index == 0 || w.index > at || p.s.opts.Break == OverlayLong) {
				got[b] = objectVersion{w: w}
			}
			if w := f.dirty[b]; w != nil {
				got[b] = objectVersion{w: w}
			}
		}
	})
	p.s.tracef("mount %d: page of %d is %v", p.n, ino, got)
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
		p.s.wait(&f.done)
	}
	if f.dirty == [blocks]*blockWrite{} {
		return nil
	}

	f.busy = true
	f.flushing = f.dirty
	f.dirty = [blocks]*blockWrite{}
	c := &change{kind: opCommit, ino: ino}
	for _, w := range f.flushing {
		if w != nil {
			c.writes = append(c.writes, w)
		}
	}

	a := p.propose(c)
	if p.s.opts.Break == OverlayLong {
		p.sleep(20 * time.Millisecond)
	}

	f.busy = false
	f.flushing = [blocks]*blockWrite{}
	if f.dirty == [blocks]*blockWrite{} {
		delete(p.files, ino)
	}
	p.s.wakeAll(&f.done)
	return a
}

// hold notes that the daemon has a request for which the kernel locks directories.
func (p *peer) hold(dirs ...meta.Ino) (end func()) {
	if p.s.opts.Break == NoHold {
		return func() {}
	}
	p.markUsed()
	dirs = slices.Compact(slices.Sorted(slices.Values(dirs)))
	p.mount.Hold(dirs...)
	p.s.wakeAll(&p.work)
	return func() { p.mount.Unhold(dirs...) }
}

// proposeAndReply proposes a change of names or attributes, and returns the reply when the change is released.
func (p *peer) proposeAndReply(c *change) (r nameReply) {
	p.waitWhileFrozen()
	var held []meta.Ino
	switch {
	case c.kind == opRename:
		held = []meta.Ino{c.dir, c.dir2}
	case c.kind != opChmod:
		held = []meta.Ino{c.dir}
	case c.ino < firstIno:
		held = []meta.Ino{c.ino}
	}

	defer p.hold(held...)()
	p.mount.BeginNameChange(c.entries()...)
	defer p.mount.EndNameChange(c.entries()...)
	if here := coherence.Entry(c.dir, c.name); c.kind == opRename && p.s.opts.Break == LookAhead {
		if v := p.s.world.at(here, p.applied); v.ino == 0 {
			return nameReply{
				failed: true,
				did:    &logEntry{change: c, failed: true, seen: []observation{{here, v.index, nil}}},
			}
		}
	}

	a := p.propose(c)
	r.did = a
	r.failed = a.failed
	if r.failed {
		return r
	}
	if names := c.entries(); c.kind == opRename {
		p.marks.Renamed(names[0], names[1], false)
	}

	var until time.Duration
	if c.kind == opCreate || c.kind == opLink {
		here := coherence.Entry(c.dir, c.name)
		p.lookups[a.ino]++
		v := p.s.world.at(here, p.applied)
		r.ino, r.version = a.ino, a.effect.Index

		if v.index == a.effect.Index && !p.mayWaitForPages(a.ino) {
			until = p.replyValidity(here)
		}
	}

	if a.ino != 0 || c.kind == opChmod {
		v := p.s.world.at(coherence.Attr(max(a.ino, c.ino)), a.effect.Index)
		r.attr = attrReply{version: v.index, mtime: v.mtime}
		if c.kind == opCreate {
			r.attr = p.createdAttrs(a)
		}
		if p.s.opts.Break == KeepAttrs {
			r.attr.valid = p.timeLeft(p.until)
		}
	}
	r.valid = p.timeLeft(until)
	return r
}

// createdAttrs returns the attributes for the reply to a create. The kernel accepts them without a check. That is safe
// if it does not know the inode, because an invalidation then waits. But it may know a changed inode by another name.
func (p *peer) createdAttrs(create *logEntry) attrReply {
	obj := coherence.Attr(create.ino)
	v := p.s.world.at(obj, p.applied)
	r := attrReply{version: v.index, mtime: v.mtime}
	if v.index == create.effect.Index || p.s.opts.Break == AlwaysFresh {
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
	p.calls[seq] = nil
	c.low = seq
	for other := range p.calls {
		c.low = min(c.low, other)
	}

	retryAt := p.s.now
	for {
		a := p.calls[seq]
		if a == nil && p.s.now >= retryAt {
			retryAt = p.s.now + retryPropose
			p.send(c)
		}
		if a != nil && p.isReleased(a) {
			delete(p.calls, seq)
			return a.did
		}
		p.s.waitFor(&p.readers, retryPropose)
		p.waitWhileFrozen()
	}
}

func (p *peer) isReleased(a *proposalOutcome) bool {
	released := p.holder.Released()
	return released.Has(a.index) || p.s.opts.Break == NoReleaseWait
}

func (p *peer) send(c *change) {
	if p.leader < 0 {
		return
	}
	to := p.s.peers[p.leader]
	p.s.network.send(p.n, to.n, func() {
		if to.leads != nil {
			p.s.append(to.leads, c)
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
