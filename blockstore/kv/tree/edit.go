package tree

// Editor makes many changes to a tree. No other tree shares the nodes that it has made since the last call of Tree, so
// it changes them in place instead of copying them each time. The zero value starts with an empty tree. An Editor is
// not safe for concurrent use, and must not be copied while it is used.
type Editor struct {
	tree  Tree
	owner *nodeOwnerToken
}

// nodeOwnerToken marks the nodes that an Editor has made since its last call of Tree.
type nodeOwnerToken struct{ _ byte }

// Edit returns an Editor that starts with t. It does not change t.
func (t Tree) Edit() Editor { return Editor{tree: t} }

// Get returns the value of key. The caller must not change it.
func (e *Editor) Get(key []byte) ([]byte, bool) { return e.tree.Get(key) }

// Set maps key to value. The caller must not change them afterwards.
func (e *Editor) Set(key, value []byte) {
	root, grew := insert(e.tree.root, keyValueToInsert{key, value, priority(key), e.currentOwner()})
	e.tree.root = root
	if grew {
		e.tree.size++
	}
}

// ClonePair copies a key and a value into one allocation. The copy of the value is never nil.
func ClonePair(key, value []byte) (k, v []byte) {
	b := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	return b[:len(key):len(key)], b[len(key):]
}

// Delete removes key, if it is there.
func (e *Editor) Delete(key []byte) { e.tree = e.tree.without(key, e.currentOwner()) }

func (e *Editor) currentOwner() *nodeOwnerToken {
	if e.owner == nil {
		e.owner = &nodeOwnerToken{}
	}
	return e.owner
}

// Peek is like Tree, but its result is valid only until the next change, unless Tree is called before that change.
func (e *Editor) Peek() Tree { return e.tree }

// Tree returns the tree with all changes so far. Later changes do not affect it.
func (e *Editor) Tree() Tree {
	e.owner = nil
	return e.tree
}
