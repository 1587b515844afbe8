package vfs

import (
	"cmp"
	"context"
	"sync"

	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/fs/trash/origin"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// An FS with a ledger records its handles there, and the FS of the next daemon inherits them. Bytes that were neither
// committed nor in the journal are lost in a crash. The writable handles of their file are then broken: all calls fail.
// If there is none, or one ends without a close, the next fsync of the file fails.
//
// A program that has lost bytes and holds locks may be a database whose shared memory names these bytes, as in SQLite's
// WAL mode. Its handle is bereaved: nobody can open the file for writing until that handle is closed.

// Flags of ledger.Handle.
const (
	isDir ledger.Flags = 1 << iota
	reads
	writes
	appends
	syncs
	noAtime
	uncached
	wrote    // since its last close
	lost     // handle.lost
	broken   // handle.broken
	bereaved // handle.bereaved
)

// Flags of ledger.File.
const (
	atRisk     ledger.Flags = 1 << iota // a crash would lose changes
	unsynced                            // peers may not have synced some committed bytes
	unreported                          // a crash has lost changes, and the next fsync must say so
)

// inheritance is what remains to be done about the files of the last daemon.
type inheritance struct {
	unreported sync.Map      // the *ledger.Record of each inode with that flag
	fresh      chan struct{} // closed by OpenPagesDropped; nil if nothing was inherited
	allFresh   chan struct{} // closed by AllPagesDropped; likewise

	mu    sync.Mutex
	locks map[holder]*lockOwner // until InheritLocks
}

func (h *handle) entry(id Handle) ledger.Entry {
	m := h.mode
	e := ledger.Entry{Kind: ledger.Handle, ID: uint64(id), Ino: uint64(h.dir), PID: m.PID, Count: h.errSeen}
	e.Flags = isDir.If(h.n == nil) | reads.If(m.Read) | writes.If(m.Write) | appends.If(m.Append) | syncs.If(m.Sync) |
		noAtime.If(m.NoAtime) | uncached.If(m.Uncached)
	if h.n != nil {
		e.Ino = uint64(h.n.ino)
	}
	return e
}

// recordFile brings the ledger up to date with n.file. The caller holds n.mu.
func (f *FS) recordFile(n *node) {
	if f.o.Ledger == nil {
		return
	}
	errs, _ := n.file.Failures()
	left, _ := n.file.Unsynced()
	flags := atRisk.If(n.file.AtRisk()) | unsynced.If(left.Since != 0 || n.unchecked)
	if n.record == nil && (flags != 0 || errs > 0) {
		n.record = f.o.Ledger.Add(ledger.Entry{Kind: ledger.File, Ino: uint64(n.ino)})
	}
	n.record.SetCount(errs)
	n.record.Mark(flags, true)
	n.record.Mark(^flags, false) // last, so that the record never promises too much
}

// inherit restores the handles of the last daemon. A crash in between loses nothing.
func (f *FS) inherit() {
	f.last = Handle(f.o.Ledger.FirstNumber())
	f.inherited.fresh, f.inherited.allFresh = make(chan struct{}), make(chan struct{})
	files, records := map[uint64]ledger.Entry{}, map[uint64]*ledger.Record{}
	for r, e := range f.o.Ledger.All(ledger.File) {
		if e.Has(unreported) {
			f.keepUnreported(meta.Ino(e.Ino), r)
		} else {
			files[e.Ino], records[e.Ino] = e, r
		}
	}
	lockers := map[uint32]bool{}
	for _, e := range f.o.Ledger.All(ledger.Lock) {
		lockers[e.PID], lockers[0] = true, true // 0: an unknown process
	}
	for r, e := range f.o.Ledger.All(ledger.Handle) {
		if file := files[e.Ino]; e.Has(writes) && (file.Has(atRisk) || e.Count < file.Count) {
			e.Flags |= lost | broken | bereaved.If(e.Has(wrote) && lockers[origin.Describe(e.PID).ID])
			r.Mark(e.Flags, true)
		}
		f.inheritHandle(r, e)
	}
	for ino, file := range files {
		f.inheritFile(records[ino], file)
	}
	for _, h := range f.handles {
		h.record.SetCount(0) // like the counts of the files
	}
	f.inherited.locks = f.recordedLocks()
}

func (f *FS) inheritHandle(r *ledger.Record, e ledger.Entry) {
	h := &handle{record: r, bereaved: e.Has(bereaved), mode: Mode{Read: e.Has(reads), Write: e.Has(writes),
		Append: e.Has(appends), Sync: e.Has(syncs), NoAtime: e.Has(noAtime), Uncached: e.Has(uncached), PID: e.PID}}
	f.handles[Handle(e.ID)] = h
	if e.Has(isDir) {
		h.dir = meta.Ino(e.Ino)
		return
	}
	h.n = f.pin(meta.Ino(e.Ino))
	h.lost.Store(e.Has(lost))
	h.broken.Store(e.Has(broken))
	h.overwrites.Store(h.mode.Write)
	if h.mode.Write {
		h.n.writers++
	}
	if h.bereaved {
		h.n.bereaved.Add(1)
	}
}

func (f *FS) inheritFile(r *ledger.Record, e ledger.Entry) {
	ino := meta.Ino(e.Ino)
	n := f.nodes[ino]
	if e.Has(atRisk) {
		f.o.Log.Error("the last daemon died before it had flushed a file; its programs get errors", "ino", ino)
		if n == nil || n.writers == 0 {
			f.failNextFsync(ino)
		}
	}
	if n == nil {
		f.o.Ledger.Remove(r)
		return
	}
	n.record, n.unchecked = r, e.Has(unsynced)
	f.recordFile(n)
}

// reportBroken returns the error for the close or fsync of a broken handle.
func (h *handle) reportBroken() error {
	if !h.broken.Load() {
		return nil
	}
	h.told.Store(true)
	return crashed(h.n.ino)
}

func (f *FS) failNextFsync(ino meta.Ino) {
	f.keepUnreported(ino, f.o.Ledger.Add(ledger.Entry{Kind: ledger.File, Ino: uint64(ino), Flags: unreported}))
}

func (f *FS) keepUnreported(ino meta.Ino, r *ledger.Record) {
	if _, twice := f.inherited.unreported.LoadOrStore(ino, r); twice {
		f.o.Ledger.Remove(r)
	}
}

// checkInherited is the part of an fsync that concerns the bytes of earlier daemons.
func (f *FS) checkInherited(ctx context.Context, h *handle) error {
	n := h.n
	if r, there := f.inherited.unreported.LoadAndDelete(n.ino); there {
		f.o.Ledger.Remove(r.(*ledger.Record))
		return crashed(n.ino)
	}
	if err := h.reportBroken(); err != nil {
		return err
	}
	n.mu.Lock()
	unchecked := n.unchecked
	n.mu.Unlock()
	if !unchecked {
		return nil
	}
	if err := f.checkLost(ctx, n.ino, writeback.Outcome{AnyRestarted: true}); fault.KindOf(err) == fault.Damaged {
		f.reportError(n, err)
	} else if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unchecked = false
	f.recordFile(n)
	return nil
}

func crashed(ino meta.Ino) error {
	return fault.New("vfs", fault.Ended, "bytes or locks of inode %d were lost when the last daemon died", ino)
}

// OpenPagesDropped reports that the kernel has no page of an inherited handle's file from before this daemon. Requests
// for locks wait for that. Call it once, if the ledger is inherited.
func (f *FS) OpenPagesDropped() { close(f.inherited.fresh) }

// AllPagesDropped reports the same of all files. Until then, each open drops the pages of its file.
func (f *FS) AllPagesDropped() { close(f.inherited.allFresh) }

// pending reports whether a channel of the inheritance is still open.
func pending(c chan struct{}) bool {
	select {
	case <-c:
		return false
	default:
		return c != nil
	}
}

// Settle flushes all files, syncs the open ones, and puts all locks into the log. If it returns nil and no request has
// run meanwhile, the next daemon inherits everything.
func (f *FS) Settle(ctx context.Context) error {
	var err error
	if f.o.CutOff() == nil {
		err = f.LogAll(ctx)
		f.syncOpen(ctx)
		for _, k := range f.reserved.kinds() {
			err = cmp.Or(err, f.handOver(ctx, k))
		}
	}
	if f.AnyUnflushed() {
		return fault.New("flush", fault.Busy, "written bytes are not stored yet")
	}
	return err
}

// syncOpen saves the next daemon the check of whole files. It has to make that check after an error.
func (f *FS) syncOpen(ctx context.Context) {
	var syncs []func() error
	for _, n := range f.pinAll() {
		defer f.unpin(n)
		n.mu.Lock()
		if left, _ := n.file.Unsynced(); left.Since != 0 && n.writers > 0 {
			syncs = append(syncs, func() error { return f.syncAll(ctx, n) })
		}
		n.mu.Unlock()
	}
	_ = inParallel(syncs)
}
