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

// idlePauser stops badger's compactors while nothing is written, because each of them looks for work 20 times a second.
// A paused database can be read. See DESIGN.md.
type idlePauser struct {
	gen        *generation
	checkSpace func() error // fails when the disk is too full for a write

	mu      sync.Mutex
	timer   *time.Timer       // of the next check; nil before start and after stop
	paused  *bdg.StreamWriter // keeps badger's goroutines stopped; nil while they run
	writers int               // writes in progress
	written bool              // a write has ended since the last check
	filled  bool              // the memtable has an entry
}

// start begins to check gen for idleness.
func (r *idlePauser) start(gen *generation, checkSpace func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gen = gen
	r.checkSpace = checkSpace
	r.timer = time.AfterFunc(idleCheckInterval, r.pauseIfIdle)
}

// whileAwake runs a write, with badger's goroutines running.
func (r *idlePauser) whileAwake(write func() error) error {
	r.mu.Lock()
	r.writers++
	if r.resumeLocked() {
		r.timer.Reset(idleCheckInterval)
	}
	r.mu.Unlock()
	err := write()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writers--
	r.written = true
	r.filled = err == nil
	return err
}

// stop makes badger's goroutines run for good, because closing the database needs them.
func (r *idlePauser) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resumeLocked()
	if r.timer != nil {
		r.timer.Stop()
		r.timer = nil
	}
}

func (r *idlePauser) resumeLocked() (wasPaused bool) {
	if wasPaused = r.paused != nil; wasPaused {
		r.paused.Cancel()
		r.paused = nil
	}
	return wasPaused
}

// pauseIfIdle pauses badger's goroutines if the database is idle. Otherwise it schedules the next check.
func (r *idlePauser) pauseIfIdle() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer == nil || r.paused != nil || r.gen.log.flushError() != nil {
		return
	}
	if r.written || r.writers > 0 || r.gen.hasPendingWork() || !r.ensureEntryLocked() {
		r.written = false
		r.timer.Reset(idleCheckInterval)
		return
	}
	r.paused = r.gen.db.NewStreamWriter()
	_ = r.paused.PrepareIncremental() // stops the goroutines, and then refuses a memtable with entries
}

// ensureEntryLocked makes sure that the memtable has an entry, unless the whole database is empty. Otherwise
// PrepareIncremental would go on to compact all tables.
func (r *idlePauser) ensureEntryLocked() bool {
	if r.filled {
		return true
	}
	version := r.gen.db.MaxVersion()
	if version == 0 {
		return true
	}
	disk.Dir(r.gen.dir).AwaitThaw() // see Store.checkSpace
	txn := r.gen.db.NewTransactionAt(version, true)
	defer txn.Discard()
	r.filled = r.checkSpace() == nil && txn.Set(fillKey, nil) == nil && r.gen.commitAwake(txn, version) == nil
	return r.filled
}

// hasPendingWork reports whether badger has a memtable to flush or tables to compact.
func (gen *generation) hasPendingWork() bool {
	for _, level := range gen.db.Levels() {
		if level.Score >= 1 {
			return true
		}
	}
	memtables, _ := filepath.Glob(filepath.Join(gen.dir, "*.mem"))
	return len(memtables) != 1
}
