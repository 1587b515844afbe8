package sim

import (
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// kernel is the kernel of one mount: its caches, the locks that it holds while it asks the daemon, and the order of
// replies and notifies. It answers from its caches as long as their validity lasts, even if the daemon is frozen.
type kernel struct {
	*sim
	peer       *peer
	version    uint64 // counts received attributes and invalidations, like fuse_conn.attr_version
	evictions  uint64 // counts evictions, like fuse_conn.evict_ctr since Linux 6.13
	epoch      uint64
	names      map[entryKey]*dentry
	lookups    map[entryKey]*waitQueue // look-ups under a shared lock; a second one of the same name waits
	inodes     map[meta.Ino]*inode
	dirLocks   map[meta.Ino]*rwSemaphore
	renameLock rwSemaphore

	listings coherence.KernelListingValidator // belongs to the daemon
}

type entryKey struct {
	dir  meta.Ino
	name string
}

// dentry is a cached name. A rename moves it without a copy. After it was dropped it is unhashed.
type dentry struct {
	ino     meta.Ino // 0: the name does not exist
	version uint64
	until   time.Duration
	epoch   uint64
}

// inode is a cached inode with its page.
type inode struct {
	lookups     int
	attrVersion uint64 // kernel.version when the attributes were received or invalidated
	until       time.Duration
	invalid     bool
	version     uint64
	mtime       uint64
	page        *page // nil if it is not cached
	pageLease   int   // peer.endedLeases when the page was read
	folio       rwSemaphore
	used        int // number of calls on an open file
	opens       int // those of them that read or write
	list        listCache
}

// open counts the file as open until release is called.
func (n *inode) open() (release func()) {
	n.used++
	n.opens++
	return func() {
		n.used--
		n.opens--
	}
}

type page [blocksPerFile]objectVersion

func newKernel(p *peer) *kernel {
	k := &kernel{
		sim:      p.sim,
		peer:     p,
		version:  1,
		names:    map[entryKey]*dentry{},
		lookups:  map[entryKey]*waitQueue{},
		inodes:   map[meta.Ino]*inode{},
		dirLocks: map[meta.Ino]*rwSemaphore{},
	}
	for _, d := range directories {
		k.dirLocks[d] = &rwSemaphore{}
		k.inodes[d] = &inode{lookups: 1, invalid: true}
		p.lookups[d] = 1
	}
	if p.sim.opts.Appends {
		k.inodes[logIno] = &inode{lookups: 1, invalid: true, used: 1}
		p.lookups[logIno] = 1
	}
	return k
}

// sleepInTransit is the time that a request, reply or notify takes, which is mostly short.
func (s *sim) sleepInTransit() {
	d := s.between(0, 300*time.Microsecond)
	if s.chance(8) {
		d = s.between(0, s.lag)
	}
	s.sleep(d)
}

// lookupPurpose is the reason of a look-up.
type lookupPurpose uint8

const (
	forPath   lookupPurpose = iota // part of a path: the directory is locked shared
	forChange                      // a change of the name: the caller has locked the directory exclusively
	forRename                      // the same for a rename, which the daemon recognises
)

// checkPermission checks the mode of a directory, like fuse_permission. The kernel does that before it uses a name
// there, and again under the lock before it changes one.
func (k *kernel) checkPermission(dirs ...meta.Ino) {
	for _, dir := range dirs {
		k.attr(dir)
	}
}

// walk looks up a name. The returned dentry may have been dropped since.
func (k *kernel) walk(dir meta.Ino, name string, purpose lookupPurpose) *dentry {
	at := entryKey{dir, name}
	if d := k.revalidate(at, purpose); d != nil {
		return d
	}

	if purpose == forPath {
		k.lock(k.dirLocks[dir], false)
		defer k.unlock(k.dirLocks[dir], false)
	}
	for {
		if waiters := k.lookups[at]; waiters != nil {
			k.wait(waiters)
			continue
		}
		if d := k.revalidate(at, purpose); d != nil {
			return d
		}
		if k.lookups[at] == nil {
			break
		}
	}

	waiters := &waitQueue{}
	k.lookups[at] = waiters
	epoch := k.epoch
	stamp := k.stamp()
	k.sleepInTransit()
	r := k.peer.lookup(dir, name, purpose)
	k.sleepInTransit()
	if r.ino != 0 {
		k.addLookup(r.ino, r.attr, stamp)
	}

	d := &dentry{ino: r.ino, version: r.version, until: k.peer.clock() + r.valid, epoch: epoch}
	k.names[at] = d
	delete(k.lookups, at)
	k.wakeAll(waiters)
	return d
}

// revalidate returns the cached name if it may be used. If its validity has ended, it asks the daemon again, without a
// lock.
func (k *kernel) revalidate(at entryKey, purpose lookupPurpose) *dentry {
	d := k.names[at]
	if d == nil {
		return nil
	}
	if d.epoch < k.epoch {
		k.drop(at, d)
		return nil
	}
	if k.peer.clock() < d.until {
		return d
	}
	if d.ino == 0 {
		k.drop(at, d)
		return nil
	}

	stamp := k.stamp()
	k.sleepInTransit()
	r := k.peer.lookup(at.dir, at.name, purpose)
	k.sleepInTransit()
	if r.ino != d.ino {
		if r.ino != 0 {
			k.forget(r.ino, 1)
		}
		k.drop(at, d)
		return nil
	}

	k.addLookup(r.ino, r.attr, stamp)
	d.until = k.peer.clock() + r.valid
	if k.names[at] != d { // a rename has moved it meanwhile
		return &dentry{ino: d.ino, version: r.version}
	}
	d.version = r.version
	return d
}

// drop unhashes a dentry, unless that was done already.
func (k *kernel) drop(at entryKey, d *dentry) {
	if k.names[at] == d {
		delete(k.names, at)
	}
}

// requestStamp is a moment by which the kernel recognises overtaken replies. Replies with a zero stamp are always
// accepted.
type requestStamp struct{ version, evicted uint64 }

func (k *kernel) stamp() requestStamp { return requestStamp{k.version, k.evictions} }

// addLookup counts a look-up of an inode and stores its attributes, whose request has the given stamp.
func (k *kernel) addLookup(ino meta.Ino, attrs attrReply, stamp requestStamp) {
	n := k.inodes[ino]
	if n == nil {
		n = &inode{mtime: attrs.mtime}
		k.inodes[ino] = n
	}
	n.lookups++
	k.storeAttrs(n, attrs, stamp)
}

// storeAttrs stores attributes, unless the inode was invalidated since they were requested.
func (k *kernel) storeAttrs(n *inode, attrs attrReply, stamp requestStamp) {
	if stamp.version != 0 && n.attrVersion > stamp.version {
		return
	}
	changed := n.mtime != attrs.mtime
	n.version = attrs.version
	n.mtime = attrs.mtime
	n.until = k.peer.clock() + attrs.valid
	n.invalid = false
	if stamp.version != 0 && stamp.evicted != k.evictions && k.opts.Break != NoEvictions {
		n.invalid = true // the inode may have been evicted and cached again since
	}
	k.version++
	n.attrVersion = k.version
	if changed && !k.opts.NoAutoInval {
		k.dropPages(n)
	}
}

// dropPages waits for the page's lock, like invalidate_inode_pages2.
func (k *kernel) dropPages(n *inode) {
	if n.page == nil && !n.folio.exclusive {
		return
	}
	k.lock(&n.folio, true)
	n.page = nil
	k.unlock(&n.folio, true)
}

// forget tells the daemon that the kernel has dropped n look-ups of an inode.
func (k *kernel) forget(ino meta.Ino, n int) {
	k.start(func() {
		k.sleepInTransit()
		k.peer.waitWhileFrozen()
		k.peer.lookups[ino] -= n
		if k.peer.lookups[ino] == 0 {
			delete(k.peer.lookups, ino)
			k.peer.marks.Forget(ino)
		}
	})
}

// evict drops an inode and all its names, like memory pressure.
func (k *kernel) evict(ino meta.Ino) {
	n := k.inodes[ino]
	if n == nil || ino < firstIno || n.used > 0 || n.folio.exclusive || n.folio.shared > 0 || len(n.folio.queue) > 0 {
		return
	}
	for _, dir := range directories {
		for _, name := range names {
			at := entryKey{dir, name}
			if d := k.names[at]; d != nil && d.ino == ino {
				delete(k.names, at)
			}
		}
	}

	delete(k.inodes, ino)
	k.evictions++
	k.forget(ino, n.lookups)
}

// attr returns the version of the attributes. It asks the daemon if their validity has ended.
func (k *kernel) attr(ino meta.Ino) (uint64, bool) {
	n := k.inodes[ino]
	if n == nil {
		return 0, false
	}
	if !n.invalid && k.peer.clock() < n.until {
		return n.version, true
	}

	n.used++
	defer func() { n.used-- }()
	stamp := k.stamp()
	k.sleepInTransit()
	r := k.peer.getattr(ino)
	k.sleepInTransit()
	k.storeAttrs(n, r, stamp)
	return r.version, true
}

// read returns the page of a file.
func (k *kernel) read(ino meta.Ino) (page, bool) {
	n := k.inodes[ino]
	if n == nil {
		return page{}, false
	}
	defer n.open()()
	if !k.opts.NoAutoInval {
		k.attr(ino) // AUTO_INVAL_DATA
	}
	if n.page != nil {
		return *n.page, true
	}

	k.lock(&n.folio, true)
	if n.page == nil {
		k.sleepInTransit()
		got := k.peer.read(ino)
		k.sleepInTransit()
		n.page = &got
		n.pageLease = k.peer.endedLeases
	}
	got := *n.page
	k.unlock(&n.folio, true)
	return got, true
}

// write changes a block through the page cache.
func (k *kernel) write(w *blockWrite) bool {
	n := k.inodes[w.ino]
	if n == nil {
		return false
	}
	n.used++
	defer func() { n.used-- }()

	k.lock(&n.folio, true)
	if n.page != nil {
		n.page[w.block] = objectVersion{write: w}
	}
	k.sleepInTransit()
	k.peer.write(w)
	k.sleepInTransit()
	k.unlock(&n.folio, true)

	k.version++
	n.attrVersion = k.version
	n.invalid = true
	return true
}

// list reads a directory with the attributes of its entries, and caches them.
func (k *kernel) list(dir meta.Ino) uint64 {
	k.lock(k.dirLocks[dir], false)
	defer k.unlock(k.dirLocks[dir], false)
	stamp := k.stamp()
	k.sleepInTransit()
	r := k.peer.readdirplus(dir)
	k.sleepInTransit()
	k.cacheEntries(dir, r, stamp)
	return r.version
}

// cacheEntries caches the entries of a listing. It waits for the look-ups of their names, like fuse_direntplus_link.
func (k *kernel) cacheEntries(dir meta.Ino, r listReply, stamp requestStamp) {
	for _, e := range r.entries {
		at, epoch := entryKey{dir, e.name}, k.epoch // the current epoch, not that of the request
		for k.lookups[at] != nil {
			k.wait(k.lookups[at])
		}
		d := k.names[at]
		if d == nil || d.ino != e.ino {
			d = &dentry{ino: e.ino}
			k.names[at] = d
		}
		d.version = e.version
		d.until = k.peer.clock() + e.valid
		d.epoch = epoch
		k.addLookup(e.ino, e.attr, stamp)
	}
}

// invalidateAttrs invalidates attributes, as the kernel does after its own changes of names.
func (k *kernel) invalidateAttrs(inos ...meta.Ino) {
	for _, ino := range inos {
		if n := k.inodes[ino]; n != nil {
			n.invalid = true
		}
	}
}

// invalInode is FUSE_NOTIFY_INVAL_INODE. It returns false if the kernel does not know the inode.
func (k *kernel) invalInode(ino meta.Ino, pages bool) bool {
	n := k.inodes[ino]
	if n == nil {
		return false
	}
	k.version++
	n.attrVersion = k.version
	n.invalid = true
	k.invalListing(ino, pages)
	if pages {
		k.dropPages(n)
	}
	return true
}

// invalEntry is FUSE_NOTIFY_INVAL_ENTRY. It reports whether the name was cached.
func (k *kernel) invalEntry(dir meta.Ino, name string) (dropped bool) {
	k.lock(k.dirLocks[dir], true)
	at := entryKey{dir, name}
	if d := k.names[at]; d != nil {
		k.invalidateAttrs(dir)
		k.drop(at, d)
		dropped = true
	}
	k.unlock(k.dirLocks[dir], true)
	return dropped
}

// handleNotify processes a notify.
func (k *kernel) handleNotify(n coherence.Notify) bool {
	switch n.Kind {
	case coherence.InvalAttr, coherence.InvalBytes:
		return k.invalInode(n.Ino, n.Kind == coherence.InvalBytes)
	case coherence.InvalEntry:
		if k.invalEntry(n.Ino, n.Name) {
			k.peer.mount.NameDropped(n.ID)
		}
	}
	return true
}
