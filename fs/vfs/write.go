package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/refill"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// AtEnd is a special offset for Write. The bytes are appended at the end that the file has when they are committed.
const AtEnd = writeback.AtEnd

// writeSource says whether written bytes come from a memory map.
type writeSource uint8

const (
	notMapped writeSource = iota
	maybeMapped
	fromMap
)

// Write copies p into the file's buffer at off, or to the end if the handle appends or off is AtEnd. Usually Write
// returns at once, and a later failure of the flush is reported at close (FS.Flush) or by Fsync. Write waits if the
// buffer is full, or if earlier changes must be committed first. If the handle was opened with OpenMode.Sync, Write
// also calls Fsync. That is the only case in which Write waits until other mounts see the bytes. If killPriv is true,
// the write removes the file's setuid and setgid bits. A write for which a quota has no room fails with fault.Quota,
// and one for which the drive is known to have none with fault.NoSpace.
func (f *FS) Write(ctx context.Context, id Handle, off int64, p []byte, killPriv bool) (int, error) {
	if err := f.opts.Leaving(); err != nil {
		return 0, err
	}
	return f.writeHandle(ctx, id, off, p, killPriv, notMapped)
}

// WriteMaybeMapped is Write for a system that does not say whether bytes come from a memory map. Only a handle that can
// read can be mapped. Through such a handle, a full drive refuses only the flush.
func (f *FS) WriteMaybeMapped(ctx context.Context, id Handle, off int64, p []byte, killPriv bool) (int, error) {
	h, err := f.files.handle(id)
	if err != nil {
		return 0, err
	}
	if err := f.opts.Leaving(); err != nil {
		return 0, err
	}
	if !h.mode.Read {
		return f.writeHandle(ctx, id, off, p, killPriv, notMapped)
	}
	return f.writeHandle(ctx, id, off, p, killPriv, maybeMapped)
}

// WriteMapped is like Write, for pages that a program has changed earlier through a memory map. It works even while
// this peer is leaving the cluster or the drive is full, because the program has already made the change. After an
// error the kernel drops the pages. It sends them through any handle that has mapped the file, so they may be another
// program's.
func (f *FS) WriteMapped(ctx context.Context, id Handle, off int64, p []byte, killPriv bool) (int, error) {
	n := 0
	err := f.locks.CheckMappedWrite(ctx, id)
	if err == nil {
		n, err = f.writeHandle(ctx, id, off, p, killPriv, fromMap)
	}
	if n == len(p) {
		return n, err
	}

	// The kernel drops the unwritten pages, so the loss must be reported here. A broken handle has reported its own
	// already, but the pages may belong to another writer of the file.
	h, _ := f.files.handle(id)
	if h != nil && h.node != nil && (!h.lossErrors.Broken() || slices.Contains(f.files.openForWriting(), h.node.ino)) {
		f.reportDropped(h.node.ino, fmt.Sprintf("mapped pages cannot be written (%v)", fault.KindOf(err)))
		f.failLostWrites(h.node.ino)
	}
	return n, err
}

// Refills returns the tracker to which a Linux mount must report the reads and writes of a file (see package refill).
// It is nil if no program here can write to the file.
func (f *FS) Refills(ino meta.Ino) (record *refill.ReadWriteRaceTracker) {
	f.files.withNode(ino, func(n *node) { record = n.refills })
	return record
}

// writeHandle implements Write and its variants, and records the result in the handle's save.
func (f *FS) writeHandle(
	ctx context.Context, id Handle, off int64, p []byte, killPriv bool, source writeSource,
) (int, error) {
	h, err := f.files.handle(id)
	if err != nil {
		return 0, err
	}
	written, err := f.checkAndWrite(ctx, id, h, off, p, killPriv, source)
	f.noteSaveWrite(ctx, h, err)
	return written, err
}

// checkAndWrite checks the handle, the locks and the room on the drive, and then copies p into the buffer.
func (f *FS) checkAndWrite(
	ctx context.Context, id Handle, h *openHandle, off int64, p []byte, killPriv bool, source writeSource,
) (int, error) {
	n := h.node
	if n == nil || !h.mode.Write {
		return 0, fault.New("vfs write", fault.Invalid, "handle %d is not open for writing", id)
	}
	if h.lossErrors.Failed() {
		return 0, locking.RevokedError(n.ino)
	}

	if h.mode.Append {
		off = AtEnd
	}
	if off != AtEnd && (off < 0 || off > meta.SizeMax-int64(len(p))) {
		return 0, fault.New("vfs write", fault.TooBig, "%d bytes at %d", len(p), off)
	}
	if len(p) == 0 {
		return 0, nil
	}

	h.locks.Wrote.Store(true)
	if off != AtEnd {
		h.locks.Overwrites.Store(true)
	}

	f.coherence.Wake(ctx)
	if err := f.opts.CutOff(); err != nil {
		return 0, err
	}
	if err := f.locks.CheckWrite(ctx, &h.locks); err != nil {
		return 0, err
	}

	// Mapped pages skip these steps, because the kernel would drop them after an error.
	if source == notMapped {
		if err := f.flushBeforeWrite(ctx, n); err != nil {
			return 0, err
		}
		claimed, err := f.claimRoom(ctx, h, off, int64(len(p)))
		if err != nil {
			return 0, err
		}
		if claimed > 0 {
			defer f.roomClaims.grantedBytes.Add(-claimed)
		}
	}

	// An append bypasses the page cache, so the kernel has not removed the file's capabilities.
	if killPriv || off == AtEnd {
		if err := f.killPriv(ctx, n, killPriv); err != nil {
			return 0, err
		}
	}

	for done := 0; done < len(p); {
		// A write that is larger than half of the file's buffer is split.
		part := p[done:min(int64(len(p)), int64(done)+max(f.opts.FileBytes/2, 1))]
		partOff := off
		if off != AtEnd {
			partOff += int64(done)
		}

		if err := f.writePart(ctx, h, partOff, part, source); err != nil {
			// Like write(2), a call that has written some bytes returns their number and no error.
			if done > 0 {
				return done, nil
			}
			return 0, err
		}
		done += len(part)
	}

	if h.mode.Sync && source != fromMap { // msync sends its own fsync, which must get any error
		if err := f.Fsync(ctx, id); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// writePart makes room for p in the file's buffer, and copies p into the buffer at off. If off is AtEnd, it appends p.
func (f *FS) writePart(ctx context.Context, h *openHandle, off int64, p []byte, source writeSource) error {
	n := h.node
	if source != fromMap {
		n.beginWrite()
		defer n.endWrite()
	}

	// The kernel would drop refused pages.
	mayAddToStuck := func() bool { return source != notMapped && f.canBufferMoreStuck(n) }
	if !mayAddToStuck() {
		if err := f.makeBufferRoom(ctx, n, int64(len(p))+writeback.RunCost); err != nil && !mayAddToStuck() {
			return err
		}
	}

	charged, err := f.quotaAccount.chargeWrite(ctx, n, off, int64(len(p)))
	if err != nil {
		return err
	}
	defer f.quotaAccount.endWrite(n.ino, charged)

	if err := f.locks.CheckChange(ctx, n.ino); err != nil { // a lock may have ended during these waits
		return err
	}

	if err := f.copyToBuffer(ctx, h, off, p, source); err != nil {
		return err
	}
	if source == fromMap {
		f.startMerge(n)
	}
	f.flushFullWindows(n)
	return nil
}

// copyToBuffer copies p into the buffer and the spool of h's file. The caller has made room for it.
func (f *FS) copyToBuffer(ctx context.Context, h *openHandle, off int64, p []byte, source writeSource) error {
	n := h.node
	applied := f.opts.Applied()
	kind := bufferedWrite
	if source == fromMap {
		kind = mappedWrite
	}
	return f.modifyFile(ctx, h, kind, func(event writeback.EventContext) (done bool) {
		writtenOff := off
		switch {
		case off == AtEnd:
			writtenOff = n.file.AppendOffset()
			done = n.file.Append(event, p)
		case source == fromMap:
			done = n.file.WriteMapped(event, off, p)
		default:
			done = n.file.Write(event, off, p)
		}
		if done {
			f.spoolWrite(n, applied, writtenOff, p)
		}
		return done
	})
}

// modifyFile calls fn with the node of h locked. fn changes the file, or returns false if earlier changes must be
// flushed first. In that case the file is flushed, and fn is called again.
func (f *FS) modifyFile(
	ctx context.Context, h *openHandle, kind changeKind, fn func(writeback.EventContext) bool,
) error {
	author := f.writerOf(ctx, h)
	for n := h.node; ; {
		f.noteRenewedLease()
		event := f.lockNode(n)
		if h.lossErrors.Failed() { // the call may have waited for the very flush that failed the handle
			f.unlockNode(n)
			return locking.RevokedError(n.ino)
		}

		f.noteWrite(h, author, kind)
		done := fn(event)
		if f.leaseLosses.Load() > 0 {
			n.file.MarkLate()
		}
		f.unlockNode(n)
		if done {
			n.changes.made.Add(1)
			return nil
		}

		if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
			return err
		}
	}
}

// killPriv removes the security.capability attribute of a file that is being written. If clearSetID is true, the next
// commit also removes the setuid bit, and the setgid bit if the group may execute. (Appends need the removal of the
// attribute because they bypass the page cache. For writes through the page cache, the kernel removes the attribute
// itself.)
func (f *FS) killPriv(ctx context.Context, n *node, clearSetID bool) error {
	st, err := f.localAttrs(ctx, n)
	if err != nil {
		return err
	}

	if st.Special&meta.HasCapability != 0 {
		_, err := f.proposer.ApplyUnreleased(ctx, meta.RemoveXattr{Ino: n.ino, Name: meta.Capability, Time: f.now()})
		if err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}

	if !clearSetID {
		return nil
	}
	if meta.ClearSetID(st.Mode) != st.Mode {
		event := f.lockNode(n)
		defer f.unlockNode(n)
		n.file.KillPriv(event)
	}
	return nil
}
