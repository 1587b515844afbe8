package vfs

import (
	"context"
	"errors"
	"sync"

	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// A mount may outlive a power cut that takes its unsynced bytes from other peers (meta.EndCheck). Its programs must get
// an error, even if they have closed the file meanwhile. The state shows the file's last loss. The mount looks before
// each change, and takes notes.

// endKinds are the kinds of these notes.
var endKinds = []ledger.Kind{ledger.Writer, ledger.Suspect, ledger.Cut}

// endNotes is a set of ledger entries. It also works without a ledger.
type endNotes struct {
	ledger  *ledger.Ledger
	records sync.Map // the *ledger.Record of each ledger.Entry
}

func (s *endNotes) inherit(l *ledger.Ledger) {
	s.ledger = l
	for _, kind := range endKinds {
		for r, e := range l.All(kind) {
			s.records.Store(e, r)
		}
	}
}

// add reports whether e is new.
func (s *endNotes) add(e ledger.Entry) bool {
	r := s.ledger.Add(e)
	_, old := s.records.LoadOrStore(e, r)
	if old {
		s.ledger.Remove(r)
	}
	return !old
}

func (s *endNotes) has(e ledger.Entry) bool {
	_, there := s.records.Load(e)
	return there
}

func (s *endNotes) remove(e ledger.Entry) {
	if r, there := s.records.LoadAndDelete(e); there {
		s.ledger.Remove(r.(*ledger.Record))
	}
}

func writerNote(session uint64) ledger.Entry {
	return ledger.Entry{Kind: ledger.Writer, ID: meta.CutWriter(session)}
}

func suspectNote(ino meta.Ino) ledger.Entry {
	return ledger.Entry{Kind: ledger.Suspect, Ino: uint64(ino)}
}

func cutNote(st meta.Inode) ledger.Entry {
	return ledger.Entry{Kind: ledger.Cut, Ino: uint64(st.Ino), ID: st.Loss.DataGen}
}

// newCut reports whether a power cut has shortened the file st after this mount wrote it, and there is no note of that.
func (s *endNotes) newCut(st meta.Inode) bool {
	return st.Loss.Writer != 0 && !st.Ino.InSnapshot() && s.has(writerNote(st.Loss.Writer)) && !s.has(cutNote(st))
}

// noteCut is newCut, and takes the note.
func (s *endNotes) noteCut(st meta.Inode) bool { return s.newCut(st) && s.add(cutNote(st)) }

// noteSuspect takes a note if the peers are checking the end of the file st.
func (s *endNotes) noteSuspect(v meta.View, st meta.Inode) error {
	if st.Size == 0 {
		return nil
	}
	checked, err := v.EndChecked(st)
	if checked {
		s.add(suspectNote(st.Ino))
	}
	return err
}

// checkSuspect returns an error if ino has such a note, and some of its bytes cannot be found.
func (f *FS) checkSuspect(ctx context.Context, ino meta.Ino) error {
	if !f.endNotes.has(suspectNote(ino)) {
		return nil
	}
	err := f.checkLost(ctx, ino, writeback.Outcome{AnyRestarted: true})
	if err == nil {
		f.endNotes.remove(suspectNote(ino))
	}
	return err
}

// lookAtEnd is noteSuspect and checkEnd with the newest state.
func (f *FS) lookAtEnd(ctx context.Context, n *node) error {
	var st meta.Inode
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err == nil {
			err = f.endNotes.noteSuspect(v, st)
		}
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return nil
	}
	f.checkEnd(n, st)
	return err
}

// checkEnd notices if a power cut has shortened the file st, in which this mount has left unsynced bytes, also under an
// earlier daemon. Later writes are then dropped too, because they would leave a hole.
func (f *FS) checkEnd(n *node, st meta.Inode) {
	if !st.LostEnd() && !f.endNotes.newCut(st) {
		return
	}
	f.lockNode(n)
	wroteLast := f.endNotes.noteCut(st)
	lost := n.file.LostEnd(st) != nil || n.unchecked || wroteLast
	if lost {
		n.unchecked = false
		n.file.LoseLocks(bytesLost(n.ino))
		f.failNextFsync(n.ino)
	}
	f.unlockNode(n)
	if lost {
		f.breakHandles(n.ino)
	}
}

// checkEndAtOpen notices a lost end before there is a new handle, which would break too. A program that empties the
// file does not miss the bytes.
func (f *FS) checkEndAtOpen(ctx context.Context, n *node, st meta.Inode, m Mode) error {
	if m.Trunc {
		f.endNotes.noteCut(st)
	}
	if !st.LostEnd() && !f.endNotes.newCut(st) {
		return nil
	}
	return f.lookAtEnd(ctx, n)
}

// checkWhole keeps a file that has lost bytes from replacing another. Like an fsync, it reports dropped bytes once.
func (f *FS) checkWhole(ctx context.Context, ino meta.Ino) error {
	n := f.files.pin(ino)
	defer f.files.unpin(n)
	if err := f.lookAtEnd(ctx, n); err != nil {
		return err
	}
	if f.takeUnreported(ino) {
		return bytesLost(ino)
	}
	return f.checkSuspect(ctx, ino)
}
