package meta

import (
	"bytes"
	"sync/atomic"

	"dfs/blockstore/kv"
	treap "dfs/blockstore/kv/tree"
)

// WriteSet is a set of changed and deleted keys over some state. It is a value: copies share memory, and a change of
// one does not affect the others.
type WriteSet struct{ tree treap.Tree }

// The first byte of a value in the tree says whether its key is deleted or set.
const (
	tombstoneByte = 0
	valueByte     = 1
)

// Len returns the number of changed and deleted keys.
func (w WriteSet) Len() int { return w.tree.Len() }

// Each calls fn for every key in order. set is false for a deleted key.
func (w WriteSet) Each(fn func(key, value []byte, set bool)) {
	w.tree.Ascend(nil, func(k, v []byte) bool {
		fn(k, v[1:], v[0] == valueByte)
		return true
	})
}

// WriteLayer shows writes on top of a state that it leaves unchanged. It is a state.Tx that collects its writes, and a
// kv.Reader. It is not safe for concurrent use.
type WriteLayer struct {
	below     stateReader
	writes    treap.Editor
	openCount *atomic.Int32 // Close decrements it; may be nil
}

var _ kv.Reader = (*WriteLayer)(nil)

// NewWriteLayer returns a layer that shows w on top of the given reader. Close of the layer closes that reader, too.
func NewWriteLayer(below kv.Reader, w WriteSet) *WriteLayer {
	return &WriteLayer{below: below, writes: w.tree.Edit()}
}

// Writes returns all writes so far. Later writes do not change the returned set.
func (l *WriteLayer) Writes() WriteSet { return WriteSet{l.writes.Tree()} }

// Get returns a copy of the value of key.
func (l *WriteLayer) Get(key []byte) ([]byte, bool, error) {
	if v, ok := l.writes.Get(key); ok {
		if v[0] == tombstoneByte {
			return nil, false, nil
		}
		return bytes.Clone(v[1:]), true, nil
	}
	return l.below.Get(key)
}

// Set copies key and value.
func (l *WriteLayer) Set(key, value []byte) error {
	l.writes.Set(layerPair(key, value, true))
	return nil
}

// Delete hides key, also if the state below has it.
func (l *WriteLayer) Delete(key []byte) error {
	l.writes.Set(layerPair(key, nil, false))
	return nil
}

// layerPair returns a write as the tree stores it, in one allocation.
func layerPair(key, value []byte, set bool) (k, v []byte) {
	b := append(append(make([]byte, 0, len(key)+1+len(value)), key...), tombstoneByte)
	if set {
		b[len(key)] = valueByte
	}
	return b[:len(key):len(key)], append(b[len(key):], value...)
}

// Scan calls fn for the keys with a prefix in order, from the key from on, until fn returns false. A write hides the
// same key of the state below.
func (l *WriteLayer) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}

	cursor := l.writes.Tree().From(from)
	hasWrite := func() bool { return cursor.Valid() && bytes.HasPrefix(cursor.Key(), prefix) }
	more := true
	emit := func() {
		if v := cursor.Value(); v[0] == valueByte {
			more = fn(cursor.Key(), v[1:])
		}
		cursor.Next()
	}

	err := l.below.Scan(prefix, from, func(key, value []byte) bool {
		for more && hasWrite() && bytes.Compare(cursor.Key(), key) < 0 {
			emit()
		}
		switch {
		case !more:
		case hasWrite() && bytes.Equal(cursor.Key(), key):
			emit()
		default:
			more = fn(key, value)
		}
		return more
	})

	// These writes sort after the last key below.
	for err == nil && more && hasWrite() {
		emit()
	}
	return err
}

// Close closes the state below.
func (l *WriteLayer) Close() {
	if l.openCount != nil {
		l.openCount.Add(-1)
		l.openCount = nil
		l.writes = treap.Editor{}
	}
	if c, ok := l.below.(kv.Reader); ok {
		c.Close()
	}
}
