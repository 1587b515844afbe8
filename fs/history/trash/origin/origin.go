// Package origin groups the names that programs remove in one mount into removals: the acts that a restore undoes.
//
// No system call says where an rm -r begins, so a RemovalTracker infers that from the processes, their listings and
// their pauses. A wrong answer costs no data: it decides only which entries of the trash come back without a flag.
// fs/history/trash/DESIGN.md gives the reasons.
package origin

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/procstat"
)

// Pauses that end a removal.
const (
	shortPause = 2 * time.Second
	longPause  = 15 * time.Second // of a series
	walkPause  = time.Hour        // of a process that is still in its walk through the tree, like rm -ri
)

const (
	seriesMin      = 3           // steps that are probably not single commands
	bulkNamesMin   = 16          // names from which only a pause ends a removal
	memoryDuration = time.Minute // how long an idle process and a closed file are known
	removalsMax    = 32          // that further processes can join
	dirsMax        = 1 << 14     // that a removal remembers
)

// RemovalTracker watches the processes that use one mount. It is safe for concurrent use.
type RemovalTracker struct {
	now      func() time.Time
	describe func(thread uint32) procstat.Process

	mu             sync.Mutex
	threads        map[uint32]cachedThread
	processes      map[uint32]*trackedProcess
	handles        map[uint64]openHandle
	recentRemovals []*bulkDeleteOperation // the newest last
	lastSweepAt    time.Time
}

// bulkDeleteOperation is one removal as a user means it, such as an rm -r.
type bulkDeleteOperation struct {
	id                      uint32
	startedAt, lastActiveAt time.Time
	nameCount, processCount int
	unsynced                bool // no fsync has followed its last name
	ended                   bool
	lineage                 []procstat.Process             // of the newest process
	program                 string                         // that removes its files
	dirs                    map[meta.Ino]*dirDeletionTally // from which it has removed names, and those above them
}

// dirDeletionTally counts the names that a removal has taken below one directory.
type dirDeletionTally struct {
	parent           *dirDeletionTally
	firstRemoved     time.Time // when the first name below it was removed
	namesBelow       int       // below it
	hasDirectRemoval bool      // one of them was its own
}

// New returns a RemovalTracker. describe is procstat.Describe, except in tests.
func New(now func() time.Time, describe func(thread uint32) procstat.Process) *RemovalTracker {
	return &RemovalTracker{
		now:       now,
		describe:  describe,
		threads:   map[uint32]cachedThread{},
		processes: map[uint32]*trackedProcess{},
		handles:   map[uint64]openHandle{},
	}
}

func (t *RemovalTracker) registerHandle(id uint64, h openHandle, now time.Time) {
	h.previousUseAt = h.use.lastUseAt
	h.use.lastUseAt = now
	h.use.openCount++
	h.owner.openInodes[h.use] = true
	t.handles[id] = h
}

// NoteWriteOpen reports that a thread has opened a file of dir for writing.
func (t *RemovalTracker) NoteWriteOpen(thread uint32, id uint64, ino, dir meta.Ino, created bool) {
	p, now := t.lockProcess(thread)
	defer t.mu.Unlock()
	u := p.writtenFiles.add(ino, now)
	u.dir = dir
	t.registerHandle(id, openHandle{owner: p, use: u}, now)
	if !created {
		return
	}

	for _, r := range t.recentRemovals {
		isShellOrNext := len(r.lineage) > 1 &&
			(r.lineage[1].ID == p.id || (r.lineage[1].ID == p.parent && p.firstSeenAt.After(r.lastActiveAt)))
			// The remover, its shell or its next command.
		if (r == p.removal || isShellOrNext) && r.hasDir(dir) && r.dirs[dir].hasDirectRemoval {
			r.interrupt(dir, now)
		}
	}
}

// NoteDirOpen reports that a thread has opened a directory. The listing itself may come from the kernel's cache.
func (t *RemovalTracker) NoteDirOpen(thread uint32, id uint64, dir meta.Ino, empty bool) {
	p, now := t.lockProcess(thread)
	defer t.mu.Unlock()
	u := p.listedDirs.add(dir, now)
	if empty && u.lastUseAt.IsZero() {
		u.firstOpenAt = time.Time{} // it has found nothing to begin a removal with
	}
	t.registerHandle(id, openHandle{owner: p, use: u, listedDir: dir}, now)
	if r := p.removal; r != nil && p.notEmptyDir == dir && r.hasDir(dir) {
		r.interrupt(dir, now)
	}
}

// NoteNotEmpty reports a failed rmdir. If a listing follows, the process begins to remove the whole tree.
func (t *RemovalTracker) NoteNotEmpty(thread uint32, dir meta.Ino) {
	p, _ := t.lockProcess(thread)
	defer t.mu.Unlock()
	p.notEmptyDir = dir
}

// NoteDirSync reports the end of the fsync of a directory, which was therefore not opened for a listing.
func (t *RemovalTracker) NoteDirSync(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.handles[id]; h.listedDir != 0 {
		t.endHandle(id)
		if r := h.owner.removal; r != nil && r.unsynced && r.isBusy(h.use.lastUseAt) { // a slow disk is no pause
			r.lastActiveAt = t.now()
			r.unsynced = false
		}
		h.use.lastUseAt = h.previousUseAt
		if h.previousUseAt.IsZero() && h.use.openCount == 0 {
			delete(h.owner.listedDirs.byIno, h.listedDir)
		}
	}
}

// NoteClose reports a call of close. The end of the handle may be reported after the thread's next calls.
func (t *RemovalTracker) NoteClose(thread uint32, id uint64) {
	p, _ := t.lockProcess(thread)
	defer t.mu.Unlock()
	if t.handles[id].owner == p { // a child closes its inherited descriptors too
		t.endHandle(id)
	}
}

// NoteRelease reports the end of a handle.
func (t *RemovalTracker) NoteRelease(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endHandle(id)
}

func (t *RemovalTracker) endHandle(id uint64) {
	h, ok := t.handles[id]
	if !ok {
		return
	}
	delete(t.handles, id)
	h.use.openCount--
	if h.use.openCount == 0 {
		delete(h.owner.openInodes, h.use)
	}
	h.owner.lastSeenAt = t.now()
	if h.listedDir == 0 {
		h.use.lastUseAt = h.owner.lastSeenAt
	}
}

// RemovedName is a name that is about to be removed. Its functions are called only if they are needed.
type RemovedName struct {
	Dir   meta.Ino
	IsDir bool
	Ino   func() meta.Ino   // returns its inode
	Way   func() []meta.Ino // returns Dir and the directories above it
}

// NoteRemoval returns the origin of a name. The caller calls done after the op, whose time does not count as a pause.
func (t *RemovalTracker) NoteRemoval(thread uint32, n RemovedName) (o meta.RemovalOrigin, done func(error)) {
	p, now := t.lockProcess(thread)
	defer t.mu.Unlock()
	unlocked := func(fn func()) {
		t.mu.Unlock()
		defer t.mu.Lock()
		fn()
	}

	p.notEmptyDir = 0
	o.Kind = meta.Deliberate
	var ino meta.Ino
	if n.IsDir || len(p.writtenFiles.byIno) > 0 {
		unlocked(func() { ino = n.Ino() })
		o.Kind = p.kindOf(ino, n.Dir, now)
		if o.Kind == meta.SideFile {
			return o, func(error) {}
		}
	}

	var ancestors []meta.Ino
	var lineage []procstat.Process
	if r := p.removal; r == nil {
		unlocked(func() {
			ancestors = n.Way()
			lineage = t.lineage(p.id)
		})
	} else if !r.hasDir(n.Dir) || !r.isBusy(now) {
		unlocked(func() { ancestors = n.Way() })
	}

	if p.removal == nil || !p.removal.continuesAfterPause(p, ancestors, p.removal.nameCount >= seriesMin, now) {
		p.removal = t.joinOrStartRemoval(lineage, ancestors, n.IsDir, now)
	}

	r := p.removal
	o.Removal = r.id
	return o, func(err error) {
		t.mu.Lock()
		defer t.mu.Unlock()
		p.lastSeenAt = t.now()
		t.processes[p.id] = p
		if err == nil {
			r.add(n.Dir, ancestors, p.lastSeenAt)
			delete(r.dirs, ino) // a directory may be restored while r lasts
		}
	}
}

// joinOrStartRemoval returns the removal that a new process continues, as under find -exec, or else a new one.
func (t *RemovalTracker) joinOrStartRemoval(
	lineage []procstat.Process, ancestors []meta.Ino, rmdir bool, now time.Time,
) *bulkDeleteOperation {
	r := &bulkDeleteOperation{
		id:           max(rand.Uint32(), 1),
		startedAt:    now,
		lastActiveAt: now,
		dirs:         map[meta.Ino]*dirDeletionTally{},
	}
	for i, other := range slices.Backward(t.recentRemovals) {
		if t.continues(other, lineage, ancestors, rmdir, now) {
			r = other
			t.recentRemovals = slices.Delete(t.recentRemovals, i, i+1)
			break
		}
	}

	r.lineage = lineage
	if len(lineage) > 0 && !rmdir {
		r.program = lineage[0].Name
	}
	r.processCount++
	t.recentRemovals = append(t.recentRemovals[max(0, len(t.recentRemovals)+1-removalsMax):], r)
	return r
}

func (t *RemovalTracker) continues(
	r *bulkDeleteOperation, lineage []procstat.Process, ancestors []meta.Ino, rmdir bool, now time.Time,
) bool {
	ancestorDepth := commonAncestor(lineage, r.lineage)
	if ancestorDepth == 0 || (!rmdir && r.program != "" && r.program != lineage[0].Name) {
		return false
	}

	driver := &trackedProcess{}
	for i, member := range lineage[:ancestorDepth+1] {
		p := t.processes[member.ID]
		if p == nil {
			continue
		}
		for _, dir := range ancestors {
			if u := p.listedDirs.byIno[dir]; u != nil && r.hasDir(dir) &&
				u.firstOpenAt.After(r.dirs[dir].firstRemoved) {
				return false // it works from a listing that lacks the names of r
			}
		}
		if i == ancestorDepth {
			driver = p
		}
	}

	list := driver.listedDirs.byIno[ancestors[0]]
	loop := list != nil && list.usedWithin(shortPause, r.startedAt)
	return r.continuesAfterPause(driver, ancestors, loop || r.processCount >= seriesMin, now)
}

func (o *bulkDeleteOperation) hasDir(dir meta.Ino) bool { return o.dirs[dir] != nil }

func (o *bulkDeleteOperation) isBusy(now time.Time) bool {
	return !o.ended && now.Sub(o.lastActiveAt) <= shortPause
}

// continuesAfterPause reports whether o goes on after its present pause. driver is the process that chooses the names.
func (o *bulkDeleteOperation) continuesAfterPause(
	driver *trackedProcess, ancestors []meta.Ino, isSeries bool, now time.Time,
) (walking bool) {
	switch pause := now.Sub(o.lastActiveAt); {
	case o.ended || pause > walkPause:
		return false
	case pause <= shortPause || (isSeries && pause <= longPause):
		return true
	}
	for _, dir := range ancestors {
		if u := driver.listedDirs.byIno[dir]; u != nil && o.hasDir(dir) {
			if u.lastUseAt.Sub(o.lastActiveAt) > shortPause { // a server has a new request
				return false
			}
			walking = walking || (u.openCount > 0 && o.startedAt.Sub(u.lastUseAt) <= memoryDuration)
		}
	}
	return walking
}

// interrupt ends o because its remover has turned to something else in dir. A server may do that for another client,
// so a large removal goes on.
func (o *bulkDeleteOperation) interrupt(dir meta.Ino, now time.Time) {
	o.ended = o.dirs[dir].namesBelow < bulkNamesMin || !o.isBusy(now)
}

// add counts a name of dir. ancestors may be nil if o has that directory.
func (o *bulkDeleteOperation) add(dir meta.Ino, ancestors []meta.Ino, now time.Time) {
	o.nameCount++
	o.lastActiveAt = now
	o.unsynced = true

	if len(o.dirs) >= dirsMax {
		maps.DeleteFunc(o.dirs, func(ino meta.Ino, _ *dirDeletionTally) bool {
			return !slices.Contains(ancestors, ino)
		})
	}

	var up *dirDeletionTally
	for _, ino := range slices.Backward(ancestors) {
		if !o.hasDir(ino) {
			o.dirs[ino] = &dirDeletionTally{firstRemoved: now, parent: up}
		}
		up = o.dirs[ino]
	}

	own := o.dirs[dir]
	for d := own; d != nil; d = d.parent {
		d.namesBelow++
		d.hasDirectRemoval = d.hasDirectRemoval || d == own
	}
}
