package vfs

import (
	"cmp"
	"slices"
	"time"

	"dfs/fs/meta"
)

// Accepted bytes are stuck if the drive refuses their flush, usually because it is full. They wait without a time
// limit, until a retry succeeds, or their file is removed or emptied.

const (
	probeInterval = time.Minute // pause between the retries of a flush while no room is in sight
	// Bytes that wait for room do not count against Options.DirtyBytes, up to stuckBytesFactor times that limit.
	stuckBytesFactor = 3
)

// StuckFile is a file with stuck bytes.
type StuckFile struct {
	Ino    meta.Ino
	Err    error // of its last flush
	AtRisk bool  // no journal has the bytes, so they end with the daemon
}

// AnyStuck reports whether some file has stuck bytes.
func (f *FS) AnyStuck() bool { return f.stuckBytes.Load() > 0 }

// StuckFiles returns the files with stuck bytes, in the order of their inodes.
func (f *FS) StuckFiles() (files []StuckFile) {
	if !f.AnyStuck() {
		return nil
	}
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		if n.file.Stuck() {
			files = append(files, StuckFile{n.ino, n.file.LastError(), n.file.AtRisk()})
		}
		n.mu.Unlock()
		f.files.unpin(n)
	}
	slices.SortFunc(files, func(a, b StuckFile) int { return cmp.Compare(a.Ino, b.Ino) })
	return files
}

// isStuck reports whether n has stuck bytes.
func (n *node) isStuck() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.Stuck()
}

// waitsForRoom reports whether the bytes of n are stuck because the drive is full.
func (n *node) waitsForRoom() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file.WaitsForRoom()
}

// bufferedBytes returns the bytes that count against Options.DirtyBytes.
func (f *FS) bufferedBytes() int64 {
	return f.dirtyBytes.Load() - min(f.bytesAwaitingRoom.Load(), stuckBytesFactor*f.opts.DirtyBytes)
}

// canBufferMoreStuck reports whether n waits for room, and the memory for such bytes can take more.
func (f *FS) canBufferMoreStuck(n *node) bool {
	return n.waitsForRoom() && f.bytesAwaitingRoom.Load() < stuckBytesFactor*f.opts.DirtyBytes
}

// worthRetrying reports whether Run should repeat the failed flush of n now. While no room is in sight, that is only
// once in probeInterval: a flush that fits only in part would take the last room from other files again and again.
func (f *FS) worthRetrying(n *node, now time.Time) bool {
	if f.stillLacksRoom(n) && now.Sub(n.lastRetryAt).Abs() < probeInterval {
		return false
	}
	n.lastRetryAt = now
	return true
}

// noteRemovedHere records that this mount has removed the last name of a file, so that its bytes get no rescue. If they
// are stuck and the file is closed, they are dropped.
func (f *FS) noteRemovedHere(ino meta.Ino) {
	n := f.files.pinExisting(ino)
	if n == nil {
		return
	}
	defer f.files.unpin(n)
	n.lastName.Store(nil)
	if n.isStuck() {
		f.discardAndUndelegate(n)
	}
}

// discardAndUndelegate is discardIfRemoved, and then also gives up the file's delegation.
func (f *FS) discardAndUndelegate(n *node) bool {
	discarded := f.discardIfRemoved(n)
	if discarded && !f.hasWriteBack(n) && !f.inOldDir(n) {
		f.queueDelegationEnd(n)
	}
	return discarded
}

// discardIfRemoved drops the bytes of a file that is removed and closed, and reports whether it did. A file in the
// trash only loses stuck bytes. If another mount has removed the file, its flush rescues the bytes, unless they are
// stuck and their close has failed.
func (f *FS) discardIfRemoved(n *node) bool {
	var st meta.Inode
	err := f.withNewest(func(v meta.View) (err error) {
		st, err = v.Stat(n.ino)
		return err
	})
	if err != nil || st.Nlink > 0 || f.removedByOthers(n.ino) {
		return false
	}

	n.mu.Lock()
	failing := n.file.Failing()
	stuck := n.file.Stuck()
	journaled := n.file.Recorded()
	n.mu.Unlock()

	localRemovalRunning := f.removalsInFlight.Load() > 0 // must be read before n.lastName
	// noteRemovedHere has not cleared the name. So another mount has removed the file, or a call here that is still
	// running.
	removedUnnoticed := failing && n.lastName.Load() != nil
	// Keep the bytes until it is known who has removed the file, and those that a flush can still rescue or bring into
	// the trash.
	if (removedUnnoticed && (localRemovalRunning || journaled || !stuck)) || (st.InTrash() && !stuck) {
		return false
	}

	if !f.dropIfClosed(n) {
		return false
	}
	if removedUnnoticed {
		f.reportDropped(n.ino, "another machine removed the file before they could be stored")
	}
	return true
}

// dropIfClosed drops the changes of n if only the caller uses n, and reports whether it did.
func (f *FS) dropIfClosed(n *node) bool {
	if !n.tryLockFlush() {
		return false
	}
	defer n.unlockFlush()
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	f.lockNode(n)
	defer f.unlockNode(n)

	// Any further pin is a handle or a request that may still need the bytes.
	if n.pins > 1 || !n.file.Discard() {
		return false
	}
	f.delayedFlushes.backlog.resize(n, 0) // these bytes say nothing about the link
	return true
}
