package meta

import (
	"sync/atomic"

	"dfs/blockstore/kv"
	treap "dfs/blockstore/kv/tree"
)

// Overlay holds the writes of the ops that a mount has tried, until the state contains them. The zero value is empty.
// It is not safe for concurrent use, but its views may be read and closed while it changes.
type Overlay struct {
	writes    treap.Editor
	openViews atomic.Int32 // number of views that are not closed yet

	// Scratch space, which all tries reuse.
	base       WriteLayer
	lastWrites opWriteBuffer
	applier    opApplier
	encoder    inodeFormatSelector
}

// Len returns the number of changed and deleted keys.
func (o *Overlay) Len() int { return o.writes.Peek().Len() }

// View returns a view of r, the state after index, with the writes so far. Closing the view closes r.
func (o *Overlay) View(r kv.Reader, index uint64) *StateView {
	o.openViews.Add(1)
	return NewView(&WriteLayer{below: r, writes: o.writes.Peek().Edit(), openCount: &o.openViews}, index)
}

// edit returns the tree of writes, ready to be changed without affecting open views. Usually no view is open, and a
// change copies no node of the tree.
func (o *Overlay) edit() *treap.Editor {
	// Taking the tree freezes its nodes, so that open views do not see the change.
	if o.openViews.Load() > 0 {
		o.writes.Tree()
	}
	return &o.writes
}

// Try applies op to r plus the overlay, like TryOp, and returns its result. The overlay stays unchanged until
// AcceptLastTry. The Change is valid until the next try.
func (o *Overlay) Try(r kv.Reader, session, opNumber uint64, op Op) (Result, *Change, error) {
	o.base = WriteLayer{below: r, writes: o.writes.Peek().Edit()}
	o.lastWrites.base = &o.base
	o.encoder, o.applier.inodeFormat = inodeFormatSelector{}, &o.encoder // the level may have risen
	res, ch, err := o.applier.tryOp(&o.lastWrites, session, opNumber, op)
	o.base = WriteLayer{}
	return res, ch, err
}

// AcceptLastTry adds the writes of the last try to the overlay, as far as their keys are private (see isPrivateKey).
// That try must have succeeded.
func (o *Overlay) AcceptLastTry() {
	e := o.edit()
	o.lastWrites.each(func(key, value []byte, set bool) {
		if isPrivateKey(key) {
			e.Set(layerPair(key, value, set))
		}
	})
}

// LastTryWrites returns the private keys that the last try has written, and the size in bytes of all its writes.
func (o *Overlay) LastTryWrites() (keys []string, bytes int) {
	keys = make([]string, 0, o.lastWrites.len())
	o.lastWrites.each(func(key, value []byte, _ bool) {
		bytes += len(key) + len(value)
		if isPrivateKey(key) {
			keys = append(keys, string(key))
		}
	})
	return keys, bytes
}

// Drop removes the writes of these keys.
func (o *Overlay) Drop(keys []string) {
	e := o.edit()
	for _, k := range keys {
		e.Delete([]byte(k))
	}
}

// isPrivateKey reports whether a key belongs to the inodes that an op has touched. Other keys, such as counters, belong
// to the whole drive, and other mounts change them too. state_keys.go explains the letters.
func isPrivateKey(key []byte) bool {
	if len(key) < 2 {
		return false
	}
	switch key[1] {
	case 'i', 'd', 'b', 'x', 't', 'w', 'a', 'L', 'W':
		return true
	}
	return false
}
