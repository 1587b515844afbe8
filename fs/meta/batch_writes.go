package meta

import (
	"bytes"
	"slices"

	"dfs/cluster/state"
)

// fewWrites is the number of writes up to which a list is faster than a Layer.
const fewWrites = 16

// opWrites collects the writes of one op, so that they can be dropped if the op fails. Most ops write a few keys and
// scan nothing, so it keeps them in a list whose memory serves all ops. For the others it turns into a Layer.
type opWrites struct {
	below state.Tx
	list  []opWrite // each key once
	bytes []byte    // the memory of list
	layer *Layer    // if it is not nil, it has all writes
}

var _ state.Tx = (*opWrites)(nil)

type opWrite struct {
	key, value []byte
	set        bool // else deleted
}

// reset drops all writes.
func (w *opWrites) reset() {
	w.list = w.list[:0]
	w.bytes = w.bytes[:0]
	w.layer = nil
}

func (w *opWrites) find(key []byte) *opWrite {
	for i := range w.list {
		if bytes.Equal(w.list[i].key, key) {
			return &w.list[i]
		}
	}
	return nil
}

func (w *opWrites) Get(key []byte) ([]byte, bool, error) {
	if w.layer != nil {
		return w.layer.Get(key)
	}
	switch x := w.find(key); {
	case x == nil:
		return w.below.Get(key)
	case x.set:
		return append([]byte{}, x.value...), true, nil
	}
	return nil, false, nil
}

func (w *opWrites) Set(key, value []byte) error { return w.put(opWrite{key, value, true}) }
func (w *opWrites) Delete(key []byte) error     { return w.put(opWrite{key: key}) }

func (w *opWrites) put(x opWrite) error {
	if w.layer != nil || len(w.list) == fewWrites {
		return x.to(w.asLayer())
	}

	at := len(w.bytes)
	w.bytes = append(append(w.bytes, x.key...), x.value...)
	x.key, x.value = w.bytes[at:at+len(x.key)], w.bytes[at+len(x.key):]
	if old := w.find(x.key); old != nil {
		*old = x
	} else {
		w.list = append(w.list, x)
	}
	return nil
}

func (x opWrite) to(tx state.Tx) error {
	if x.set {
		return tx.Set(x.key, x.value)
	}
	return tx.Delete(x.key)
}

func (w *opWrites) asLayer() *Layer {
	if w.layer == nil {
		w.layer = &Layer{below: w.below}
		for _, x := range w.list {
			_ = x.to(w.layer) // a Layer takes every write
		}
	}
	return w.layer
}

func (w *opWrites) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return w.asLayer().Scan(prefix, from, fn)
}

// len returns the number of written keys.
func (w *opWrites) len() int {
	if w.layer != nil {
		return w.layer.Writes().Len()
	}
	return len(w.list)
}

// each is like Writes.Each.
func (w *opWrites) each(fn func(key, value []byte, set bool)) {
	if w.layer != nil {
		w.layer.Writes().Each(fn)
		return
	}
	slices.SortFunc(w.list, func(a, b opWrite) int { return bytes.Compare(a.key, b.key) })
	for _, x := range w.list {
		fn(x.key, x.value, x.set)
	}
}

// flush passes the writes to the transaction below.
func (w *opWrites) flush() (err error) {
	w.each(func(key, value []byte, set bool) {
		if err == nil {
			err = opWrite{key, value, set}.to(w.below)
		}
	})
	return err
}
