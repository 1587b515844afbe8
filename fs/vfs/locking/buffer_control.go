package locking

import (
	"context"

	"dfs/fs/meta"
)

// BufferControl has all that locks can do to the written bytes of programs: flush them early, drop them, divert
// them into a conflict copy, and make handles fail. The Manager reaches buffers and handles in no other way, except to
// read them. Besides, it can delay or refuse a program's call (check.go, apply.go), and the program then gets an error.
// Commits wait while locks are unconfirmed (AwaitReclaim), and locks can keep a close from delaying its flush
// (MayDrop, LockedBeside). The Manager never changes committed bytes by itself.
//
//	event                                          effect
//	a request, after a delayed or stuck flush      Commit; if that fails, no lock is granted
//	  for a presence lock                          the same for the delayed flushes of the database's data files
//	an unlock, or a lock becomes shared            Publish
//	  of an exclusive lock                         FlushSection, at once or when its reservation ends
//	an unlock of a presence lock                   Flush of the mapped database's data files
//	an unlock whose Publish or Flush fails         FailHandles, if it is the explicit unlock of a range
//	  while its owner has an exclusive lock        DropUnclosed
//	  and ends the mount's last presence lock      DropUnclosed of the database's files
//	locks are lost with their session              FailHandles, DropUnclosed; both for a whole mapped database
//	  and another mount has changed an open file   FailHandles and DivertUnflushed, unless programs only append
//	  and a fenced process has a file open         DivertUnclosed if it is protected; FailFile if it was removed
//	a lock is lost or in doubt in a live session   FailHandles
//	a file of a mapped database loses bytes        FailFile of all its files
//	the process of an orphaned lock ends           CloseOrphan
//
// The Manager holds none of its mutexes during these calls, except lockRecovery.orphanEndMu, and lockRecovery.mu for
// FailHandles. So the others may call the Manager. Except for Background, they do nothing for a file that is neither
// open nor has unflushed changes.
type BufferControl interface {
	FileFlusher
	WriteDiscarder
	HandleRevoker
}

// FileFlusher moves written bytes to the peers. Flushes wait for the network. A failed flush keeps its bytes.
type FileFlusher interface {
	// Commit flushes a file, and returns when this mount's state has the bytes.
	Commit(ctx context.Context, ino meta.Ino) error
	// Flush flushes a file, and returns when every mount sees the bytes.
	Flush(ctx context.Context, ino meta.Ino) error
	// Publish is Flush, but skips a file with write-back caching whose flushes work. Another mount recalls it first.
	Publish(ctx context.Context, ino meta.Ino) error
	// FlushSection tries once to bring the changes that an exclusive lock on a file may protect into the log, and to
	// make every mount see them. It skips stuck bytes, does nothing while the mount is cut off, and leaves an error to
	// the file's writer. It fails only if ctx ends.
	FlushSection(ctx context.Context, locked meta.Ino, section CriticalSection) error
	// Background is MountDependencies.Go for work on an open file. The file's WriteBufferStatus lasts until fn has
	// returned.
	Background(ino meta.Ino, fn func(context.Context))
}

// WriteDiscarder keeps written bytes out of their file, where they would overwrite those of the lock's next holder. Its
// methods do not wait for the network.
type WriteDiscarder interface {
	// DropUnclosed destroys the unflushed bytes of a file. If there were any, its handles and its next fsync fail, and
	// an event names it. But it never destroys the bytes of a delayed flush, because their close has succeeded. If the
	// file has only such bytes, they go into a conflict copy if they come too late. If it has others too, all of them
	// go into a conflict copy, and its handles fail.
	DropUnclosed(ino meta.Ino)
	// DivertUnflushed makes the next flush put the unflushed bytes of a file into a conflict copy.
	DivertUnflushed(ino meta.Ino)
	// DivertUnclosed is DivertUnflushed, but spares a file if a close has confirmed all its bytes.
	DivertUnclosed(ino meta.Ino)
}

// HandleRevoker takes handles away from programs. Only CloseOrphan waits.
type HandleRevoker interface {
	// FailHandles makes reads, writes and locks through these handles fail for good.
	FailHandles(ids []Handle)
	// FailFile does that for all open handles of a file. Their close and fsync fail too.
	FailFile(ino meta.Ino)
	// CloseOrphan ends the handle of an orphaned lock, as a last close would.
	CloseOrphan(id Handle)
}
