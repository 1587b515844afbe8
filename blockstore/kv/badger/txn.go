package badger

import (
	"bytes"

	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/tree"
	"dfs/net/fault"
)

// txn reads the newest version overlaid with the transaction's own writes. They are kept in a tree, because badger
// sorts all pending writes anew for every scan.
type txn struct {
	*snapshotReader
	commitVersion uint64
	writes        tree.Editor // a nil value is a delete
}

func (s *Store) Begin(version uint64) kv.Txn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &txn{snapshotReader: s.readerLocked(s.newest), commitVersion: version}
}

func (t *txn) Get(key []byte) ([]byte, bool, error) {
	v, buffered := t.writes.Get(key)
	if !buffered {
		return t.snapshotReader.Get(key)
	}
	if v == nil {
		return nil, false, nil
	}
	return append([]byte{}, v...), true, nil
}

func (t *txn) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return t.writes.Tree().ScanOver(t.snapshotReader, prefix, from, fn)
}

func (t *txn) Set(key, value []byte) error {
	if err := kv.Check(key, value); err != nil {
		return err
	}
	t.writes.Set(tree.ClonePair(key, value))
	return nil
}

func (t *txn) Delete(key []byte) error {
	if len(key) > 0 {
		t.writes.Set(bytes.Clone(key), nil)
	}
	return nil
}

// Commit returns fault.TooBig when the transaction exceeds the limit of Options.MemtableBytes, and fault.NoSpace when
// less than Options.Spare is free. It has changed nothing then and may be tried again. After any other error the
// store takes no more commits.
func (t *txn) Commit() error {
	s := t.store
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	gen := s.generation
	newest := s.newest
	writeErr := s.writeErrLocked(s.generation)
	s.mu.Unlock()
	switch {
	case t.gen == nil || gen == nil || (t.gen != gen && t.gen.dir != gen.copiedFromDir):
		return fault.New("kv commit", fault.Closed, "version %d", t.commitVersion)
	case writeErr != nil:
		return writeErr
	case t.commitVersion <= newest:
		return fault.New("kv commit", fault.Invalid, "version %d after %d", t.commitVersion, newest)
	}

	if err := s.checkSpace(); err != nil {
		return err
	}
	if err := t.writeToBadger(gen, newest); err != nil {
		if k := fault.KindOf(err); k == fault.Other {
			err = fault.WrapKind("kv commit", kindOf(err), err)
		}
		if fault.KindOf(err) != fault.TooBig {
			s.mu.Lock()
			s.writeErr = err
			s.mu.Unlock()
		}
		return err
	}

	gen.deadRanges.commit(t.commitVersion, t.writes.Tree())
	s.mu.Lock()
	s.newest = t.commitVersion
	s.applyFloorLocked()
	s.mu.Unlock()
	t.Close()
	return nil
}

// writeErrLocked returns the error that keeps the store from taking commits, or nil.
func (s *Store) writeErrLocked(gen *refCountedDB) error {
	if s.writeErr == nil && gen != nil {
		return gen.log.flushError()
	}
	return s.writeErr
}

// checkSpace returns fault.NoSpace when the disk is nearly full. It first waits while the file system is frozen.
// Otherwise badger's write into a mapped file would wait in a page fault. Go cannot preempt that, so the next garbage
// collection would stop the whole process.
func (s *Store) checkSpace() error {
	disk.Dir(s.dir).AwaitThaw()
	return s.options.checkSpace(0)
}

// checkSpace returns fault.NoSpace when the disk would be nearly full after extraBytes more.
func (opts *Options) checkSpace(extraBytes int64) error {
	if opts.Free == nil {
		return nil
	}
	free, err := opts.Free()
	if err != nil {
		return fault.Wrap("kv commit", err)
	}
	if need := opts.Spare + extraBytes; free < need {
		return fault.New("kv commit", fault.NoSpace, "%d MiB are free on the disk, and %d MiB are needed",
			free>>20, need>>20)
	}
	return nil
}

// writeToBadger commits through badger, which puts all entries of a transaction into one memtable or none.
func (t *txn) writeToBadger(gen *refCountedDB, newest uint64) (err error) {
	if err := gen.limitMemtableSize(newest); err != nil {
		return err
	}

	badgerTxn := gen.db.NewTransactionAt(t.commitVersion, true)
	defer badgerTxn.Discard()
	if err := badgerTxn.Set(versionKey, nil); err != nil {
		return err
	}

	t.writes.Tree().Ascend(nil, func(k, v []byte) bool {
		gen.memtableSize.uncheckedBytes += len(k) + len(v)
		if v == nil {
			err = badgerTxn.Delete(storedKey(k))
		} else {
			err = badgerTxn.Set(storedKey(k), v)
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	return gen.commitAt(badgerTxn, t.commitVersion)
}
