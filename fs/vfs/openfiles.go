package vfs

import (
	"maps"
	"sync"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// openFiles has the handles of a mount, and the nodes of the inodes that are open, pinned or not yet flushed.
type openFiles struct {
	fs *FS

	mu      sync.Mutex
	nodes   map[meta.Ino]*node
	handles map[Handle]*handle
	last    Handle
}

func newOpenFiles(f *FS) openFiles {
	return openFiles{fs: f, nodes: map[meta.Ino]*node{}, handles: map[Handle]*handle{}}
}

// pin returns the node of ino, and creates it if necessary. The node stays in openFiles.nodes at least until the caller
// calls unpin.
func (of *openFiles) pin(ino meta.Ino) *node {
	of.mu.Lock()
	defer of.mu.Unlock()
	n := of.nodes[ino]
	if n == nil {
		n = newNode(ino)
		of.nodes[ino] = n
	}
	n.refs++
	return n
}

// pinExisting is like pin, but returns nil if ino has no node.
func (of *openFiles) pinExisting(ino meta.Ino) *node {
	of.mu.Lock()
	defer of.mu.Unlock()
	n := of.nodes[ino]
	if n != nil {
		n.refs++
	}
	return n
}

// withNode calls fn under the mutex of ino's node, if there is one.
func (of *openFiles) withNode(ino meta.Ino, fn func(*node)) {
	if n := of.pinExisting(ino); n != nil {
		defer of.unpin(n)
		n.mu.Lock()
		defer n.mu.Unlock()
		fn(n)
	}
}

// unpin undoes pin, and removes the node if it is unused and has no changes left. The node of a delegated file stays,
// because it records the delegation. In a new delegated directory, FS.delegations has that record, so the node is
// removed.
func (of *openFiles) unpin(n *node) {
	of.mu.Lock()
	defer of.mu.Unlock()
	n.refs--
	if n.refs > 0 {
		return
	}

	of.fs.ahead.forget(n.ino)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.created = nil
	if n.file.Idle() && (!n.file.Delegated() || (of.fs.delegations != nil && of.fs.delegations.InNewDir(n.ino))) {
		delete(of.nodes, n.ino)
		of.fs.o.Ledger.Remove(n.record)
		n.record = nil
	}
}

// forgetIfUnused forgets the delegation of n if nothing else but the caller's pin keeps n, and reports whether it did.
// The file must have no name, or FS.delegations must know it. n would otherwise stay until a recall of this very file.
func (of *openFiles) forgetIfUnused(n *node) bool {
	of.mu.Lock()
	defer of.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	unused := n.refs == 1 && n.file.Idle()
	if unused {
		n.file.EndDelegation()
	}
	return unused
}

// pinAll returns all nodes, pinned.
func (of *openFiles) pinAll() []*node {
	of.mu.Lock()
	defer of.mu.Unlock()
	out := make([]*node, 0, len(of.nodes))
	for _, n := range of.nodes {
		n.refs++
		out = append(out, n)
	}
	return out
}

func (of *openFiles) newHandle(h *handle) Handle {
	of.mu.Lock()
	defer of.mu.Unlock()

	of.last++
	e := h.entry(of.last)
	of.handles[of.last] = h
	h.record = of.fs.o.Ledger.Add(e)
	if h.n != nil {
		of.fs.losses.Open(&h.loss, h.record, e)
	}
	return of.last
}

func (of *openFiles) handle(id Handle) (*handle, error) {
	of.mu.Lock()
	defer of.mu.Unlock()
	h := of.handles[id]
	if h == nil {
		return nil, fault.New("vfs", fault.Invalid, "handle %d is not open", id)
	}
	return h, nil
}

func (of *openFiles) handlesOf(ino meta.Ino) map[Handle]*handle {
	of.mu.Lock()
	defer of.mu.Unlock()
	found := map[Handle]*handle{}
	for id, h := range of.handles {
		if h.n != nil && h.n.ino == ino {
			found[id] = h
		}
	}
	return found
}

// failHandles makes handles fail from now on, because the locks taken through them are lost.
func (of *openFiles) failHandles(ids []Handle) {
	of.mu.Lock()
	defer of.mu.Unlock()
	for _, id := range ids {
		if h := of.handles[id]; h != nil {
			h.loss.Fail()
		}
	}
}

func (of *openFiles) openForWriting() (inos []meta.Ino) {
	for _, h := range of.writers() {
		inos = append(inos, h.n.ino)
	}
	return inos
}

// writers returns the handles that can write.
func (of *openFiles) writers() map[Handle]*handle {
	of.mu.Lock()
	defer of.mu.Unlock()
	all := maps.Clone(of.handles)
	maps.DeleteFunc(all, func(_ Handle, h *handle) bool { return !h.mode.Write || h.loss.Failed() })
	return all
}
