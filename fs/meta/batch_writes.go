package meta

import (
	"bytes"
	"slices"

	"dfs/cluster/state"
)

// listWritesMax is the number of writes up to which searching a list is faster than a WriteLayer.
const listWritesMax = 16

// opWriteBuffer is a transaction that collects the writes of one op, so that they can be dropped if the op fails. Most
// ops write a few keys and scan nothing. Their writes stay in a list, whose memory is reused for the next op. If an op
// writes more or scans, its writes move to a WriteLayer.
type opWriteBuffer struct {
	base       state.Tx    // reads fall through to it, and flush writes to it
	list       []keyWrite  // at most one write for each key
	listMemory []byte      // backs the keys and values in list
	layer      *WriteLayer // has all writes instead of list, unless it is nil
}

var _ state.Tx = (*opWriteBuffer)(nil)

// keyWrite is one Set or Delete.
type keyWrite struct {
	key, value []byte
	isSet      bool // false for a Delete
}

// reset drops all writes.
func (w *opWriteBuffer) reset() {
	w.list = w.list[:0]
	w.listMemory = w.listMemory[:0]
	w.layer = nil
}

// find returns the write of key in the list, or nil.
func (w *opWriteBuffer) find(key []byte) *keyWrite {
	for i := range w.list {
		if bytes.Equal(w.list[i].key, key) {
			return &w.list[i]
		}
	}
	return nil
}

func (w *opWriteBuffer) Get(key []byte) ([]byte, bool, error) {
	if w.layer != nil {
		return w.layer.Get(key)
	}
	switch write := w.find(key); {
	case write == nil:
		return w.base.Get(key)
	case write.isSet:
		return append([]byte{}, write.value...), true, nil
	}
	return nil, false, nil
}

func (w *opWriteBuffer) Set(key, value []byte) error { return w.add(keyWrite{key, value, true}) }
func (w *opWriteBuffer) Delete(key []byte) error     { return w.add(keyWrite{key: key}) }

// add records a write, which replaces an earlier one of the same key.
func (w *opWriteBuffer) add(write keyWrite) error {
	if w.layer != nil || len(w.list) == listWritesMax {
		return write.applyTo(w.asLayer())
	}

	// The caller may reuse its key and value, so the list keeps copies.
	start := len(w.listMemory)
	w.listMemory = append(append(w.listMemory, write.key...), write.value...)
	write.key, write.value = w.listMemory[start:start+len(write.key)], w.listMemory[start+len(write.key):]
	if old := w.find(write.key); old != nil {
		*old = write
	} else {
		w.list = append(w.list, write)
	}
	return nil
}

func (write keyWrite) applyTo(tx state.Tx) error {
	if write.isSet {
		return tx.Set(write.key, write.value)
	}
	return tx.Delete(write.key)
}

// asLayer returns the WriteLayer with all writes. The first call makes it from the list.
func (w *opWriteBuffer) asLayer() *WriteLayer {
	if w.layer == nil {
		w.layer = &WriteLayer{below: w.base}
		for _, write := range w.list {
			_ = write.applyTo(w.layer) // a WriteLayer takes every write
		}
	}
	return w.layer
}

func (w *opWriteBuffer) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return w.asLayer().Scan(prefix, from, fn)
}

// len returns the number of written keys.
func (w *opWriteBuffer) len() int {
	if w.layer != nil {
		return w.layer.Writes().Len()
	}
	return len(w.list)
}

// each calls fn for every written key in order. set is false for a deleted key.
func (w *opWriteBuffer) each(fn func(key, value []byte, set bool)) {
	if w.layer != nil {
		w.layer.Writes().Each(fn)
		return
	}
	// A WriteLayer returns its keys in order, and the list must do the same.
	slices.SortFunc(w.list, func(a, b keyWrite) int { return bytes.Compare(a.key, b.key) })
	for _, write := range w.list {
		fn(write.key, write.value, write.isSet)
	}
}

// flush passes the writes to the transaction below.
func (w *opWriteBuffer) flush() (err error) {
	w.each(func(key, value []byte, set bool) {
		if err == nil {
			err = keyWrite{key, value, set}.applyTo(w.base)
		}
	})
	return err
}
