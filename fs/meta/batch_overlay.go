package meta

import (
	"sync/atomic"

	"dfs/blockstore/kv"
	treap "dfs/blockstore/kv/tree"
)

// Overlay has the writes of ops that a mount has tried, until the state contains them. The zero value is empty. It is
// not safe for concurrent use, but its views may be read and closed while it changes.
type Overlay struct {
	writes    treap.Editor
	openViews atomic.Int32 // open ones

	// All tries use the same memory.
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

// edit returns the writes for a change. Usually no view is open, and the change need not copy any node of the tree.
func (o *Overlay) edit() *treap.Editor {
	// Taking the tree freezes its nodes, so that open views do not see the change.
	if o.openViews.Load() > 0 {
		o.writes.Tree()
	}
	return &o.writes
}

// Try is the function TryOp on r with the overlay, but only AcceptLastTry adds the op's writes. The Change is valid
// until the next try.
func (o *Overlay) Try(r kv.Reader, session, opNumber uint64, op Op) (Result, *Change, error) {
	o.base = WriteLayer{below: r, writes: o.writes.Peek().Edit()}
	o.lastWrites.base = &o.base
	o.encoder, o.applier.inodeFormat = inodeFormatSelector{}, &o.encoder // the level may have risen
	res, ch, err := o.applier.tryOp(&o.lastWrites, session, opNumber, op)
	o.base = WriteLayer{}
	return res, ch, err
}

// AcceptLastTry adds the private writes of the last try, which must have succeeded.
func (o *Overlay) AcceptLastTry() {
	e := o.edit()
	o.lastWrites.each(func(key, value []byte, set bool) {
		if isPrivateKey(key) {
			e.Set(layerPair(key, value, set))
		}
	})
}

// LastTryWrites returns the keys of the private writes of the last try, and the size of all its writes.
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

// isPrivateKey reports whether a key written by an op belongs to the inodes that the op touched, and not to the drive
// as a whole.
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
