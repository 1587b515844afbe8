package origin

import (
	"maps"
	"time"

	"dfs/fs/meta"
	"dfs/net/guest"
	"dfs/net/procstat"
)

// trackedProcess is what a RemovalTracker remembers of a process.
type trackedProcess struct {
	id                      uint32
	firstSeenAt, lastSeenAt time.Time // when it was seen
	parent                  uint32
	openInodes              map[*inodeUse]bool
	listedDirs              inodeUses // directories
	writtenFiles            inodeUses // files
	removal                 *bulkDeleteOperation
	notEmptyDir             meta.Ino // the directory that was not empty at its last call of rmdir
}

// inodeUse describes the opens of one inode by one process.
type inodeUse struct {
	dir                    meta.Ino  // of a file
	firstOpenAt, lastUseAt time.Time // its opens; for a file, last is its close
	openCount              int
}

// inodeUses forgets the closed inodes whenever it has grown by usesMax.
type inodeUses struct {
	byIno          map[meta.Ino]*inodeUse
	sizeAfterPrune int
}

const usesMax = 4096

func (iu *inodeUses) add(ino meta.Ino, now time.Time) *inodeUse {
	if iu.byIno == nil {
		iu.byIno = map[meta.Ino]*inodeUse{}
	}
	if len(iu.byIno) >= iu.sizeAfterPrune+usesMax {
		maps.DeleteFunc(iu.byIno, func(_ meta.Ino, u *inodeUse) bool { return u.openCount == 0 })
		iu.sizeAfterPrune = len(iu.byIno)
	}
	if iu.byIno[ino] == nil {
		iu.byIno[ino] = &inodeUse{firstOpenAt: now}
	}
	return iu.byIno[ino]
}

// openHandle is an open directory, or a file that is open for writing.
type openHandle struct {
	owner         *trackedProcess
	use           *inodeUse
	listedDir     meta.Ino  // 0 for a file
	previousUseAt time.Time // inodeUse.lastUseAt before this open
}

// cachedThread caches the process of a thread.
type cachedThread struct {
	procstat.Process
	readAt time.Time
}

func (p *trackedProcess) isIdle(now time.Time) bool {
	return len(p.openInodes) == 0 && now.Sub(p.lastSeenAt) > memoryDuration
}

// lockProcess locks t, and returns the process of a thread and the time.
func (t *RemovalTracker) lockProcess(id uint32) (*trackedProcess, time.Time) {
	now := t.now()
	t.mu.Lock()
	th := t.threads[id]
	if now.Sub(th.readAt) > shortPause { // numbers are used again
		t.mu.Unlock()
		th = cachedThread{t.describe(id), now}
		t.mu.Lock()
		t.threads[id] = th
	}

	if now.Sub(t.lastSweepAt) > longPause {
		t.lastSweepAt = now
		maps.DeleteFunc(t.threads, func(_ uint32, th cachedThread) bool { return now.Sub(th.readAt) > shortPause })
		maps.DeleteFunc(t.processes, func(_ uint32, p *trackedProcess) bool { return p.isIdle(now) })
	}

	p := t.processes[th.ID]
	if p == nil {
		p = &trackedProcess{id: th.ID, firstSeenAt: now, openInodes: map[*inodeUse]bool{}}
		t.processes[th.ID] = p
	}
	p.lastSeenAt = now
	p.parent = th.Parent
	return p, now
}

// ProcessOf returns the process of a thread, or 0 if it cannot be seen.
func (t *RemovalTracker) ProcessOf(thread uint32) uint32 {
	p, _ := t.lockProcess(thread)
	defer t.mu.Unlock()
	return p.id
}

// ServesGuest reports whether a thread is within guest.Do. Only root and the peer's owner are believed, because they
// speak for the machine anyway. Anybody else could hide a removal in this way.
func (t *RemovalTracker) ServesGuest(thread uint32) bool {
	t.lockProcess(thread)
	cached := t.threads[thread]
	t.mu.Unlock()

	// The mark changes with each request of a server, so it is never cached. Other programs cost no further read.
	return cached.IsTrusted && guest.MayServe(cached.Name) && guest.IsMark(t.describe(thread).Name)
}

// lineageMax is the length of a lineage. It reaches from rm through sudo and a shell to find.
const lineageMax = 5

// lineage returns a process and its ancestors.
func (t *RemovalTracker) lineage(id uint32) (line []procstat.Process) {
	for _, p := range procstat.Ancestry(id, t.describe) {
		if p.ID != 0 {
			line = append(line, p)
		}
		if len(line) == lineageMax {
			break
		}
	}
	return line
}

// commonAncestor returns the position of the ancestor that has started two processes through the same programs, or 0.
func commonAncestor(a, b []procstat.Process) int {
	for i := 1; i < min(len(a), len(b)) && a[i].Name == b[i].Name; i++ {
		if a[i].ID == b[i].ID {
			return i
		}
	}
	return 0
}

// kindOf says whether p removes a file as its own housekeeping. A process that lists the directory after writing may
// have found the file there like any other, as a file server does for its client.
func (p *trackedProcess) kindOf(ino, dir meta.Ino, now time.Time) meta.RemovalKind {
	file := p.writtenFiles.byIno[ino]
	list := p.listedDirs.byIno[dir]
	if file == nil || !file.usedWithin(memoryDuration, now) ||
		(list != nil && list.lastUseAt.After(file.lastUseAt) && list.usedWithin(longPause, now)) {
		return meta.Deliberate
	}
	if file.usedWithin(shortPause, now) {
		for other := range p.openInodes {
			if other.dir == dir && other.firstOpenAt.Before(file.firstOpenAt) {
				return meta.SideFile
			}
		}
	}
	if list == nil {
		return meta.OwnFile
	}
	return meta.Deliberate
}

func (u *inodeUse) usedWithin(d time.Duration, now time.Time) bool {
	return u.openCount > 0 || now.Sub(u.lastUseAt) <= d
}
