// Package loss remembers the errors that a mount owes its programs, because changes have failed after their calls had
// succeeded. Tracker.Record notes such a loss, and Tracker.Report hands it to a program. The ledger passes the notes on
// to the next daemon. A Tracker calls nothing under its lock, so its callers may hold any other.
package loss

import (
	"cmp"
	"sync"
	"sync/atomic"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/vfs/program"
	"dfs/net/fault"
)

// FailingCallMask says which calls a loss makes fail. Effects can be combined.
type FailingCallMask uint8

const (
	FailOnce    FailingCallMask = 1 << iota // the next close or fsync of each handle that is open now
	FailForGood                             // all calls of these handles
	// FailNextSync fails the next fsync through any handle, because programs like PostgreSQL open a file again to sync
	// it. It implies Pages.
	FailNextSync
	FailDirSync // the next fsync of a directory; a crash forgets it
	Pages       // none, but the kernel may show bytes that the file lacks
)

// ReportingCall is a call that reports losses. A rename over another file counts as a Sync.
type ReportingCall uint8

const (
	Close ReportingCall = iota
	Sync
	SyncDir
)

// Flags in the ledger. fs/vfs defines the others of the same records.
const (
	flagFailed       ledger.RecordFlags = 1 << 8  // of a HandleErrors: see HandleErrors.Failed
	flagBroken       ledger.RecordFlags = 1 << 9  // of a HandleErrors: see HandleErrors.Broken
	flagErrorPending ledger.RecordFlags = 1 << 11 // of a HandleErrors: it has yet to report an error

	Unreported ledger.RecordFlags = 1 << 2 // of a File: see FailNextSync
)

const dirsMax = 1024 // beyond that, the errors of directories are forgotten

// Tracker has the losses of one mount.
type Tracker struct {
	ledger     *ledger.Ledger
	persist    func(ino meta.Ino, unreported bool)
	stalePages atomic.Bool
	recorded   atomic.Uint64

	mu               sync.Mutex
	openHandles      map[*HandleErrors]meta.Ino
	unreportedLosses map[meta.Ino]*ledger.Record
	dirErrors        map[meta.Ino]error
}

// HandleErrors has the losses of one open file.
type HandleErrors struct {
	Opener Opener // set before Tracker.Open

	flags      atomic.Uint32
	record     *ledger.Record
	pendingErr error // guarded by Tracker.mu
}

// Opener is the program that has opened a handle.
type Opener struct {
	Thread uint32       // 0: unknown
	Kind   program.Kind // 0 unless this daemon has opened the handle for writing
}

// New returns a Tracker with the losses in l, which may be nil. A ledger ends with its peer, so store must remember the
// files whose next fsync fails. stored are those that it has from earlier.
func New(l *ledger.Ledger, stored []uint64, store func(ino meta.Ino, unreported bool)) *Tracker {
	t := &Tracker{
		ledger:           l,
		persist:          store,
		openHandles:      map[*HandleErrors]meta.Ino{},
		unreportedLosses: map[meta.Ino]*ledger.Record{},
		dirErrors:        map[meta.Ino]error{},
	}

	for r, e := range l.All(ledger.File) {
		if e.Has(Unreported) {
			t.addUnreported(meta.Ino(e.Ino), r)
		}
	}

	for r, e := range l.All(ledger.Handle) {
		if e.Has(flagErrorPending) { // the daemon may have died before it broke the handle
			r.SetFlags(flagErrorPending|(flagFailed|flagBroken).If(t.HasUnreportedLoss(meta.Ino(e.Ino))), true)
		}
	}

	for _, ino := range stored {
		t.addUnreported(meta.Ino(ino), nil)
	}
	return t
}

// Open adds a handle, which has the entry e in the record r.
func (t *Tracker) Open(h *HandleErrors, r *ledger.Record, e ledger.RecordContent) {
	h.record = r
	h.flags.Store(uint32(e.Flags))
	if e.Has(flagErrorPending) {
		h.pendingErr = fault.New("vfs", fault.Ended, "a change of inode %d failed under an earlier daemon", e.Ino)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.openHandles[h] = meta.Ino(e.Ino)
}

// Release removes a handle. Call it before its record is removed.
func (t *Tracker) Release(h *HandleErrors) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.openHandles, h)
	h.record = nil
}

// Openers returns the openers of the handles of ino.
func (t *Tracker) Openers(ino meta.Ino) (openers []Opener) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for h, openIno := range t.openHandles {
		if openIno == ino {
			openers = append(openers, h.Opener)
		}
	}
	return openers
}

// Count returns the number of calls of Record.
func (t *Tracker) Count() uint64 { return t.recorded.Load() }

// Record notes a loss of ino. Only FailOnce and FailDirSync need err.
func (t *Tracker) Record(ino meta.Ino, effect FailingCallMask, err error) {
	t.recorded.Add(1)
	t.RecordUncounted(ino, effect, err)
}

// RecordUncounted is Record without an effect on Count.
func (t *Tracker) RecordUncounted(ino meta.Ino, effect FailingCallMask, err error) {
	if effect&(FailNextSync|Pages) != 0 {
		t.stalePages.Store(true)
	}
	if effect&FailNextSync != 0 {
		t.addUnreported(ino, t.ledger.Add(ledger.RecordContent{Kind: ledger.File, Ino: uint64(ino), Flags: Unreported}))
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if effect&FailDirSync != 0 {
		if len(t.dirErrors) >= dirsMax {
			clear(t.dirErrors)
		}
		t.dirErrors[ino] = err
	}

	for h, openIno := range t.openHandles {
		if openIno == ino && effect&FailOnce != 0 {
			h.pendingErr = err
			h.record.SetFlags(flagErrorPending, true)
		}
		if openIno == ino && effect&FailForGood != 0 {
			h.mark(flagFailed | flagBroken)
		}
	}
}

func (t *Tracker) addUnreported(ino meta.Ino, r *ledger.Record) {
	t.persist(ino, true)
	t.mu.Lock()
	old := t.unreportedLosses[ino]
	t.unreportedLosses[ino] = cmp.Or(old, r)
	t.mu.Unlock()
	if old != nil {
		t.ledger.Remove(r)
	}
}

// Report returns the error of a call on ino, whose own result is err. h is nil for a call without an open file.
func (t *Tracker) Report(call ReportingCall, ino meta.Ino, h *HandleErrors, err error) error {
	t.mu.Lock()
	if h != nil && h.pendingErr != nil {
		err = cmp.Or(err, h.pendingErr)
		h.pendingErr = nil
		h.record.SetFlags(flagErrorPending, false)
	}

	if call == SyncDir {
		err = cmp.Or(t.dirErrors[ino], err)
		delete(t.dirErrors, ino)
	}

	r, mustReport := t.unreportedLosses[ino]
	if mustReport = mustReport && call == Sync; mustReport {
		delete(t.unreportedLosses, ino)
	}
	t.mu.Unlock()

	if mustReport {
		t.ledger.Remove(r)
		t.persist(ino, false)
	}

	if mustReport || (h != nil && h.Broken() && (call == Sync || err == nil)) {
		return LostBytesError(ino)
	}
	return err
}

// HasUnreportedLoss reports whether the next fsync of ino will fail.
func (t *Tracker) HasUnreportedLoss(ino meta.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, owed := t.unreportedLosses[ino]
	return owed
}

// StalePages reports whether any loss had the effect Pages.
func (t *Tracker) StalePages() bool { return t.stalePages.Load() }

// Fail makes one open handle fail, for example because its locks have ended. Report gives no error for it.
func (h *HandleErrors) Fail() { h.mark(flagFailed) }

func (h *HandleErrors) mark(f ledger.RecordFlags) {
	h.flags.Or(uint32(f))
	h.record.SetFlags(f, true)
}

// Failed reports whether reads, writes and locks through h must fail.
func (h *HandleErrors) Failed() bool { return h.flags.Load()&uint32(flagFailed) != 0 }

// Broken reports whether its close and fsync must fail too.
func (h *HandleErrors) Broken() bool { return h.flags.Load()&uint32(flagBroken) != 0 }

// LostBytesError returns the error for lost bytes of ino.
func LostBytesError(ino meta.Ino) error {
	return fault.New("vfs", fault.Ended, "written bytes of inode %d were lost", ino)
}
