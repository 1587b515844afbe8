package badger

import (
	"bytes"
	"errors"

	bdg "github.com/dgraph-io/badger/v4"

	"dfs/blockstore/kv"
	"dfs/net/fault"
)

// Keys in badger are 'k' and the caller's key. Every commit also writes versionKey, which has no value: it lets a
// reopened store find its newest version even if that commit changed nothing or only deleted.
const keyTag = 'k'

var versionKey = []byte("m")

func storedKey(key []byte) []byte { return append(append(make([]byte, 0, len(key)+1), keyTag), key...) }

type snapshotReader struct {
	store   *Store
	gen     *refCountedDB // nil once closed
	txn     *bdg.Txn      // nil until the first read
	version uint64
}

func (s *Store) At(version uint64) kv.Reader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readerLocked(version)
}

// readerLocked returns a reader that keeps its generation and its version alive. On a closed store every call of the
// reader fails.
func (s *Store) readerLocked(version uint64) *snapshotReader {
	if s.generation == nil {
		return &snapshotReader{store: s}
	}
	version = min(version, s.newest)
	s.generation.refs++
	s.generation.readers[version]++
	return &snapshotReader{store: s, gen: s.generation, version: version}
}

// readTxn returns badger's transaction for the version. Most readers need none, because kv/writebuffer answers their
// reads.
func (r *snapshotReader) readTxn() *bdg.Txn {
	if r.txn == nil {
		r.txn = r.gen.db.NewTransactionAt(r.version, false)
	}
	return r.txn
}

func (r *snapshotReader) checkUsable() error {
	if r.gen == nil {
		return fault.New("kv read", fault.Closed, "%s", r.store.dir)
	}
	if r.gen.log.compactions.tableLost.Load() {
		return fault.Wrap("kv read", errTableLost)
	}
	return nil
}

// recoverMemtablePanic is deferred by reads. Badger panics in them once it has failed to create a memtable; the read
// then returns that failure. Any other panic goes on.
func (r *snapshotReader) recoverMemtablePanic(err *error) {
	cause := recover()
	if cause == nil {
		return
	}
	r.gen.commitMu.Lock()
	defer r.gen.commitMu.Unlock()
	*err = r.gen.log.flushError()
	if *err == nil {
		panic(cause)
	}
	r.txn = nil // it may count an iterator that was never made, so Discard would panic
}

func (r *snapshotReader) Get(key []byte) (_ []byte, _ bool, err error) {
	if err := r.checkUsable(); err != nil {
		return nil, false, err
	}
	defer r.recoverMemtablePanic(&err)
	item, err := r.readTxn().Get(storedKey(key))
	if errors.Is(err, bdg.ErrKeyNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fault.WrapKind("kv get", kindOf(err), err)
	}
	v, err := item.ValueCopy([]byte{})
	if err != nil {
		return nil, false, fault.WrapKind("kv get", kindOf(err), err)
	}
	return v, true, nil
}

func (r *snapshotReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if err := r.checkUsable(); err != nil {
		return err
	}

	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}
	if !bytes.HasPrefix(from, prefix) {
		return nil // every key with the prefix comes before from
	}

	iter, err := r.newIterator(prefix, from)
	if err != nil {
		return err
	}
	defer iter.close()

	for more := true; more; {
		item := iter.next()
		if item == nil {
			return nil
		}
		err := item.Value(func(v []byte) error {
			more = fn(item.Key()[1:], v)
			return nil
		})
		if err != nil {
			return fault.WrapKind("kv scan", kindOf(err), err)
		}
	}
	return nil
}

func (r *snapshotReader) Close() {
	if r.gen == nil {
		return
	}
	if r.txn != nil {
		r.txn.Discard()
	}

	s := r.store
	gen := r.gen
	r.gen = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	gen.readers[r.version]--
	if gen.readers[r.version] == 0 {
		delete(gen.readers, r.version)
		s.applyFloorLocked()
	}
	if err := s.releaseLocked(gen); err != nil {
		s.options.Log.Error("kv: late close", "err", err)
	}
}
