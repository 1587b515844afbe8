package vfs

import (
	"cmp"

	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/vfs/program"
)

// The mount tells the programs of the scheduler's tasks from other programs, for three decisions. A failed flush
// restarts tasks only if one may have the file open. A conflict copy goes into lost+found if only tasks have written
// its bytes. And a refused change fails only the tasks that made it. DESIGN.md has the reasons.

// Programs returns the classifier of this mount's callers.
func (f *FS) Programs() *program.Classifier { return f.programs }

// writerKind returns the kind of the program that has opened h for writing. It is unknown after a restart.
func (h *openHandle) writerKind() program.Kind {
	return cmp.Or(h.lossErrors.Opener.Kind, program.Unknown)
}

// IsTaskFile reports whether only tasks have made the contents of a file that the log does not have yet.
func (f *FS) IsTaskFile(ino meta.Ino) bool { return f.writers.authors(ino).OnlyTasks() }

// NoteLateLoss reports that the log has refused a change of ino which a program saw succeed.
func (f *FS) NoteLateLoss(ino meta.Ino) { f.reportLateLoss(f.writers.tasks(ino)) }

func (f *FS) reportLateLoss(taskProcesses []uint32) {
	if f.opts.LateLoss != nil && len(taskProcesses) > 0 {
		f.opts.LateLoss(taskProcesses)
	}
}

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
		stuckForOthers := n.file.Stuck() && f.writers.authors(n.ino) == program.Other
		n.mu.Unlock()

		if unflushed && (!stuckForOthers || f.mayTaskHaveOpen(n.ino)) {
			inos = append(inos, n.ino)
		}
		f.files.unpin(n)
	}
	return inos
}
