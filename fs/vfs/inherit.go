package vfs

import (
	"cmp"
	"context"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/net/fault"
)

// A mount can outlive its daemon. The FS records its handles in the ledger, and the FS of the next daemon inherits
// them. But programs must find all their writes and locks. If a crash has lost one, the mount ends instead
// (inherit_ended.go).

// Flags of a ledger.Handle record. The five bits after these belong to package loss, or are no longer used.
const (
	flagDir ledger.RecordFlags = 1 << iota
	flagRead
	flagWrite
	flagAppend
	flagSync
	flagNoAtime
	flagUncached
)

// Flags of a ledger.File record.
const (
	flagAtRisk  ledger.RecordFlags = 1 << iota // the file has changes that are neither committed nor in the journal
	_                                          // no longer used
	_                                          // loss.Unreported
	flagSpooled                                // its spool has all those changes (spool.go)
	flagTooLate                                // a change was refused; see NoteRefusal
)

// inheritedState is what remains to be done about the files of the last daemon.
type inheritedState struct {
	openPagesDropped chan struct{}               // closed by OpenPagesDropped; nil if nothing was inherited
	allPagesDropped  chan struct{}               // closed by AllPagesDropped; nil if nothing was inherited
	spools           map[meta.Ino]*ledger.Record // the records of the files that were spooled; never changed

	lostInos, refusedInos []uint64 // see FS.LostFiles
}

// ledgerEntry returns the record from which the next daemon restores h.
func (h *openHandle) ledgerEntry(id Handle) ledger.RecordContent {
	m := h.mode
	e := ledger.RecordContent{Kind: ledger.Handle, ID: uint64(id), Ino: uint64(h.dir), PID: m.PID}
	e.Flags = flagDir.If(h.node == nil) | flagRead.If(m.Read) | flagWrite.If(m.Write) | flagAppend.If(m.Append) |
		flagSync.If(m.Sync) |
		flagNoAtime.If(m.NoAtime) | flagUncached.If(m.Uncached)
	if h.node != nil {
		e.Ino = uint64(h.node.ino)
	}
	return e
}

// OpenDirs returns the directories that have a handle in the ledger.
func OpenDirs(l *ledger.Ledger) (dirs []meta.Ino) {
	for _, e := range l.All(ledger.Handle) {
		if e.Has(flagDir) {
			dirs = append(dirs, meta.Ino(e.Ino))
		}
	}
	return dirs
}

// updateLedgerRecord brings the ledger up to date with n.file. The caller holds n.mu.
func (f *FS) updateLedgerRecord(n *node) {
	if f.opts.Ledger == nil {
		return
	}
	flags := (flagAtRisk | flagSpooled.If(f.checkSpool(n))).If(n.file.AtRisk())
	if n.ledgerRecord == nil && flags != 0 {
		n.ledgerRecord = f.opts.Ledger.Add(ledger.RecordContent{Kind: ledger.File, Ino: uint64(n.ino)})
	}
	n.ledgerRecord.SetFlags(flags, true)
	n.ledgerRecord.SetFlags(^flags, false) // last, so that the record never promises too much
}

// restoreFromLedger restores the handles and files of the last daemon. A crash during the call loses nothing.
func (f *FS) restoreFromLedger() {
	l := f.opts.Ledger
	f.inherited.lostInos, f.inherited.refusedInos = lostFiles(l)
	if l.Inherited() {
		// The kernel still uses the handles of the last daemon, so new ones must get other numbers.
		f.files.lastHandle = Handle(l.FirstNumber())
		f.inherited.openPagesDropped = make(chan struct{})
		f.inherited.allPagesDropped = make(chan struct{})
	}

	for r, e := range l.All(ledger.Handle) {
		f.inheritHandle(r, e)
	}

	f.inheritUnacknowledged()

	f.inherited.spools = map[meta.Ino]*ledger.Record{}
	for r, e := range l.All(ledger.File) {
		f.inheritFile(r, e)
	}

	// The locks of an ended mount hang on handles that no kernel knows (locking/orphans.go).
	for r, e := range l.All(ledger.Orphan) {
		h := newFileHandle(f.files.pin(meta.Ino(e.Ino)), OpenMode{PID: uint32(e.Count)})
		h.ledgerRecord = r
		h.node.openCount.Add(1)
		f.files.handles[Handle(e.ID)] = h
		f.losses.Open(&h.lossErrors, r, ledger.RecordContent{Ino: e.Ino})
	}

	for r, e := range l.All(ledger.Append) {
		if e.Count == 0 {
			f.files.failHandles([]Handle{Handle(e.ID)})
		}
		l.Remove(r)
	}
}

// inheritHandle restores the handle that the record r with the content e describes.
func (f *FS) inheritHandle(r *ledger.Record, e ledger.RecordContent) {
	if e.Has(flagDir) {
		h := newDirHandle(meta.Ino(e.Ino), e.PID)
		h.ledgerRecord = r
		f.files.handles[Handle(e.ID)] = h
		return
	}
	h := newFileHandle(f.files.pin(meta.Ino(e.Ino)), OpenMode{
		Read:     e.Has(flagRead),
		Write:    e.Has(flagWrite),
		Append:   e.Has(flagAppend),
		Sync:     e.Has(flagSync),
		NoAtime:  e.Has(flagNoAtime),
		Uncached: e.Has(flagUncached),
		PID:      e.PID,
	})
	f.files.handles[Handle(e.ID)] = h
	h.ledgerRecord = r
	h.node.addHandle(h)
	f.losses.Open(&h.lossErrors, r, e)
	h.locks.Overwrites.Store(h.mode.Write)
	if h.mode.Write {
		h.node.changes.made.Add(1) // the last daemon may have committed changes
	}
}

// inheritFile takes over the record r of a written file. A spooled file waits for Resume, and the record of a file that
// is no longer open is removed.
func (f *FS) inheritFile(r *ledger.Record, e ledger.RecordContent) {
	switch n := f.files.nodes[meta.Ino(e.Ino)]; {
	case e.Has(loss.Unreported): // FS.losses has taken over the record
	case e.Has(flagSpooled):
		f.inherited.spools[meta.Ino(e.Ino)] = r
		f.inheritSpool(meta.Ino(e.Ino), e.Count)
	case n == nil:
		f.opts.Ledger.Remove(r)
	default:
		n.ledgerRecord = r
		f.updateLedgerRecord(n)
	}
}

// Resume finishes the work of the last daemon: it continues its saves, repeats its spooled writes, and gives up the
// locks that nobody needs. Call it after the replay of the journal, and before the mount is served. If changes turn out
// to be lost, the ledger becomes invalid, and the mount must end.
func (f *FS) Resume(ctx context.Context) error {
	if f.inherited.openPagesDropped != nil {
		_ = f.inheritLoggedSaves() // Run looks again
	}
	f.saves.mayHaveInherited.Store(f.delegations != nil)
	f.replaySpools(ctx)
	return f.locks.Resume(ctx)
}

// OpenPagesDropped tells the FS that the kernel has dropped the pages that inherited open files had before this daemon.
// Requests for locks wait for that. Call it once, if the ledger is inherited.
func (f *FS) OpenPagesDropped() {
	close(f.inherited.openPagesDropped)
	f.Acknowledged(0) // carries out the acknowledgements that have waited for the drop
}

// awaitOldPages waits for OpenPagesDropped.
func (f *FS) awaitOldPages(ctx context.Context) error {
	if !isPending(f.inherited.openPagesDropped) {
		return nil
	}
	return await(ctx, f.inherited.openPagesDropped)
}

// AllPagesDropped is OpenPagesDropped for all files. Until then, each open drops the pages of its file.
func (f *FS) AllPagesDropped() { close(f.inherited.allPagesDropped) }

// isPending reports whether the event of a channel in inheritedState is still to come. A nil channel has none.
func isPending(c chan struct{}) bool {
	select {
	case <-c:
		return false
	default:
		return c != nil
	}
}

// PrepareHandover flushes all files, and puts all locks into the log. If it returns nil and no request has
// run meanwhile, the next daemon inherits everything.
func (f *FS) PrepareHandover(ctx context.Context) error {
	var err error
	if f.opts.CutOff() == nil {
		err = cmp.Or(f.locks.AwaitUnlocks(ctx), f.LogAll(ctx), f.locks.RecallAll(ctx))
	}

	if f.AnyUnflushed() || len(f.PendingCopies()) > 0 {
		return fault.New("flush", fault.Busy, "written bytes are not stored yet")
	}
	return err
}
