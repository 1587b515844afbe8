package badger

import (
	"path/filepath"
	"sync"
	"time"

	bdg "github.com/dgraph-io/badger/v4"

	"dfs/blockstore/disk"
)

// idleCheckInterval is the time between two checks of a database. The database is paused if nothing was written in
// between.
const idleCheckInterval = time.Second

// idleCompactionPauser stops badger's compactors while nothing is written, because each of them looks for work 20 times
// a second. A paused database can be read. See DESIGN.md.
type idleCompactionPauser struct {
	gen        *refCountedDB
	checkSpace func() error // fails when the disk is too full for a write

	mu               sync.Mutex
	timer            *time.Timer       // of the next check; nil before start and after stop
	pauseWriter      *bdg.StreamWriter // keeps badger's goroutines stopped; nil while they run
	writers          int               // writes in progress
	wroteSinceCheck  bool              // a write has ended since the last check
	memtableHasEntry bool              // the memtable has an entry
}

// start begins to check gen for idleness.
func (p *idleCompactionPauser) start(gen *refCountedDB, checkSpace func() error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gen = gen
	p.checkSpace = checkSpace
	p.timer = time.AfterFunc(idleCheckInterval, p.pauseIfIdle)
}

// runUnpaused runs a write, with badger's goroutines running.
func (p *idleCompactionPauser) runUnpaused(write func() error) error {
	p.mu.Lock()
	p.writers++
	if p.resumeLocked() {
		p.timer.Reset(idleCheckInterval)
	}
	p.mu.Unlock()
	err := write()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writers--
	p.wroteSinceCheck = true
	p.memtableHasEntry = err == nil
	return err
}

// stop makes badger's goroutines run for good, because closing the database needs them.
func (p *idleCompactionPauser) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resumeLocked()
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
}

func (p *idleCompactionPauser) resumeLocked() (wasPaused bool) {
	if wasPaused = p.pauseWriter != nil; wasPaused {
		p.pauseWriter.Cancel()
		p.pauseWriter = nil
	}
	return wasPaused
}

// pauseIfIdle pauses badger's goroutines if the database is idle. Otherwise it schedules the next check.
func (p *idleCompactionPauser) pauseIfIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer == nil || p.pauseWriter != nil || p.gen.log.flushError() != nil {
		return
	}
	if p.wroteSinceCheck || p.writers > 0 || p.gen.hasPendingWork() || !p.ensureEntryLocked() {
		p.wroteSinceCheck = false
		p.timer.Reset(idleCheckInterval)
		return
	}
	p.pauseWriter = p.gen.db.NewStreamWriter()
	_ = p.pauseWriter.PrepareIncremental() // stops the goroutines, and then refuses a memtable with entries
}

// ensureEntryLocked makes sure that the memtable has an entry, unless the whole database is empty. Otherwise
// PrepareIncremental would go on to compact all tables.
func (p *idleCompactionPauser) ensureEntryLocked() bool {
	if p.memtableHasEntry {
		return true
	}
	version := p.gen.db.MaxVersion()
	if version == 0 {
		return true
	}
	disk.Dir(p.gen.dir).AwaitThaw() // see Store.checkSpace
	txn := p.gen.db.NewTransactionAt(version, true)
	defer txn.Discard()
	p.memtableHasEntry = p.checkSpace() == nil && txn.Set(fillKey, nil) == nil &&
		p.gen.commitUnpaused(txn, version) == nil
	return p.memtableHasEntry
}

// hasPendingWork reports whether badger has a memtable to flush or tables to compact.
func (d *refCountedDB) hasPendingWork() bool {
	for _, level := range d.db.Levels() {
		if level.Score >= 1 {
			return true
		}
	}
	memtables, _ := filepath.Glob(filepath.Join(d.dir, "*.mem"))
	return len(memtables) != 1
}
