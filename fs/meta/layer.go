package meta

import (
	"bytes"

	"dfs/blockstore/kv"
	treap "dfs/blockstore/kv/tree"
)

// Writes is a set of changed and deleted keys over some state. It is a value: copies share memory, and a change of one
// does not affect the others.
type Writes struct{ t treap.Tree }

// The first byte of a value in the tree.
const (
	absent  = 0
	present = 1
)

// Len returns the number of changed and deleted keys.
func (w Writes) Len() int { return w.t.Len() }

// Each calls fn for every key in order. set is false for a deleted key.
func (w Writes) Each(fn func(key, value []byte, set bool)) {
	w.t.Ascend(nil, func(k, v []byte) bool {
		fn(k, v[1:], v[0] == present)
		return true
	})
}

// With returns w plus those changes of o for whose keys the function keep returns true. The changes share their memory.
func (w Writes) With(o Writes, keep func(key []byte) bool) Writes {
	e := w.t.Edit()
	o.t.Ascend(nil, func(k, v []byte) bool {
		if keep(k) {
			e.Set(k, v)
		}
		return true
	})
	return Writes{e.Tree()}
}

// Without returns w without any change of these keys.
func (w Writes) Without(keys []string) Writes {
	e := w.t.Edit()
	for _, k := range keys {
		e.Delete([]byte(k))
	}
	return Writes{e.Tree()}
}

// Private reports whether a key written by an op belongs to the inodes that the op touched, and not to the drive as a
// whole.
func Private(key []byte) bool {
	if len(key) < 2 {
		return false
	}
	switch key[1] {
	case 'i', 'd', 'b', 'x', 't', 'w', 'a', 'L', 'W':
		return true
	}
	return false
}

// Layer is a state with Writes over it. It is a state.Tx that collects its writes, and a kv.Reader. It is not safe for
// concurrent use.
type Layer struct {
	below  reader
	writes treap.Edit
}

var _ kv.Reader = (*Layer)(nil)

// Over returns a layer that shows w on top of the given reader. Close of the layer closes that reader, too.
func Over(below kv.Reader, w Writes) *Layer { return &Layer{below: below, writes: w.t.Edit()} }

// Writes returns all writes so far. Later ones do not change it.
func (l *Layer) Writes() Writes { return Writes{l.writes.Tree()} }

// Get returns a copy of the value of key.
func (l *Layer) Get(key []byte) ([]byte, bool, error) {
	if v, ok := l.writes.Get(key); ok {
		if v[0] == absent {
			return nil, false, nil
		}
		return bytes.Clone(v[1:]), true, nil
	}
	return l.below.Get(key)
}

// Set copies key and value.
func (l *Layer) Set(key, value []byte) error {
	l.writes.Set(bytes.Clone(key), append([]byte{present}, value...))
	return nil
}

func (l *Layer) Delete(key []byte) error {
	l.writes.Set(bytes.Clone(key), []byte{absent})
	return nil
}

// Scan merges the writes with the state below, in order.
func (l *Layer) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}
	c := l.writes.Tree().From(from)
	mine := func() bool { return c.Valid() && bytes.HasPrefix(c.Key(), prefix) }
	going := true
	emit := func() {
		if v := c.Value(); v[0] == present {
			going = fn(c.Key(), v[1:])
		}
		c.Next()
	}
	err := l.below.Scan(prefix, from, func(key, value []byte) bool {
		for going && mine() && bytes.Compare(c.Key(), key) < 0 {
			emit()
		}
		switch {
		case !going:
		case mine() && bytes.Equal(c.Key(), key):
			emit()
		default:
			going = fn(key, value)
		}
		return going
	})
	for err == nil && going && mine() {
		emit()
	}
	return err
}

// Close closes the state below.
func (l *Layer) Close() {
	if c, ok := l.below.(kv.Reader); ok {
		c.Close()
	}
}
