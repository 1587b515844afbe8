// Package tree is an immutable ordered map: Set and Delete return a new Tree and do not change the old one. Both share
// all nodes except the path to the key.
//
// It is a treap. The priority of a node is a hash of its key, with a new seed for each process. So the shape depends
// only on the contents, no order of insertion is a bad one, and every operation takes O(log n) expected time. kv/mem
// stores its versions in trees, and kv/writebuffer, kv/badger and fs/meta store pending writes.
//
// For pending writes of up to a thousand metadata keys, github.com/hashicorp/go-immutable-radix/v2 took 3 to 8 times as
// long to write and twice as long to read, and 430 bytes per key instead of 80.
package tree

import (
	"bytes"
	"hash/maphash"
)

// Tree maps byte strings to values. The zero value is empty. A Tree is immutable, so goroutines may share it. The
// caller must not change keys and values after passing them to it.
type Tree struct {
	root *node
	size int
}

// Invariants: left keys < key < right keys; priority >= those of both children.
type node struct {
	left, right *node
	priority    uint64
	key, value  []byte
	owner       *nodeOwnerToken // marks the Editor that may change the node in place; nil: none
}

var seed = maphash.MakeSeed()

// Len returns the number of keys.
func (t Tree) Len() int { return t.size }

// Get returns the value of key. The caller must not change it.
func (t Tree) Get(key []byte) ([]byte, bool) {
	for n := t.root; n != nil; {
		switch c := bytes.Compare(key, n.key); {
		case c < 0:
			n = n.left
		case c > 0:
			n = n.right
		default:
			return n.value, true
		}
	}
	return nil, false
}

// Set returns the tree with key mapped to value.
func (t Tree) Set(key, value []byte) Tree {
	root, grew := insert(t.root, keyValueToInsert{key: key, value: value, priority: priority(key)})
	if grew {
		return Tree{root, t.size + 1}
	}
	return Tree{root, t.size}
}

func priority(key []byte) uint64 { return maphash.Bytes(seed, key) }

// keyValueToInsert is a key with its new value, and the nodeOwnerToken for new nodes.
type keyValueToInsert struct {
	key, value []byte
	priority   uint64
	owner      *nodeOwnerToken
}

// insert returns a copy of n's path with ins's key set, and whether the key is new. It changes nodes with ins's
// nodeOwnerToken in place.
func insert(n *node, ins keyValueToInsert) (*node, bool) {
	if n == nil {
		return &node{priority: ins.priority, key: ins.key, value: ins.value, owner: ins.owner}, true
	}

	side := bytes.Compare(ins.key, n.key)
	parent := n.writable(ins.owner)
	if side == 0 {
		parent.value = ins.value
		return parent, false
	}

	if side < 0 {
		child, grew := insert(parent.left, ins)
		parent.left = child
		if child.priority > parent.priority { // rotate right; child was made by this insert, so it may change
			parent.left = child.right
			child.right = parent
			return child, grew
		}
		return parent, grew
	}

	child, grew := insert(parent.right, ins)
	parent.right = child
	if child.priority > parent.priority {
		parent.right = child.left
		child.left = parent
		return child, grew
	}
	return parent, grew
}

// writable returns n if owner has made it, and otherwise a copy for owner. owner may be nil.
func (n *node) writable(owner *nodeOwnerToken) *node {
	if owner != nil && n.owner == owner {
		return n
	}
	return &node{n.left, n.right, n.priority, n.key, n.value, owner}
}

// Delete returns the tree without key.
func (t Tree) Delete(key []byte) Tree { return t.without(key, nil) }

// without is Delete, but changes the nodes of owner in place.
func (t Tree) without(key []byte, owner *nodeOwnerToken) Tree {
	if _, ok := t.Get(key); !ok {
		return t
	}
	return Tree{remove(t.root, key, owner), t.size - 1}
}

func remove(n *node, key []byte, owner *nodeOwnerToken) *node {
	c := bytes.Compare(key, n.key)
	if c == 0 {
		return merge(n.left, n.right, owner)
	}
	parent := n.writable(owner)
	if c < 0 {
		parent.left = remove(n.left, key, owner)
	} else {
		parent.right = remove(n.right, key, owner)
	}
	return parent
}

// merge joins two trees, all keys of a below all keys of b.
func merge(a, b *node, owner *nodeOwnerToken) *node {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority >= b.priority:
		parent := a.writable(owner)
		parent.right = merge(a.right, b, owner)
		return parent
	}
	parent := b.writable(owner)
	parent.left = merge(a, b.left, owner)
	return parent
}

// Ascend calls fn for each key >= from in order, until fn returns false. fn must not change the slices.
func (t Tree) Ascend(from []byte, fn func(key, value []byte) bool) { ascend(t.root, from, fn) }

func ascend(n *node, from []byte, fn func(key, value []byte) bool) bool {
	if n == nil {
		return true
	}
	if bytes.Compare(n.key, from) >= 0 {
		return ascend(n.left, from, fn) && fn(n.key, n.value) && ascend(n.right, from, fn)
	}
	return ascend(n.right, from, fn)
}

// Cursor visits the keys of a tree in order.
type Cursor struct{ path []*node } // nodes whose key and right subtree are not visited yet, the next one last

// From returns a cursor at the first key >= from.
func (t Tree) From(from []byte) *Cursor {
	c := &Cursor{}
	for n := t.root; n != nil; {
		if bytes.Compare(n.key, from) >= 0 {
			c.path = append(c.path, n)
			n = n.left
		} else {
			n = n.right
		}
	}
	return c
}

// Valid reports whether the cursor is at a key. It is not after the last one.
func (c *Cursor) Valid() bool { return len(c.path) > 0 }

// Key returns the key under the cursor, which must be Valid.
func (c *Cursor) Key() []byte { return c.path[len(c.path)-1].key }

// Value returns the value under the cursor, which must be Valid.
func (c *Cursor) Value() []byte { return c.path[len(c.path)-1].value }

// Next moves to the next key.
func (c *Cursor) Next() {
	n := c.path[len(c.path)-1].right
	c.path = c.path[:len(c.path)-1]
	for ; n != nil; n = n.left {
		c.path = append(c.path, n)
	}
}
