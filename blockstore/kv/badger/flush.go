package badger

import (
	"context"
	"strings"
	"time"

	bdg "github.com/dgraph-io/badger/v4"

	"dfs/blockstore/kv"
	"dfs/net/fault"
)

var _ kv.Flusher = (*Store)(nil)

// fillKey is written again and again until badger regards its memtable as full. Each write replaces the one before,
// so at most fillBytes of them reach a table.
var fillKey = []byte("fill")

const (
	fillBytes = 64 << 10
	// badger does not report a finished table, and each check walks over all tables
	flushPollInterval = 20 * time.Millisecond
)

// Flush makes every version committed so far durable. Badger has no such call: it flushes a memtable when that is
// full. So Flush fills the memtable. That costs a copy of up to Options.MemtableBytes, but little disk: see
// DESIGN.md. Commits go on meanwhile.
func (s *Store) Flush(ctx context.Context) error {
	s.mu.Lock()
	newest := s.newest
	writeErr := s.writeErrLocked(s.generation)
	durable := s.durable >= newest
	r := s.readerLocked(newest) // keeps the generation open
	s.mu.Unlock()
	defer r.Close()

	switch {
	case r.gen == nil:
		return r.checkUsable()
	case writeErr != nil:
		return writeErr
	case durable:
		return nil
	}

	if err := s.checkSpace(); err != nil {
		return err
	}
	if err := r.gen.fillMemtable(ctx, newest); err != nil {
		return fault.Wrap("kv flush", err)
	}
	return s.awaitDurable(ctx, r.gen, newest)
}

// fillMemtable writes to the memtable until badger starts a new one. It writes at a version that is committed already,
// so that no table claims a later version than it holds.
func (d *refCountedDB) fillMemtable(ctx context.Context, version uint64) error {
	before, err := d.activeMemtable()
	if err != nil {
		return err
	}

	value := make([]byte, fillBytes)
	for {
		current, err := d.activeMemtable()
		if err != nil || current != before {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}

		txn := d.db.NewTransactionAt(version, true)
		if err = txn.Set(fillKey, value); err == nil {
			err = d.commitAt(txn, version)
		}
		txn.Discard()
		if err != nil {
			return err
		}
	}
}

// To write a table, badger keeps each block in plain, compressed and encrypted form, in buffers that double. From about
// 9 MiB of keys and values on they take 60 MiB instead of 28. Only a memtable with large values holds that much.
const (
	memtablePayloadMax = 6 << 20
	payloadCheckBytes  = 512 << 10 // between two checks, each of which lists a directory
)

// memtableSizeEstimate estimates the bytes of keys and values in a memtable.
type memtableSizeEstimate struct {
	memtableName                 string
	checkedBytes, uncheckedBytes int // written before and after the last check
}

// limitMemtableSize makes badger start a new memtable if the present one holds memtablePayloadMax. version is
// committed.
func (d *refCountedDB) limitMemtableSize(version uint64) error {
	p := &d.memtableSize
	if p.uncheckedBytes < payloadCheckBytes {
		return nil
	}

	current, err := d.activeMemtable()
	if err != nil {
		return nil // the limit only saves memory
	}
	if current != p.memtableName {
		p.memtableName = current
		p.checkedBytes = 0
	}

	p.checkedBytes += p.uncheckedBytes
	p.uncheckedBytes = 0
	if p.checkedBytes < memtablePayloadMax {
		return nil
	}
	return d.fillMemtable(context.Background(), version)
}

// activeMemtable returns the file name of the memtable that badger writes to.
func (d *refCountedDB) activeMemtable() (newest string, err error) {
	names, err := filesOf(d.dir, ".mem")
	if len(names) > 0 {
		newest = names[len(names)-1]
	}
	return newest, err
}

// awaitDurable returns once version is in a synced table of gen.
func (s *Store) awaitDurable(ctx context.Context, gen *refCountedDB, version uint64) error {
	tick := time.NewTicker(flushPollInterval)
	defer tick.Stop()
	for {
		s.mu.Lock()
		current := s.generation == gen
		durable := current && s.durableLocked() >= version
		s.mu.Unlock()
		if durable || !current { // a wiped or closed store needs no flush
			return nil
		}
		if gen.log.compactions.tableLost.Load() { // the version may have been in the lost table
			return errTableLost
		}
		select {
		case <-tick.C:
		case <-gen.log.flushFailed:
			return gen.log.flushError()
		case <-ctx.Done():
			return fault.WrapKind("kv flush", fault.Timeout, ctx.Err())
		}
	}
}

// commitAt commits txn and waits for the result.
func (d *refCountedDB) commitAt(txn *bdg.Txn, version uint64) error {
	return d.idlePauser.runUnpaused(func() error { return d.commitUnpaused(txn, version) })
}

// commitUnpaused is commitAt for a database that is not paused. Badger makes a commit wait for room in its memtables,
// for ever if they cannot be flushed; the result is then the error of the flush. If badger cannot create its next
// memtable, it is left without one, and a further commit would end the process.
func (d *refCountedDB) commitUnpaused(txn *bdg.Txn, version uint64) error {
	d.commitMu.Lock()
	defer d.commitMu.Unlock()
	if err := d.log.flushError(); err != nil {
		return err
	}

	done := make(chan error, 1)
	if err := txn.CommitAt(version, func(err error) { done <- err }); err != nil {
		return err
	}
	select {
	case err := <-done:
		if err == nil || !strings.Contains(err.Error(), "cannot create new mem table") {
			return err
		}
		d.log.failFlush(err.Error())
	case <-d.log.flushFailed:
	}
	return d.log.flushError()
}

// Size returns the size of all tables. It leaves out the memtable, and counts dead entries until a compaction drops
// them.
func (s *Store) Size() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == nil {
		return 0
	}
	return s.generation.size()
}

func (d *refCountedDB) size() (bytes int64) {
	for _, t := range d.db.Tables() {
		bytes += int64(t.UncompressedSize)
	}
	return bytes
}
