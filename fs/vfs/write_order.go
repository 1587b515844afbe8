package vfs

import (
	"context"
	"maps"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/program"
)

// Programs announce their work with names: they write a file, keep it open, and create "done" or remove a lock
// directory. So before another mount can see a name change, this mount tries once to publish the files that the calling
// process and its ancestors have written. Another mount sees a delegated directory only after a recall, so changes in
// such a directory leave that flush to the recall. DESIGN.md has the reasons.

const (
	deferredFlushMax = 5 * time.Second // a directory waits this long for a recall; then its files are flushed anyway
	writersMax       = 64              // a file with more writers is flushed, so that they can be forgotten
)

// writeOrder knows the files that may have unpublished writes, the processes that made them, and the delegated
// directories whose changes came after them. Each such fact has a sequence number, so that a flush settles only the
// facts from before its start.
type writeOrder struct {
	mu         sync.Mutex // no other mutex is taken under it
	sequence   uint64     // number of the newest fact
	files      map[meta.Ino]*unpublishedFile
	filesByDir map[meta.Ino]int // number of files that have the directory in their dirs
}

// unpublishedFile has the facts about one file, each with its sequence number.
type unpublishedFile struct {
	writers    map[uint32]uint64   // by process; 0: an unknown one
	dirs       map[meta.Ino]uint64 // directories that must stay delegated until the file is published
	deferredAt time.Time           // when dirs got its first entry, or Run last began a flush for them
}

func newWriteOrder() writeOrder {
	return writeOrder{files: map[meta.Ino]*unpublishedFile{}, filesByDir: map[meta.Ino]int{}}
}

// addWriter records a write that is in the file's buffer.
func (o *writeOrder) addWriter(ino meta.Ino, process uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	file := o.files[ino]
	if file == nil {
		file = &unpublishedFile{writers: map[uint32]uint64{}, dirs: map[meta.Ino]uint64{}}
		o.files[ino] = file
	}
	o.sequence++
	file.writers[process] = o.sequence
}

// addDirs records that the writes to inos come before a change in dirs.
func (o *writeOrder) addDirs(inos, dirs []meta.Ino, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, ino := range inos {
		file := o.files[ino]
		if file == nil { // it was published meanwhile
			continue
		}
		if len(file.dirs) == 0 {
			file.deferredAt = now
		}

		o.sequence++
		for _, dir := range dirs {
			if file.dirs[dir] == 0 {
				o.filesByDir[dir]++
			}
			file.dirs[dir] = o.sequence
		}
	}
}

// mark returns the number of the newest fact. Call it before the check or flush that settle reports.
func (o *writeOrder) mark() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sequence
}

// settle forgets the facts about a file up to mark.
func (o *writeOrder) settle(ino meta.Ino, mark uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	file := o.files[ino]
	if file == nil {
		return
	}

	maps.DeleteFunc(file.writers, func(_ uint32, sequence uint64) bool { return sequence <= mark })
	for dir, sequence := range file.dirs {
		if sequence <= mark {
			o.removeDirLocked(file, dir)
		}
	}
	if len(file.writers)+len(file.dirs) == 0 {
		delete(o.files, ino)
	}
}

// forgetDir forgets a directory that has been removed.
func (o *writeOrder) forgetDir(dir meta.Ino) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, file := range o.files {
		if file.dirs[dir] != 0 {
			o.removeDirLocked(file, dir)
		}
	}
}

func (o *writeOrder) removeDirLocked(file *unpublishedFile, dir meta.Ino) {
	delete(file.dirs, dir)
	o.filesByDir[dir]--
	if o.filesByDir[dir] == 0 {
		delete(o.filesByDir, dir)
	}
}

// awaitsFlush reports whether a change in dir came after writes that may still be unpublished.
func (o *writeOrder) awaitsFlush(dir meta.Ino) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.filesByDir[dir] > 0
}

// selectFiles returns the files for which include returns true. It calls include under o.mu.
func (o *writeOrder) selectFiles(include func(meta.Ino, *unpublishedFile) bool) (inos []meta.Ino) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ino, file := range o.files {
		if include(ino, file) {
			inos = append(inos, ino)
		}
	}
	return inos
}

// isEmpty reports whether all writes are settled.
func (o *writeOrder) isEmpty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.files) == 0
}

// noteWriter records that the caller has changed the buffer of a handle's file. Mapped pages are not recorded, because
// the kernel sends them at any time, and does not say whose they are.
func (f *FS) noteWriter(ctx context.Context, id Handle) {
	if h, err := f.files.handle(id); err == nil && h.node != nil && h.mode.Write {
		f.writeOrder.addWriter(h.node.ino, f.callerOf(ctx, h.mode.PID))
	}
}

// publishBeforeNameChange keeps a change of names in dirs from overtaking the caller's earlier writes. removedDir is
// the inode that an rmdir or a rename removes, or 0. The removal of a directory reveals that it was emptied, so it also
// follows the writes that came before the changes in there.
//
// Only a file's writer gets the error of a flush, so publishBeforeNameChange fails only if ctx ends.
func (f *FS) publishBeforeNameChange(ctx context.Context, removedDir meta.Ino, dirs ...meta.Ino) error {
	inos := f.filesBeforeNameChange(ctx, removedDir)
	if len(inos) == 0 {
		return nil
	}

	// The second check covers a delegation that began to end before addDirs, and so has missed these files.
	if f.allDelegated(dirs) {
		f.writeOrder.addDirs(inos, dirs, f.opts.Now())
		if f.allDelegated(dirs) {
			return nil
		}
	}
	return await(ctx, f.flushEach(inos, f.publishAndSettle))
}

// filesBeforeNameChange returns the files that publishBeforeNameChange must publish.
func (f *FS) filesBeforeNameChange(ctx context.Context, removedDir meta.Ino) (inos []meta.Ino) {
	if f.writeOrder.isEmpty() {
		return nil
	}

	lineage := f.programs.Lineage(threadOf(ctx))
	ownsAtAnySize := map[meta.Ino]bool{}
	candidates := f.writeOrder.selectFiles(func(ino meta.Ino, file *unpublishedFile) bool {
		closest := program.Unrelated
		for writer := range file.writers {
			closest = max(closest, lineage.RelationTo(writer))
		}
		if closest == program.Own || file.dirs[removedDir] != 0 {
			ownsAtAnySize[ino] = true
			return true
		}
		return closest == program.PossiblyOwn
	})

	for _, ino := range candidates {
		if bytes, needed := f.checkUnpublished(ino); needed && (ownsAtAnySize[ino] || bytes <= locking.BulkBytes) {
			inos = append(inos, ino)
		}
	}
	return inos
}

func (f *FS) allDelegated(dirs []meta.Ino) bool {
	for _, dir := range dirs {
		if f.delegations == nil || !f.delegations.Delegated(dir) {
			return false
		}
	}
	return true
}

// checkUnpublished reports whether a file needs a flush before a name changes, and the size of its buffer. If it needs
// none, its facts are settled. Stuck bytes need none, because another try can take long. Nor does a delegated file,
// because another mount recalls it before it looks.
func (f *FS) checkUnpublished(ino meta.Ino) (bytes int64, needed bool) {
	mark := f.writeOrder.mark()
	if n := f.files.pinExisting(ino); n != nil {
		defer f.files.unpin(n)
		n.mu.Lock()
		bytes = n.file.Cost()
		_, unreleased := n.file.Unreleased()
		needed = (n.file.Unflushed() || unreleased != 0) && !n.file.Stuck()
		staysDelegated := n.file.Delegated() && !n.file.Flushing() // a flush may end it without the newer writes
		n.mu.Unlock()

		staysDelegated = staysDelegated && (f.delegations == nil || f.delegations.Delegated(ino))
		needed = needed && !staysDelegated && !f.inNewDir(n)
	}

	if !needed {
		f.writeOrder.settle(ino, mark)
	}
	return bytes, needed
}

// publishAndSettle tries once to publish a file. It settles the file's facts even after a failure, so that no later
// call or recall waits for the same bytes again.
func (f *FS) publishAndSettle(ctx context.Context, ino meta.Ino) {
	mark := f.writeOrder.mark()
	if _, needed := f.checkUnpublished(ino); !needed || f.opts.CutOff() != nil {
		return
	}
	if n := f.files.pinExisting(ino); n != nil {
		defer f.files.unpin(n)
		_ = f.flushNode(ctx, n, flushOptions{}) // the file's next close or fsync reports an error
	}
	f.writeOrder.settle(ino, mark)
}

// PublishDeferred tries once to publish the writes that came before the changes in a delegated directory. Call it after
// the delegation is marked as ending, and before it ends.
func (f *FS) PublishDeferred(dir meta.Ino) {
	inos := f.writeOrder.selectFiles(func(_ meta.Ino, file *unpublishedFile) bool { return file.dirs[dir] != 0 })
	if len(inos) > 0 {
		_ = await(f.backgroundCtx, f.flushEach(inos, f.publishAndSettle)) // a stop flushes all files itself
	}
}

// pruneWriteOrder settles the files that other flushes have published. A file that is written all the time is never
// found in that state, so it gets a flush of its own when its facts are old or many.
func (f *FS) pruneWriteOrder(now time.Time) {
	for _, ino := range f.writeOrder.selectFiles(func(meta.Ino, *unpublishedFile) bool { return true }) {
		f.checkUnpublished(ino)
	}

	overdue := f.writeOrder.selectFiles(func(_ meta.Ino, file *unpublishedFile) bool {
		growing := len(file.dirs) > 0 || len(file.writers) > writersMax
		if !growing || now.Sub(file.deferredAt).Abs() < deferredFlushMax {
			return false
		}
		file.deferredAt = now
		return true
	})
	if len(overdue) > 0 {
		f.flushEach(overdue, f.publishAndSettle)
	}
}
