package vfs

import (
	"cmp"
	"context"
	"sync"

	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/vfs/program"
)

// The mount tells the programs of the scheduler's tasks from other programs, for two decisions. A failed flush restarts
// tasks only if one may have the file open. And a conflict copy goes into lost+found if only tasks have written its
// bytes. DESIGN.md has the reasons.

// Programs returns the classifier of this mount's callers.
func (f *FS) Programs() *program.Classifier { return f.programs }

// writerKind returns the kind of the program that has opened h for writing. It is unknown after a restart.
func (h *openHandle) writerKind() program.Kind {
	return cmp.Or(h.lossErrors.Opener.Kind, program.Unknown)
}

// noteWriteOpen updates FS.taskFiles when a program opens ino for writing; isNew says that it has created the file. The
// open counts like a write, because truncations and copies change a file without one.
func (f *FS) noteWriteOpen(ino meta.Ino, kind program.Kind, isNew bool) {
	switch {
	case !kind.OnlyTasks():
		f.taskFiles.remove(ino)
	case isNew:
		f.taskFiles.add(ino)
	}
}

// authorKind returns the kinds of programs that count as authors of a change by process through h. That is the kind of
// the opener. If a task has opened h, the kind of another process that writes through h is added.
func (f *FS) authorKind(ctx context.Context, h *openHandle, process uint32) program.Kind {
	kind := h.writerKind()
	if kind.OnlyTasks() && process != h.mode.PID {
		kind |= f.programs.Kind(threadOf(ctx))
	}
	return kind
}

// noteAuthors adds kind to the authors of n's uncommitted changes, and updates FS.taskFiles. Call it before the buffer
// changes. The caller holds n.mu.
func (f *FS) noteAuthors(n *node, kind program.Kind) {
	if !n.file.Unflushed() {
		n.authors = 0
	}
	if n.authors|kind == n.authors {
		return
	}

	n.authors |= kind
	if kind.OnlyTasks() {
		f.taskFiles.refresh(n.ino)
	} else {
		f.taskFiles.remove(n.ino)
	}
}

// hasOnlyTaskBytes reports whether only tasks have written the uncommitted changes of n.
func (n *node) hasOnlyTaskBytes() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.authors.OnlyTasks()
}

// IsTaskFile reports whether a task has created a file on this mount, and no other program here has written to it. It
// knows all such files whose ops are still queued.
func (f *FS) IsTaskFile(ino meta.Ino) bool { return f.taskFiles.has(ino) }

// recordFlushError makes each open handle of ino report err once. It counts in FS.Losses only if a task may have the
// file open. If bytes are lost, the caller records that separately.
func (f *FS) recordFlushError(ino meta.Ino, err error) {
	if f.mayTaskHaveOpen(ino) {
		f.losses.Record(ino, loss.FailOnce, err)
	} else {
		f.losses.RecordUncounted(ino, loss.FailOnce, err)
	}
}

// mayTaskHaveOpen reports whether a task's program may have a handle of ino.
func (f *FS) mayTaskHaveOpen(ino meta.Ino) bool {
	for _, opener := range f.losses.Openers(ino) {
		if f.openerKind(opener).MayBeTask() {
			return true
		}
	}
	return false
}

// openerKind returns the kind of the program that has opened a handle. A reader is classified only now, which keeps its
// open cheap.
func (f *FS) openerKind(opener loss.Opener) program.Kind {
	if opener.Kind == 0 || opener.Kind == program.Unknown {
		return f.programs.Kind(opener.Thread)
	}
	return opener.Kind
}

// UnsettledForTasks returns the files whose uncommitted changes may still add to Losses. It leaves out the stuck files
// that tasks have nothing to do with, because their flushes may fail for days.
func (f *FS) UnsettledForTasks() (inos []meta.Ino) {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		unflushed := n.file.Unflushed()
		stuckForOthers := n.file.Stuck() && n.authors == program.Other
		n.mu.Unlock()

		if unflushed && (!stuckForOthers || f.mayTaskHaveOpen(n.ino)) {
			inos = append(inos, n.ino)
		}
		f.files.unpin(n)
	}
	return inos
}

// taskFilesMax is the number of files in one generation of taskFileSet. The queue of fs/delegate holds no more ops than
// that, so the set knows all files with queued ops.
const taskFilesMax = 1 << 14

// taskFileSet has the files of FS.IsTaskFile. It outlasts their nodes, because the log may refuse the queued ops of a
// closed file. It forgets the files that were written longest ago, a generation at a time.
type taskFileSet struct {
	mu           sync.Mutex
	newer, older map[meta.Ino]bool
}

func (s *taskFileSet) add(ino meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addLocked(ino)
}

func (s *taskFileSet) addLocked(ino meta.Ino) {
	if s.newer == nil || len(s.newer) >= taskFilesMax {
		s.older = s.newer
		s.newer = map[meta.Ino]bool{}
	}
	s.newer[ino] = true
}

// refresh moves ino into the newer generation, if the set has it.
func (s *taskFileSet) refresh(ino meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.older[ino] {
		s.addLocked(ino)
	}
}

func (s *taskFileSet) remove(ino meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.newer, ino)
	delete(s.older, ino)
}

func (s *taskFileSet) has(ino meta.Ino) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newer[ino] || s.older[ino]
}
