package writebuffer

import (
	"bytes"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/tree"
)

// bufferOverlayReader reads the store below, overlaid with the buffered transactions.
type bufferOverlayReader struct {
	kv.Reader
	readerVersion  uint64 // version of Reader, or an earlier one if a write below is in progress
	cache          *readCache
	bufferedWrites tree.Tree
}

// Get implements kv.Reader.
func (r *bufferOverlayReader) Get(key []byte) ([]byte, bool, error) {
	v, buffered := r.bufferedWrites.Get(key)
	return r.resolve(key, v, buffered)
}

// resolve returns the buffered value of key, or else the one below.
func (r *bufferOverlayReader) resolve(key, v []byte, buffered bool) ([]byte, bool, error) {
	switch {
	case !buffered:
		return r.getFromBase(key)
	case v == nil:
		return nil, false, nil
	}
	return append([]byte{}, v...), true, nil
}

func (r *bufferOverlayReader) getFromBase(key []byte) ([]byte, bool, error) {
	if r.cache == nil { // closed
		return r.Reader.Get(key)
	}
	if v, known := r.cache.get(key, r.readerVersion); known {
		return bytes.Clone(v), v != nil, nil
	}
	v, found, err := r.Reader.Get(key)
	if err == nil {
		r.cache.add(key, r.readerVersion, v, found)
	}
	return v, found, err
}

// Close implements kv.Reader.
func (r *bufferOverlayReader) Close() {
	r.cache = nil
	r.Reader.Close()
}

// Scan implements kv.Reader.
func (r *bufferOverlayReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return r.bufferedWrites.ScanOver(r.Reader, prefix, from, fn)
}

// txn reads the newest state, overlaid with its own writes.
type txn struct {
	bufferOverlayReader
	editor      tree.Editor // starts as bufferedWrites, and takes the transaction's writes
	store       *Store
	baseVersion uint64 // newest version when it began
	flushSeq    uint64 // Store.flushSeq when it began
	version     uint64
	writes      []keyValue
	bytes       int
	done        bool
}

var _ kv.Txn = (*txn)(nil)

// Get implements kv.Reader.
func (t *txn) Get(key []byte) ([]byte, bool, error) {
	v, buffered := t.editor.Get(key)
	return t.resolve(key, v, buffered)
}

// Scan implements kv.Reader.
func (t *txn) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return t.editor.Tree().ScanOver(t.Reader, prefix, from, fn)
}

// Set implements kv.Txn.
func (t *txn) Set(key, value []byte) error {
	if err := kv.Check(key, value); err != nil {
		return err
	}
	t.put(tree.ClonePair(key, value))
	return nil
}

// Delete implements kv.Txn.
func (t *txn) Delete(key []byte) error {
	if len(key) > 0 {
		t.put(bytes.Clone(key), nil)
	}
	return nil
}

func (t *txn) put(key, value []byte) {
	t.bytes += len(key) + len(value) + keyCost
	t.writes = append(t.writes, keyValue{key, value})
	t.editor.Set(key, value)
}

// Commit implements kv.Txn.
func (t *txn) Commit() error {
	err := t.store.commit(t.baseVersion, t.flushSeq, bufferedTxn{t.version, t.writes, t.editor.Tree(), t.bytes})
	if err == nil {
		t.Close()
	}
	return err
}

// Close implements kv.Reader.
func (t *txn) Close() {
	if !t.done {
		t.done = true
		t.bufferOverlayReader.Close()
	}
}
