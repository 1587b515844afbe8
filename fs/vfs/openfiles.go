package vfs

import (
	"maps"
	"sync"
	"sync/atomic"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// openFileTable has the handles of a mount, and the nodes of the inodes that are open, pinned or not yet flushed.
type openFileTable struct {
	failedHandles atomic.Uint64 // number of handles that failHandles has failed

	fs *FS

	mu         sync.Mutex
	nodes      map[meta.Ino]*node
	handles    map[Handle]*openHandle
	lastHandle Handle // the newest number of a handle

	nodesMu sync.Mutex // a change of nodes holds this and mu, so either suffices to read it
}

func newOpenFileTable(f *FS) openFileTable {
	return openFileTable{fs: f, nodes: map[meta.Ino]*node{}, handles: map[Handle]*openHandle{}}
}

// pin returns the node of ino, and creates it if necessary. The node stays in openFileTable.nodes at least until the
// caller calls unpin.
func (t *openFileTable) pin(ino meta.Ino) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[ino]
	if n == nil {
		n = newNode(ino)
		t.nodesMu.Lock()
		t.nodes[ino] = n
		t.nodesMu.Unlock()
	}
	n.pins++
	return n
}

// pinExisting is like pin, but returns nil if ino has no node.
func (t *openFileTable) pinExisting(ino meta.Ino) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[ino]
	if n != nil {
		n.pins++
	}
	return n
}

// hasNode reports whether ino has a node. The caller may hold any other mutex of the mount.
func (t *openFileTable) hasNode(ino meta.Ino) bool {
	t.nodesMu.Lock()
	defer t.nodesMu.Unlock()
	return t.nodes[ino] != nil
}

// withNode calls fn under the mutex of ino's node, if there is one.
func (t *openFileTable) withNode(ino meta.Ino, fn func(*node)) {
	if n := t.pinExisting(ino); n != nil {
		defer t.unpin(n)
		n.mu.Lock()
		defer n.mu.Unlock()
		fn(n)
	}
}

// unpin undoes pin, and removes the node if it is unused and has no changes left. The node of a delegated file stays,
// because it records the delegation. With write-back caching, FS.delegations has that record, so the node is
// removed.
func (t *openFileTable) unpin(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.pins--
	if n.pins > 0 {
		return
	}

	t.fs.readAhead.Forget(n.ino)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.createdInode = nil
	if n.file.Idle() && (!n.file.Delegated() || (t.fs.delegations != nil && t.fs.delegations.HasWriteBack(n.ino))) {
		t.nodesMu.Lock()
		delete(t.nodes, n.ino)
		t.nodesMu.Unlock()
		t.fs.opts.Ledger.Remove(n.ledgerRecord)
		n.ledgerRecord = nil
	}
}

// forgetIfUnused reports whether n has no changes and only the caller's pin. It then makes n forget its delegation, so
// that unpin removes the node; otherwise n would stay until a recall of this very file. The file must have no name, or
// FS.delegations must know of its delegation.
func (t *openFileTable) forgetIfUnused(n *node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	unused := n.pins == 1 && n.file.Idle()
	if unused {
		n.file.EndDelegation()
	}
	return unused
}

// pinAll pins and returns all nodes. The caller must unpin each.
func (t *openFileTable) pinAll() []*node {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]*node, 0, len(t.nodes))
	for _, n := range t.nodes {
		n.pins++
		out = append(out, n)
	}
	return out
}

// newHandle enters h in the table and the ledger, and returns its number.
func (t *openFileTable) newHandle(h *openHandle) Handle {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.lastHandle++
	e := h.ledgerEntry(t.lastHandle)
	t.handles[t.lastHandle] = h
	h.ledgerRecord = t.fs.opts.Ledger.Add(e)
	if h.node != nil {
		t.fs.losses.Open(&h.lossErrors, h.ledgerRecord, e)
	}
	return t.lastHandle
}

// handle returns an open handle, or fault.Invalid.
func (t *openFileTable) handle(id Handle) (*openHandle, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.handles[id]
	if h == nil {
		return nil, fault.New("vfs", fault.Invalid, "handle %d is not open", id)
	}
	return h, nil
}

// handlesOf returns the open handles of the file or directory ino.
func (t *openFileTable) handlesOf(ino meta.Ino) map[Handle]*openHandle {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := map[Handle]*openHandle{}
	for id, h := range t.handles {
		if h.locks.Ino == ino {
			found[id] = h
		}
	}
	return found
}

// failHandles makes handles fail from now on, because the locks taken through them are lost.
func (t *openFileTable) failHandles(ids []Handle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		if h := t.handles[id]; h != nil {
			h.lossErrors.Fail()
			t.failedHandles.Add(1)
		}
	}
}

// openForWriting returns the file of each handle that writers returns. A file may occur several times.
func (t *openFileTable) openForWriting() (inos []meta.Ino) {
	for _, h := range t.writers() {
		inos = append(inos, h.node.ino)
	}
	return inos
}

// writers returns the handles that can write, and have not failed.
func (t *openFileTable) writers() map[Handle]*openHandle {
	t.mu.Lock()
	defer t.mu.Unlock()
	writers := maps.Clone(t.handles)
	maps.DeleteFunc(writers, func(_ Handle, h *openHandle) bool { return !h.mode.Write || h.lossErrors.Failed() })
	return writers
}
