package vfs

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/program"
)

// writerTable records which programs have changed an inode, until the log has those changes. A record outlives the
// flush and the file's node, because a commit may still wait in the queue of ops, and the log may refuse it.
//
// Each fact has a sequence number, so that a flush settles only the facts from before its start.
type writerTable struct {
	sequence atomic.Uint64 // number of the newest fact; changed under mu

	mu      sync.Mutex // no other mutex is taken under it
	records map[meta.Ino]*writerRecord
	// unpublished has the records with writes that the next name change of their writer must consider. It is much
	// smaller than records while a tree is being copied.
	unpublished map[meta.Ino]*writerRecord
	filesByDir  map[meta.Ino]int // number of records that have the directory in their dirs
}

// writerRecord has the facts about one inode.
type writerRecord struct {
	writers map[uint32]writer // by process; 0: an unknown one
	authors program.Kind      // of the programs that may have made its contents

	postponed   uint64              // a barrier has passed its writes without a flush, so snapshots must flush them
	dirs        map[meta.Ino]uint64 // directories that must stay delegated until it is published
	postponedAt time.Time           // when dirs got its first entry, or when the last overdue flush began
}

// writer is one process that has changed an inode.
type writer struct {
	*program.Program
	changed uint64 // its last change of any kind
	wrote   uint64 // its last write that is still unpublished, or 0
	mapped  bool   // the kernel has sent mapped pages through its handle, so the real writer may be another
}

// changeKind says how a program has changed an inode.
type changeKind uint8

const (
	bufferedWrite changeKind = iota // the file's buffer has the change
	mappedWrite                     // the same, but the kernel sends mapped pages at any time, so no name follows them
	queuedOp                        // the queue of ops has the change, which keeps it in order with later names
)

func newWriterTable() *writerTable {
	return &writerTable{
		records:     map[meta.Ino]*writerRecord{},
		unpublished: map[meta.Ino]*writerRecord{},
		filesByDir:  map[meta.Ino]int{},
	}
}

// mark returns the number of the newest fact. Call it before the check or flush whose result settles facts.
func (t *writerTable) mark() uint64 { return t.sequence.Load() }

// add records a change that p has made, and adds authors to those of the contents.
func (t *writerTable) add(ino meta.Ino, p *program.Program, kind changeKind, authors program.Kind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	record := t.records[ino]
	if record == nil {
		record = &writerRecord{writers: map[uint32]writer{}}
		t.records[ino] = record
	}

	w := record.writers[p.Process]
	w.Program = p
	w.changed = t.sequence.Add(1)
	w.mapped = w.mapped || kind == mappedWrite
	if kind == bufferedWrite {
		w.wrote = w.changed
		t.unpublished[ino] = record
	}
	record.writers[p.Process] = w
	record.authors |= authors
}

// update calls fn under t.mu with the record of ino, and reports whether there is one.
func (t *writerTable) update(ino meta.Ino, fn func(*writerRecord)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	record := t.records[ino]
	if record != nil {
		fn(record)
	}
	return record != nil
}

func (t *writerTable) has(ino meta.Ino) bool { return t.update(ino, func(*writerRecord) {}) }

// postpone records that the present writes to ino come before a call that does not wait for them. That call changes the
// given delegated directories, if any.
func (t *writerTable) postpone(ino meta.Ino, dirs []meta.Ino, now time.Time) {
	t.update(ino, func(record *writerRecord) {
		record.postponed = t.sequence.Add(1)
		for _, dir := range dirs {
			if len(record.dirs) == 0 {
				record.dirs = map[meta.Ino]uint64{}
				record.postponedAt = now
			}
			if record.dirs[dir] == 0 {
				t.filesByDir[dir]++
			}
			record.dirs[dir] = record.postponed
			t.unpublished[ino] = record
		}
	})
}

// settleNames records that name changes and recalls need not wait for the writes up to mark.
func (t *writerTable) settleNames(ino meta.Ino, mark uint64) {
	t.update(ino, func(record *writerRecord) { t.settleNamesLocked(ino, record, mark) })
}

func (t *writerTable) settleNamesLocked(ino meta.Ino, record *writerRecord, mark uint64) {
	for dir, sequence := range record.dirs {
		if sequence <= mark {
			t.removeDirLocked(record, dir)
		}
	}

	hasLaterWrites := false
	for process, w := range record.writers {
		if w.wrote <= mark {
			w.wrote = 0
			record.writers[process] = w
		} else {
			hasLaterWrites = true
		}
	}
	if !hasLaterWrites && len(record.dirs) == 0 {
		delete(t.unpublished, ino)
	}
}

// settleSnapshots records that the log has the writes up to mark, although other mounts may not show them yet.
func (t *writerTable) settleSnapshots(ino meta.Ino, mark uint64) {
	t.update(ino, func(record *writerRecord) {
		if record.postponed <= mark {
			record.postponed = 0
		}
	})
}

// settleAll forgets the facts up to mark, because the log has those changes and every mount shows them.
func (t *writerTable) settleAll(ino meta.Ino, mark uint64) {
	t.update(ino, func(record *writerRecord) {
		t.settleNamesLocked(ino, record, mark)
		maps.DeleteFunc(record.writers, func(_ uint32, w writer) bool { return w.changed <= mark })
		if record.postponed <= mark {
			record.postponed = 0
		}
		if len(record.writers) == 0 && record.postponed == 0 {
			delete(t.records, ino)
		}
	})
}

// forgetDir forgets a directory that has been removed or recalled.
func (t *writerTable) forgetDir(dir meta.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, record := range t.unpublished {
		if record.dirs[dir] != 0 {
			t.removeDirLocked(record, dir)
		}
	}
}

func (t *writerTable) removeDirLocked(record *writerRecord, dir meta.Ino) {
	delete(record.dirs, dir)
	t.filesByDir[dir]--
	if t.filesByDir[dir] == 0 {
		delete(t.filesByDir, dir)
	}
}

// awaitsFlush reports whether a change in dir came after writes that may still be unpublished.
func (t *writerTable) awaitsFlush(dir meta.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.filesByDir[dir] > 0
}

// hasUnpublished reports whether selectUnpublished has any record to look at.
func (t *writerTable) hasUnpublished() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.unpublished) > 0
}

// recordFilter selects records. It is called under writerTable.mu.
type recordFilter func(meta.Ino, *writerRecord) bool

func (t *writerTable) selectAll(include recordFilter) []meta.Ino {
	return t.selectFrom(t.records, include)
}

func (t *writerTable) selectUnpublished(include recordFilter) []meta.Ino {
	return t.selectFrom(t.unpublished, include)
}

func (t *writerTable) selectFrom(records map[meta.Ino]*writerRecord, include recordFilter) (inos []meta.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for ino, record := range records {
		if include(ino, record) {
			inos = append(inos, ino)
		}
	}
	return inos
}

// authors returns the kinds of the programs that may have made the unlogged contents of ino.
func (t *writerTable) authors(ino meta.Ino) (kinds program.Kind) {
	t.update(ino, func(record *writerRecord) { kinds = record.authors })
	return kinds
}

// tasks returns the Program.TaskProcess of the tasks that have made the unlogged changes of ino. The number 0 stands
// for unknown programs, which may belong to any task.
func (t *writerTable) tasks(ino meta.Ino) (processes []uint32) {
	isKnown := t.update(ino, func(record *writerRecord) {
		for _, w := range record.writers {
			if w.mapped && record.authors.MayBeTask() {
				processes = append(processes, 0)
			} else if w.Kind != program.Other {
				processes = append(processes, w.TaskProcess)
			}
		}
	})
	if !isKnown {
		return []uint32{0}
	}
	slices.Sort(processes)
	return slices.Compact(processes)
}

// writerOf returns the program that makes a call through h. Mapped pages have no caller, and count for the opener.
func (f *FS) writerOf(ctx context.Context, h *openHandle) *program.Program {
	if h.opener != nil && f.callerOf(ctx, h.mode.PID) == h.mode.PID {
		return h.opener
	}
	return f.programs.Identify(threadOf(ctx))
}

// noteWrite records that p is about to change the buffer of h's file. The caller holds node.mu, so a flush that settles
// the record also finds the change.
func (f *FS) noteWrite(h *openHandle, p *program.Program, kind changeKind) {
	n := h.node
	mark := f.writers.mark()
	if !n.file.Unflushed() && !f.hasQueuedOps(n.ino) { // the log has the earlier changes, so it cannot refuse them
		f.writers.update(n.ino, func(record *writerRecord) { record.authors = 0 })
		if _, unreleased := n.file.Unreleased(); unreleased == 0 {
			f.writers.settleAll(n.ino, mark)
		}
	}

	authors := p.Kind | h.writerKind()
	if kind == mappedWrite {
		authors |= n.mappers
	}
	f.writers.add(n.ino, p, kind, authors)
}

// NoteEarlyAnswer records that op has changed ino for the caller, who does not wait for the log.
func (f *FS) NoteEarlyAnswer(ctx context.Context, op meta.Op, ino meta.Ino) {
	p := f.programs.Identify(threadOf(ctx))
	authors := p.Kind
	switch op.(type) {
	case meta.Link, meta.Rename, meta.Unlink:
		authors = 0
	}
	f.writers.add(ino, p, queuedOp, authors)
}

const (
	postponeMax = 5 * time.Second // a directory waits this long for a recall; then its files are flushed anyway
	writersMax  = 64              // a file with more writers is flushed, so that they can be forgotten
)

// pruneWriters forgets the inodes whose changes are all logged and visible. A file that is written all the time is
// never found in that state, so it gets a flush of its own when its facts are old or many.
func (f *FS) pruneWriters(now time.Time) {
	mark := f.writers.mark()
	for _, ino := range f.writers.selectAll(func(meta.Ino, *writerRecord) bool { return true }) {
		if !f.bufferOf(ino).isDirty && !f.hasQueuedOps(ino) { // in this order, because a commit moves to the queue
			f.writers.settleAll(ino, mark)
		}
	}

	overdue := f.writers.selectAll(func(_ meta.Ino, record *writerRecord) bool {
		isGrowing := len(record.dirs) > 0 || len(record.writers) > writersMax
		if !isGrowing || now.Sub(record.postponedAt).Abs() < postponeMax {
			return false
		}
		record.postponedAt = now
		return true
	})
	if len(overdue) > 0 {
		f.background.run(func() { _ = f.tryBarrier(f.backgroundCtx, flushScope{files: overdue}, visible|inLog) })
	}
}
