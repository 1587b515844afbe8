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
//
// A repeated write must not replace newer bytes of another mount. The last daemon has checked the writes up to the log
// index in the file's ledger record, and the next one sees the later ones while it catches up with the log.

const (
	spoolWriteMax  = 64 << 10 // the largest write that is copied
	spoolBytesMax  = 8 << 20  // the longest spool
	pairBytes      = 16       // a pair of 64-bit numbers
	heardRangesMax = 1 << 16  // of inheritedSpool.heard
)

// writeSpool is the copy of a node's uncommitted writes. node.mu guards it.
type writeSpool struct {
	ledger.FileByteBuffer
	incomplete bool   // the file has changes, but the spool is empty
	editCount  uint64 // the value of File.Edits up to which the spool has the changes
	startIndex uint64 // a log index from before its first write

	inherited *inheritedSpool // nil once the spool of the last daemon is repeated
}

// inheritedSpool has the writes to a file since the last daemon has checked its spool against them.
type inheritedSpool struct {
	checkedTo  uint64     // no write up to this log index has overtaken the spool
	startIndex uint64     // of the state with which this daemon has started; 0: it lacked the file
	startInode meta.Inode // in that state

	heard       []heardWrite // since the start, unless takeMissed has taken them
	heardRanges int          // counts the ranges that were added to heard
	missed      writeback.MissedWrites
}

// heardWrite is a write of a session other than this daemon's.
type heardWrite struct {
	meta.WrittenRanges
	index, session uint64
}

// inheritSpool pins the node of a file with a spool until replaySpool, so that it collects other mounts' writes.
func (f *FS) inheritSpool(ino meta.Ino, checkedTo uint64) {
	s := &inheritedSpool{checkedTo: checkedTo}
	_ = f.withNewest(func(v meta.View) (err error) { // that state may be older than the file
		if s.startInode, err = v.Stat(ino); err == nil {
			s.startIndex = v.Index()
		}
		return err
	})
	f.files.pin(ino).spool.inherited = s
}

// hear adds a write of the change c. s may be nil.
func (s *inheritedSpool) hear(c meta.Change, w meta.WrittenRanges) {
	if s == nil {
		return
	}
	s.heardRanges += 1 + len(w.Ranges)
	if s.heardRanges > heardRangesMax {
		s.missed.Unknown = true
	} else {
		s.heard = append(s.heard, heardWrite{w, c.Index, c.Session})
	}
}

// markSpoolChecked tells the next daemon that no write up to index has overtaken the spool of n, if that is so. Call it
// when n has got all writes of that log entry.
func (f *FS) markSpoolChecked(n *node, index uint64) {
	if n.spool.Len() > 0 && f.hasSeenWritesAfter(n.spool.startIndex) && !n.file.RepeatMayOverwrite() {
		n.ledgerRecord.SetCount(index)
	}
}

// hasSeenWritesAfter reports whether the nodes were told of all writes that this peer has applied after index.
func (f *FS) hasSeenWritesAfter(index uint64) bool {
	return f.writesSeen.to.Load() != 0 && f.writesSeen.from.Load() <= index
}

// takeMissed returns the writes that the spool was not checked against, except those of the session that wrote it.
func (s *inheritedSpool) takeMissed(session uint64) *writeback.MissedWrites {
	for _, w := range s.heard {
		if w.index > s.checkedTo && w.session != session {
			s.missed.Add(w.WrittenRanges)
		}
	}
	s.heard = nil
	return &s.missed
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
	n := f.files.pinExisting(ino)
	f.files.unpin(n) // the pin of inheritSpool
	defer f.files.unpin(n)
	inherited := n.spool.inherited
	defer f.files.withNode(ino, func(n *node) { n.spool.inherited = nil })
	if len(spool) < pairBytes {
		return nil
	}

	readPair := func() (a, b uint64) {
		a, b = binary.NativeEndian.Uint64(spool), binary.NativeEndian.Uint64(spool[pairBytes/2:])
		spool = spool[pairBytes:]
		return a, b
	}
	session, startIndex := readPair()
	droppedBefore := f.losses.HasUnreportedLoss(ino)

	var st meta.Inode
	var index uint64
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		index = v.Index()
		st, err = v.Stat(ino)
		return err
	})

	// The spool is also valid in any state without a later write of another mount.
	inherited.checkedTo = max(inherited.checkedTo, startIndex)
	hasUncheckedWrite := func(st meta.Inode) bool {
		return st.DataGen > inherited.checkedTo && st.Writer != 0 && st.Writer != session &&
			f.isForeignSession(st.Writer)
	}
	if !hasUncheckedWrite(inherited.startInode) {
		inherited.checkedTo = max(inherited.checkedTo, inherited.startIndex)
	}
	if !hasUncheckedWrite(st) {
		inherited.checkedTo = index
	} else if !f.hasSeenWritesAfter(inherited.checkedTo) {
		f.files.withNode(ino, func(*node) { inherited.missed.Unknown = true })
	}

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
			return n.file.Repeat(event, int64(off), p, inherited.takeMissed(session))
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
