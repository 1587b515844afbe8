package vfs

import (
	"context"
	"encoding/binary"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/writeback"
)

// Databases and logs nearly always have unflushed bytes, so nearly every crash of the daemon would end their mount.
// Therefore small writes are also copied into the ledger, and the next daemon repeats them. That copy is the file's
// spool. Streams get none, because it would slow them down.
//
// A spool has either all uncommitted writes of its file or none. It never has a write whose commit is known, because
// another mount may have replaced those bytes since. It consists of pairs of numbers: first the session and a log index
// from before the writes, and then the offset and the length of each write, followed by its bytes.

const (
	spoolWriteMax = 64 << 10 // the largest write that is copied
	spoolBytesMax = 8 << 20  // the longest spool
	pairBytes     = 16       // a pair of 64-bit numbers
)

// writeSpool is the copy of a node's uncommitted writes. node.mu guards it.
type writeSpool struct {
	ledger.FileByteBuffer
	incomplete bool   // the file has changes, but the spool is empty
	editCount  uint64 // the value of File.Edits up to which the spool has the changes
	startIndex uint64 // a log index from before its first write
}

// spoolWrite adds to the spool a write that has just gone into the buffer of n. A large write empties the spool
// instead. applied is a log index from before the write. The caller holds n.mu, as for all functions that change a
// spool.
func (f *FS) spoolWrite(n *node, applied uint64, off int64, p []byte) {
	s := &n.spool
	if s.Len() == 0 && !s.incomplete {
		s.startIndex = applied
	}

	switch {
	case s.incomplete || !f.spooling.Load():
	case len(p) > spoolWriteMax:
		f.clearSpool(n)
	case s.Len() > spoolBytesMax: // many of its writes may have replaced each other
		f.renewSpool(n)
	default:
		f.addToSpool(n, off, p)
		s.editCount++
	}
}

// addToSpool appends one write, after the header if the spool is empty. If the ledger has no room, it clears the spool.
func (f *FS) addToSpool(n *node, off int64, p []byte) {
	s := &n.spool
	l := f.opts.Ledger
	native := binary.NativeEndian
	head := make([]byte, 0, 2*pairBytes)
	if s.Len() == 0 {
		head = native.AppendUint64(native.AppendUint64(head, f.session.Load()), s.startIndex)
	}
	head = native.AppendUint64(native.AppendUint64(head, uint64(off)), uint64(len(p)))
	if s.incomplete || !l.Append(&s.FileByteBuffer, uint64(n.ino), head) ||
		!l.Append(&s.FileByteBuffer, uint64(n.ino), p) {
		f.clearSpool(n)
	}
}

// clearSpool empties the spool of n, and marks it as incomplete.
func (f *FS) clearSpool(n *node) {
	n.ledgerRecord.SetFlags(flagSpooled, false) // first, so that the next daemon never repeats only a part
	f.opts.Ledger.Clear(&n.spool.FileByteBuffer)
	n.spool.incomplete = true
}

// renewSpool rebuilds the spool of n, if it has one, after a flush has committed some writes or has given them an
// offset.
func (f *FS) renewSpool(n *node) {
	if n.spool.Len() > 0 {
		f.fillSpool(n, spoolBytesMax/2)
	}
}

// fillSpool rebuilds the spool from all uncommitted writes. It stays incomplete if they exceed limit, or if the file
// has other changes that a repetition of the writes would miss.
func (f *FS) fillSpool(n *node, limit int64) {
	f.clearSpool(n)
	if !n.file.Unflushed() || (f.spooling.Load() && n.file.Cost() <= limit && n.file.Repeatable()) {
		n.spool.incomplete = false
		n.spool.editCount = n.file.EditCount()
		n.file.ForEachWrite(func(off int64, p []byte) { f.addToSpool(n, off, p) })
	}
}

// checkSpool reports whether the spool has all changes of n. It first rebuilds a spool that may be out of date.
func (f *FS) checkSpool(n *node) bool {
	s := &n.spool
	if s.incomplete || s.editCount != n.file.EditCount() || !n.file.Unflushed() || !n.file.Repeatable() {
		f.fillSpool(n, spoolWriteMax)
	}
	return !s.incomplete
}

// HasSpools reports whether writes of the last daemon wait for Resume.
func (f *FS) HasSpools() bool { return len(f.inherited.spools) > 0 && !f.spooling.Load() }

// replaySpools repeats the writes of the last daemon. If that fails, or this daemon dies meanwhile, the mount ends.
func (f *FS) replaySpools(ctx context.Context) {
	l := f.opts.Ledger
	if !l.Valid() { // the writes may build on a lost change
		return
	}

	// Without this flag, a crash during the repetition counts as a loss of the writes.
	for _, r := range f.inherited.spools {
		r.SetFlags(flagSpooled, false)
	}

	spools := l.TakeSpools()
	f.spooling.Store(true)
	for ino, r := range f.inherited.spools {
		if err := f.replaySpool(ctx, ino, spools[uint64(ino)]); err != nil {
			f.opts.Log.Error("cannot repeat the unflushed writes of the last daemon", "ino", ino, "err", err)
			l.Invalidate()
		} else {
			l.Remove(r)
		}
	}
}

// replaySpool repeats the writes in a spool. They are late, so they never replace newer bytes of another mount.
func (f *FS) replaySpool(ctx context.Context, ino meta.Ino, spool []byte) error {
	if len(spool) < pairBytes {
		return nil
	}

	readPair := func() (a, b uint64) {
		a, b = binary.NativeEndian.Uint64(spool), binary.NativeEndian.Uint64(spool[pairBytes/2:])
		spool = spool[pairBytes:]
		return a, b
	}
	session, startIndex := readPair()

	n := f.files.pin(ino)
	defer f.files.unpin(n)
	droppedBefore := f.losses.HasUnreportedLoss(ino)

	var st meta.Inode
	var index uint64
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		index = v.Index()
		st, err = v.Stat(ino)
		return err
	})

	// The writes are overtaken if another mount has written the file since the spool began.
	overtaken := st.DataGen > startIndex && st.Writer != 0 && st.Writer != session && f.isForeignSession(st.Writer)
	f.observeInode(n, st)
	for h := newFileHandle(n, OpenMode{}); err == nil && len(spool) >= pairBytes; {
		off, size := readPair()
		if size > uint64(len(spool)) { // the crash has ended this write, and its program got an error
			break
		}
		p := spool[:size]
		spool = spool[size:]
		err = f.modifyFile(ctx, h, bufferedWrite, func(event writeback.EventContext) bool {
			event.Applied = index
			return n.file.Repeat(event, int64(off), p, overtaken)
		})
	}

	f.lockNode(n)
	n.spool.startIndex = index
	f.fillSpool(n, spoolBytesMax)
	f.unlockNode(n)
	if err == nil {
		_ = f.flushNode(ctx, n, flushOptions{skipRelease: true}) // Run retries it, and the handles get the error
	}

	if f.losses.HasUnreportedLoss(ino) && !droppedBefore {
		return loss.LostBytesError(ino)
	}
	return err
}
