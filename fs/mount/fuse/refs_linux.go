package fuse

import (
	"math"
	"sync"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

const refShards = 16 // number of tables, so that look-ups do not share one lock

// kernelRefs counts the kernel's references to inodes.
type kernelRefs struct {
	ledger     *ledger.Ledger
	longNames  coherence.LongTTLDentryTable
	staleSizes staleSizeSet
	shards     [refShards]struct {
		mu      sync.Mutex
		byInode map[meta.Ino]inodeRef
	}
}

// inodeRef is the state of one inode that the kernel knows.
type inodeRef struct {
	count        uint64
	remoteChange *remotelyWrittenFile // nil until another mount changes the file's bytes
	dirReplies   *dirReplyTracker     // nil unless the inode is a directory
	record       *ledger.Record
	hadLinks     bool // the kernel has got a name of this file while it had several
	wasOpened    bool // it is a regular file that the kernel has opened through this daemon

	// count may be too high: an earlier daemon may have died before a reply, or during a FORGET
	isInherited       bool
	addedByThisDaemon bool   // by this daemon
	surplusRefs       uint64 // count when the kernel turned out not to know the inode
}

// remotelyWrittenFile is the state of an inode whose bytes another mount has changed.
type remotelyWrittenFile struct {
	notifiedAt  time.Time // of the last notify about the bytes
	refusedFrom int64     // 1 + the lowest offset at which mustFailPastEnd has failed a READ since then; 0: none
	kernelFileSizeTracker
}

var _ vfs.KernelRefs = (*kernelRefs)(nil)

// Add counts one more reference. Call it before reading the state for the reply, so that a notify in between finds the
// inode.
func (r *kernelRefs) Add(ino meta.Ino) {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byInode == nil {
		s.byInode = map[meta.Ino]inodeRef{}
	}

	ref := s.byInode[ino]
	ref.count++
	ref.addedByThisDaemon = true
	if ref.record == nil {
		ref.record = r.ledger.Add(ledger.RecordContent{Kind: ledger.Inode, Ino: uint64(ino), Count: ref.count})
	}
	ref.record.SetCount(ref.count)
	s.byInode[ino] = ref
}

// Drop removes a reference that no reply carries.
func (r *kernelRefs) Drop(ino meta.Ino) { r.forget(ino, 1) }

// forget removes n references.
func (r *kernelRefs) forget(ino meta.Ino, n uint64) {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	ref := s.byInode[ino]
	if ref.count <= n {
		delete(s.byInode, ino)
		r.ledger.Remove(ref.record)
		r.longNames.Forget(ino)
		r.staleSizes.remove(ino)
		return
	}

	ref.count -= n
	if ref.count < ref.surplusRefs { // its FORGET was only late
		ref.surplusRefs = 0
	}
	ref.record.SetCount(ref.count)
	s.byInode[ino] = ref
}

// inherit restores the counts of the last daemon, before any other use.
func (r *kernelRefs) inherit() {
	for i := range r.shards {
		r.shards[i].byInode = map[meta.Ino]inodeRef{}
	}
	for record, e := range r.ledger.All(ledger.Inode) {
		r.shards[e.Ino%refShards].byInode[meta.Ino(e.Ino)] = inodeRef{count: e.Count, record: record, isInherited: true}
		r.staleSizes.add(meta.Ino(e.Ino))
	}
}

// update calls fn with the state of an inode that the kernel knows.
func (r *kernelRefs) update(ino meta.Ino, fn func(*inodeRef)) {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, found := s.byInode[ino]; found {
		fn(&c)
		s.byInode[ino] = c
	}
}

// kernelShouldKnow is has without the references that are surplus.
func (r *kernelRefs) kernelShouldKnow(ino meta.Ino) bool {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.byInode[ino]
	return ino == meta.Root || c.count > c.surplusRefs
}

// writeOffIfInherited notes that the kernel has long not known a counted inode. It reports whether the count can be the
// reason.
func (r *kernelRefs) writeOffIfInherited(ino meta.Ino) (inherited bool) {
	r.update(ino, func(c *inodeRef) {
		if inherited = c.isInherited; inherited {
			c.surplusRefs = c.count
		}
	})
	return inherited
}

// noteUnknown notes that the kernel does not know an inode. That settles it if no reply of this daemon can be on its
// way.
func (r *kernelRefs) noteUnknown(ino meta.Ino) {
	r.update(ino, func(c *inodeRef) {
		if !c.addedByThisDaemon {
			c.surplusRefs = c.count
		}
	})
}

// noteRemoteChange notes that others have changed the bytes of ino. Call it before the notify.
func (r *kernelRefs) noteRemoteChange(ino meta.Ino) {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	c, found := s.byInode[ino]
	if !found {
		return
	}

	if c.remoteChange == nil {
		c.remoteChange = &remotelyWrittenFile{}
		s.byInode[ino] = c
	}
	c.remoteChange.notifiedAt = time.Now()
	c.remoteChange.refusedFrom = 0
	c.remoteChange.notifyBegins()
	r.staleSizes.add(ino)
}

const (
	busyDuration     = 10 * time.Second // time after a change by others during which a file counts as busy
	changingDuration = time.Second      // for this time after a change, another change is expected
)

// sinceRemoteChange returns the time since others changed the bytes of ino. If the kernel never got a notify about
// that, it is the largest duration.
func (r *kernelRefs) sinceRemoteChange(ino meta.Ino) time.Duration {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.byInode[ino].remoteChange; c != nil {
		return time.Since(c.notifiedAt)
	}
	return math.MaxInt64
}

// has reports whether the kernel knows the inode, or a reply with it is in flight.
func (r *kernelRefs) has(ino meta.Ino) bool { return ino == meta.Root || r.count(ino) > 0 }

// count returns the number of references to an inode.
func (r *kernelRefs) count(ino meta.Ino) uint64 {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byInode[ino].count
}

// all returns every inode that the kernel knows, and the root.
func (r *kernelRefs) all() []meta.Ino {
	return append([]meta.Ino{meta.Root}, r.matching(func(inodeRef) bool { return true })...)
}

// matching returns the counted inodes for which include is true.
func (r *kernelRefs) matching(include func(inodeRef) bool) (out []meta.Ino) {
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		for ino, ref := range s.byInode {
			if include(ref) {
				out = append(out, ino)
			}
		}
		s.mu.Unlock()
	}
	return out
}

// len returns the number of inodes that the kernel knows.
func (r *kernelRefs) len() int {
	n := 0
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		n += len(s.byInode)
		s.mu.Unlock()
	}
	return n
}

// mustFailEmptyRead reports whether an empty READ at off must fail. After each change by another mount, it fails the
// first such READ, and any later one at a lower offset.
func (r *kernelRefs) mustFailEmptyRead(ino meta.Ino, off int64) bool {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.byInode[ino].remoteChange
	if c == nil || (c.refusedFrom > 0 && c.refusedFrom <= off+1) {
		return false
	}
	c.refusedFrom = off + 1
	return true
}
