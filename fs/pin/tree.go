package pin

import (
	"errors"
	"path"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/cache"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// inodesMax limits the inodes in all trees, and so the memory.
const inodesMax = 1 << 21

// pinnedTree is the files and directories of one pin. An inode belongs to it while the pin's path or a directory of the
// tree names it. So renames and hard links need no paths: it is enough to list each touched directory again.
type pinnedTree struct {
	Pin
	set       *Set
	rights    ReadAccessChecker
	root      meta.Ino // 0: there is none
	rootErr   error    // why there is no root
	nodes     map[meta.Ino]*treeNode
	parentDir meta.Ino // the directory of the path, unless the root is a directory

	fitsInCache     bool  // otherwise its holds are loose
	neededBytes     int64 // room for all spans
	lastNeededBytes int64 // neededBytes at the last allocateCacheRoom

	staleInodes     []meta.Ino         // inodes to read again
	incompleteFiles map[meta.Ino]error // files that may lack blocks, with the error of the last try
	fetchQueue      []meta.Ino         // those of them that wait for a try
}

// treeNode is an inode as it was read last.
type treeNode struct {
	nameCount int               // that the tree has for it
	children  []meta.Ino        // sorted, once for each name
	spans     []blockstore.Span // each has a hold in the cache
	size      int64
	isFile    bool
	denied    bool // the user may not read it
	truncated bool // its entries are left out because of inodesMax
	isStale   bool // it is in pinnedTree.staleInodes
	isQueued  bool // it is in pinnedTree.fetchQueue
}

func (set *Set) newPinnedTree(p Pin) *pinnedTree {
	return &pinnedTree{
		Pin:             p,
		set:             set,
		rights:          set.opts.RightsOf(p),
		nodes:           map[meta.Ino]*treeNode{},
		incompleteFiles: map[meta.Ino]error{},
	}
}

// markStale notes that some inodes must be read again, or all.
func (t *pinnedTree) markStale(inos map[meta.Ino]struct{}, all bool) {
	for ino := range inos {
		t.markOneStale(ino)
	}
	if all {
		for ino := range t.nodes {
			t.markOneStale(ino)
		}
	}
}

func (t *pinnedTree) markOneStale(ino meta.Ino) {
	if n := t.nodes[ino]; n != nil && !n.isStale {
		n.isStale = true
		t.staleInodes = append(t.staleInodes, ino)
	}
}

// update looks the path up, and reads up to limit stale inodes. Lost names count only at the end, so that an inode
// which has moved within the tree stays.
func (t *pinnedTree) update(v *meta.StateView, limit int) error {
	var unnamed []meta.Ino
	defer func() { t.dropNames(unnamed) }()

	root, err := t.findRoot(v)
	if err != nil {
		return err
	}

	if root != t.root {
		unnamed = append(unnamed, t.root)
		t.root = root
		t.addName(root)
		t.set.needsSave = true
	}

	for ; limit > 0 && len(t.staleInodes) > 0; limit-- {
		ino := t.staleInodes[0]
		if n := t.nodes[ino]; n != nil && n.isStale {
			fresh, err := t.readNode(v, ino, len(n.children))
			if err != nil {
				return err
			}
			unnamed = t.replaceNode(ino, n, fresh, unnamed)
		}
		t.staleInodes = t.staleInodes[1:]
	}
	return nil
}

// findRoot returns the inode at the pin's path, or 0.
func (t *pinnedTree) findRoot(v *meta.StateView) (meta.Ino, error) {
	n, err := FindRoot(v, t.rights, t.Path)
	t.parentDir = 0
	if err != nil || n.Type != meta.Dir {
		if dir, err := t.rights.Find(v, path.Dir(t.Path)); err == nil {
			t.parentDir = dir.Ino
		}
	}

	switch fault.KindOf(err) {
	case fault.NotExist, fault.NotDir, fault.Permission, fault.Loop, fault.NameTooLong, fault.Invalid:
		t.rootErr = err
		return 0, nil
	}
	t.rootErr = nil
	return n.Ino, err
}

// FindRoot returns the inode at a path, if a user may pin it.
func FindRoot(v *meta.StateView, r ReadAccessChecker, path string) (meta.Inode, error) {
	n, err := r.Find(v, path)
	switch {
	case err != nil:
		return n, err
	case n.Ino.InSnapshot():
		return n, fault.Advise(fault.New("pin", fault.Invalid, "%q is in a snapshot", path),
			"copy the files out of the snapshot, and pin the copy")
	case n.Type != meta.Dir && n.Type != meta.File:
		return n, fault.New("pin", fault.Invalid, "%q is neither a file nor a directory", path)
	}

	may, err := r.MayRead(v, n)
	if err == nil && !may {
		err = fault.Advise(fault.New("pin", fault.Permission, "you may not read %q", path),
			"ask its owner for the right")
	}
	return n, err
}

// readNode returns an inode as v has it. childCount is the number of its children so far.
func (t *pinnedTree) readNode(v *meta.StateView, ino meta.Ino, childCount int) (n treeNode, err error) {
	st, err := v.Stat(ino)
	if errors.Is(err, fault.NotExist) { // its directory is touched too
		return n, nil
	} else if err != nil {
		return n, err
	}

	if may, err := t.rights.MayRead(v, st); err != nil || !may {
		return treeNode{denied: true}, err
	}

	if st.Type == meta.File {
		n.isFile = true
		n.size = st.Size
		for from := int64(0); from >= 0 && err == nil; {
			var m extent.Map
			m, from, err = storedExtents(v, ino, from)
			for _, e := range m {
				n.spans = append(n.spans, e.Span)
			}
		}
		return n, err
	}

	n.truncated = st.Size-int64(childCount) > int64(inodesMax-t.set.inodeCount)
	if n.truncated {
		return n, nil
	}

	list, err := v.Entries(ino, 0, inodesMax)
	for _, e := range list {
		if e.Inode.Type == meta.Dir || e.Inode.Type == meta.File { // the state has all that there is of the others
			n.children = append(n.children, e.Inode.Ino)
		}
	}
	slices.Sort(n.children)
	return n, err
}

const pageExtents = 1024

// storedExtents returns some of the extents that peers store of a file, from an offset on. next is the offset at which
// to continue, or -1.
func storedExtents(v *meta.StateView, ino meta.Ino, from int64) (m extent.Map, next int64, err error) {
	next = -1
	if m, err = v.ExtentsFrom(ino, from, pageExtents); len(m) == pageExtents {
		next = m[len(m)-1].End()
	}
	return slices.DeleteFunc(m, func(e extent.Extent) bool { return e.Inline != "" }), next, err
}

// replaceNode makes n equal to fresh, and adds the inodes that have lost a name to unnamed.
func (t *pinnedTree) replaceNode(ino meta.Ino, n *treeNode, fresh treeNode, unnamed []meta.Ino) []meta.Ino {
	// Both lists of children are sorted, so one pass finds the new and the lost names.
	oldChildren := n.children
	for _, child := range fresh.children {
		for len(oldChildren) > 0 && oldChildren[0] < child {
			unnamed = append(unnamed, oldChildren[0])
			oldChildren = oldChildren[1:]
		}
		if len(oldChildren) > 0 && oldChildren[0] == child {
			oldChildren = oldChildren[1:]
		} else {
			t.addName(child)
		}
	}

	old := n.spans
	fresh.nameCount = n.nameCount
	fresh.isQueued = n.isQueued
	*n = fresh

	// The new spans are held before the old ones are released, so that extents in both stay in the cache.
	if !slices.Equal(old, n.spans) {
		t.holdSpans(n.spans, t.fitsInCache)
		t.releaseSpans(old)
		delete(t.incompleteFiles, ino)
		t.queueFetch(ino)
	}
	t.set.needsSave = true
	return append(unnamed, oldChildren...)
}

// addName counts a name of an inode.
func (t *pinnedTree) addName(ino meta.Ino) {
	if ino == 0 {
		return
	}
	if t.nodes[ino] == nil {
		t.nodes[ino] = &treeNode{}
		t.set.inodeCount++
		t.markOneStale(ino)
	}
	t.nodes[ino].nameCount++
}

// dropNames takes one name from each of the inodes, and drops those that have none left.
func (t *pinnedTree) dropNames(inos []meta.Ino) {
	for ; len(inos) > 0; inos = inos[1:] {
		n := t.nodes[inos[0]]
		if n == nil {
			continue
		}
		n.nameCount--
		if n.nameCount == 0 {
			t.releaseSpans(n.spans)
			delete(t.nodes, inos[0])
			delete(t.incompleteFiles, inos[0])
			t.set.inodeCount--
			inos = append(inos, n.children...)
		}
	}
}

// clear drops all inodes.
func (t *pinnedTree) clear() {
	for _, n := range t.nodes {
		t.releaseSpans(n.spans)
	}
	t.set.inodeCount -= len(t.nodes)
	t.nodes = nil
	t.incompleteFiles = nil
}

func (t *pinnedTree) holdSpans(spans []blockstore.Span, fits bool) {
	for _, s := range spans {
		t.neededBytes += cache.DiskBytes(s)
		if fits {
			t.set.opts.Cache.Hold(s.Extent)
		} else {
			t.set.opts.Cache.HoldLoosely(s.Extent)
		}
	}
}

func (t *pinnedTree) releaseSpans(spans []blockstore.Span) {
	for _, s := range spans {
		t.neededBytes -= cache.DiskBytes(s)
		if t.fitsInCache {
			t.set.opts.Cache.Release(s.Extent)
		} else {
			t.set.opts.Cache.ReleaseLoose(s.Extent)
		}
		t.set.holdReleased = true
	}
}

// queueFetch queues a file for a try, unless all its blocks are sound.
func (t *pinnedTree) queueFetch(ino meta.Ino) {
	n := t.nodes[ino]
	if t.isCached(n) {
		delete(t.incompleteFiles, ino)
		return
	}
	if _, ok := t.incompleteFiles[ino]; !ok {
		t.incompleteFiles[ino] = nil
	}
	if !n.isQueued {
		n.isQueued = true
		t.fetchQueue = append(t.fetchQueue, ino)
	}
	clock.Wake(t.set.fetcherWake)
}

func (t *pinnedTree) isCached(n *treeNode) bool {
	return !slices.ContainsFunc(n.spans, func(s blockstore.Span) bool {
		_, sound := t.set.opts.Cache.Has(s)
		return sound < s.Count
	})
}
