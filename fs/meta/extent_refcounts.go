package meta

import (
	"bytes"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// An extent is shared if several records may name its blocks, as after a CloneRange, or in a pack or a stripe. The
// state counts, for each peer, the records that place each of its blocks there. Replaced pieces that wait for a
// MarkCommitsDurable op count, too. A block is freed on a peer when its count becomes zero. Counted records are marked
// (extentRecord.shared), so an extent that was never shared costs nothing. DESIGN.md has the rules.

// refCountRun says that refs records name the blocks [first, end).
type refCountRun struct{ first, end, refs uint32 }

// refCounts has the reference counts of an extent's blocks on one peer. Its runs are sorted, disjoint and not empty,
// their refs are above 0, and adjacent runs differ in refs. addRef and dropRef leave their receiver unchanged.
type refCounts []refCountRun

// refsMax is the most records that may name one block.
const refsMax = 1 << 20

// push returns c with a run added at its end. It skips an empty run, and joins a run to an adjacent one with equal
// refs.
func (c refCounts) push(run refCountRun) refCounts {
	if run.first >= run.end || run.refs == 0 {
		return c
	}
	if k := len(c) - 1; k >= 0 && c[k].end == run.first && c[k].refs == run.refs {
		c[k].end = run.end
		return c
	}
	return append(c, run)
}

// addRef returns c with one more reference to [first, end), and the highest count in that range.
func (c refCounts) addRef(first, end uint32) (next refCounts, refsPeak uint32) {
	pos := first
	for _, run := range c {
		if run.first >= end {
			next = next.push(refCountRun{pos, end, 1})
			pos = end
		}
		next = next.push(refCountRun{run.first, min(run.end, first), run.refs})
		if from, to := max(run.first, first), min(run.end, end); from < to {
			next = next.push(refCountRun{pos, from, 1})
			next = next.push(refCountRun{from, to, run.refs + 1})
			pos = to
			refsPeak = max(refsPeak, run.refs+1)
		}
		next = next.push(refCountRun{max(run.first, end), run.end, run.refs})
	}
	return next.push(refCountRun{pos, end, 1}), max(refsPeak, 1)
}

// dropRef returns c with one reference less to [first, end), and the blocks without any reference left. It does not
// return blocks that were never counted, because they may be in use.
func (c refCounts) dropRef(first, end uint32) (next refCounts, unreferenced blockset.Set) {
	for _, run := range c {
		next = next.push(refCountRun{run.first, min(run.end, first), run.refs})
		if from, to := max(run.first, first), min(run.end, end); from < to {
			next = next.push(refCountRun{from, to, run.refs - 1})
			if run.refs == 1 {
				unreferenced = unreferenced.Add(blockset.Run{First: from, End: to})
			}
		}
		next = next.push(refCountRun{max(run.first, end), run.end, run.refs})
	}
	return next, unreferenced
}

// blocks returns the blocks with references.
func (c refCounts) blocks() (s blockset.Set) {
	for _, run := range c {
		s = s.Add(blockset.Run{First: run.first, End: run.end})
	}
	return s
}

// multiplyReferenced returns the number of blocks in [first, end) that have several references.
func (c refCounts) multiplyReferenced(first, end uint32) (n uint32) {
	for _, run := range c {
		if from, to := max(run.first, first), min(run.end, end); from < to && run.refs > 1 {
			n += to - from
		}
	}
	return n
}

func (c refCounts) encode() (b []byte) {
	at := uint32(0)
	for _, run := range c {
		b = appendUints(b, uint64(run.first-at), uint64(run.end-run.first), uint64(run.refs))
		at = run.end
	}
	return b
}

func decodeRefCounts(b []byte) (counts refCounts, err error) {
	d := wire.NewReader(b)
	at := uint32(0)
	for d.Err() == nil && d.Len() > 0 {
		run := refCountRun{first: at + d.Uint32()}
		run.end = run.first + d.Uint32()
		run.refs = d.Uint32()
		if d.Err() == nil &&
			(run.first < at || run.end <= run.first || run.end > blockstore.MaxBlocks || run.refs == 0) {
			return nil, wrapCorrupt("shares", fault.New("tallies", fault.Invalid, "%+v", run))
		}
		counts = append(counts, run)
		at = run.end
	}
	return counts, wrapCorrupt("shares", d.Err())
}

// peerRefCounts has the reference counts of one shared extent on one peer, as an op has loaded them. Empty counts stay
// in the state while the extent is shared on any peer. They show that blocks were freed there, so that no new replica
// relies on blocks that the peer is about to delete.
type peerRefCounts struct {
	id      blockstore.ID
	peer    cluster.PeerID
	counts  refCounts
	stored  bool // the state had a key for them before the op
	changed bool // the op must write them
}

// loadRefCounts returns the op's copy of the counts of an extent on a peer. They are empty if the state has none.
func (a *opApplier) loadRefCounts(id blockstore.ID, peer cluster.PeerID) (*peerRefCounts, error) {
	for _, refs := range a.sharedRefCounts[id] {
		if refs.peer == peer {
			return refs, nil
		}
	}

	refs := &peerRefCounts{id: id, peer: peer}
	b, ok, err := a.tx.Get(refCountsKey(id, peer))
	if err != nil {
		return nil, err
	}
	refs.stored = ok
	if ok {
		refs.counts, err = decodeRefCounts(b)
		if err != nil {
			return nil, err
		}
	}

	if a.sharedRefCounts == nil {
		a.sharedRefCounts = map[blockstore.ID][]*peerRefCounts{}
	}
	a.sharedRefCounts[id] = append(a.sharedRefCounts[id], refs)
	a.pendingBytes += keyBytes + len(b)
	return refs, nil
}

// isShared reports whether any block of an extent has a reference count. An extent that is younger than every shared
// one, as most are, costs no read.
func (a *opApplier) isShared(id blockstore.ID) (bool, error) {
	c, err := a.editCounters()
	if err != nil || bytes.Compare(id[:], c.newestShared[:]) > 0 {
		return false, err
	}
	if len(a.sharedRefCounts[id]) > 0 {
		return true, nil
	}

	found := false
	err = a.tx.Scan(refCountsPrefix(id), nil, func(_, _ []byte) bool {
		found = true
		return false
	})
	return found, err
}

// addRefs adds one reference to the blocks of s on each of the peers. If a block would have more than refsMax, the
// error is fault.TooManyLinks.
func (a *opApplier) addRefs(s blockstore.Span, peers []cluster.PeerID) error {
	c, err := a.editCounters()
	if err != nil {
		return err
	}

	// isShared uses newestShared to skip its read for younger extents.
	if !slices.Equal(peers, noPeer) && bytes.Compare(s.Extent[:], c.newestShared[:]) > 0 {
		c.newestShared = s.Extent
	}

	for _, p := range peers {
		refs, err := a.loadRefCounts(s.Extent, p)
		if err != nil {
			return err
		}
		var refsPeak uint32
		refs.counts, refsPeak = refs.counts.addRef(s.First, s.First+s.Count)
		if refsPeak > refsMax {
			return fault.New("share", fault.TooManyLinks, "%d records name %v", refsPeak, s.Extent)
		}
		refs.changed = true
	}
	return nil
}

// releaseRefs undoes addRefs. It frees the blocks on each peer that no record places there any more.
func (a *opApplier) releaseRefs(s blockstore.Span, peers []cluster.PeerID) error {
	var freeBlocks blockset.Set
	var freeOn []cluster.PeerID // the peers on which freeBlocks have become free
	flushFreed := func() error {
		for _, r := range freeBlocks {
			gone := blockstore.Span{Extent: s.Extent, First: r.First, Count: r.End - r.First}
			if !slices.Equal(freeOn, noPeer) {
				a.freeSpan(gone, freeOn)
			} else if err := a.releaseShardBlocks(gone); err != nil {
				return err
			}
		}
		return nil
	}

	for _, p := range peers {
		refs, err := a.loadRefCounts(s.Extent, p)
		if err != nil {
			return err
		}
		var unreferenced blockset.Set
		refs.counts, unreferenced = refs.counts.dropRef(s.First, s.First+s.Count)
		refs.changed = true

		// Peers on which the same blocks become free are freed together.
		if !equalRuns(unreferenced, freeBlocks) {
			if err := flushFreed(); err != nil {
				return err
			}
			freeBlocks = unreferenced
			freeOn = nil
		}
		freeOn = append(freeOn, p)
	}
	return flushFreed()
}

func equalRuns(x, y blockset.Set) bool { return len(x.Minus(y)) == 0 && len(y.Minus(x)) == 0 }

// freeBlocks frees the blocks of a record, or of a piece of one. If it is shared, it frees only the blocks that no
// other record names.
func (a *opApplier) freeBlocks(f FreedSpan) error {
	if f.shared {
		return a.releaseRefs(f.Span, f.Peers)
	}
	a.freeSpan(f.Span, f.Peers)
	return nil
}

func (a *opApplier) freeAllBlocks(list []FreedSpan) error {
	for _, f := range list {
		if err := a.freeBlocks(f); err != nil {
			return err
		}
	}
	return nil
}

// toFreedSpan returns the blocks and peers of rec, as freeBlocks takes them.
func (rec extentRecord) toFreedSpan() FreedSpan {
	return FreedSpan{Span: rec.Span, Peers: rec.holders(), shared: rec.shared}
}

// withExtent returns a copy of rec for another extent, usually a part of its own.
func (rec extentRecord) withExtent(part extent.Extent) extentRecord {
	rec.Extent = part
	return rec
}

// addNewExtent adds a record for an extent that an op has brought to n's map. Usually the extent is new. But a repeated
// commit may bring one that was cloned meanwhile, and then the record gets reference counts.
func (a *opApplier) addNewExtent(n *loadedInode, rec extentRecord) error {
	if rec.Inline != "" {
		return a.addRecord(n, rec)
	}
	if err := a.checkHasMember(rec.Location.Peers); err != nil {
		return err
	}

	shared, err := a.isShared(rec.Span.Extent)
	if err != nil {
		return err
	}
	rec.shared = shared
	if shared {
		if err := a.addRefs(rec.Span, rec.Location.Peers); err != nil {
			return err
		}
	}

	a.change.Added = append(a.change.Added, InodeExtentPair{n.Ino, rec.Extent})
	return a.addRecord(n, rec)
}

// writeRefCounts writes the changed counts, and deletes those of extents without any reference on any peer.
func (a *opApplier) writeRefCounts() error {
	for id, list := range a.sharedRefCounts {
		unshared, err := a.isUnshared(id, list)
		if err != nil {
			return err
		}
		for _, s := range list {
			key := refCountsKey(id, s.peer)
			switch {
			case unshared:
				continue
			case s.changed && (len(s.counts) > 0 || s.stored):
				err = a.tx.Set(key, s.counts.encode())
			}
			if err != nil {
				return err
			}
		}

		if unshared {
			keys, _, err := a.firstKeys(refCountsPrefix(id), nil, func([]byte) bool { return true })
			if err := a.deleteAll(keys, err); err != nil {
				return err
			}
		}
	}
	return nil
}

// isUnshared reports whether the op has removed the last reference to an extent, so that no peer has counts left. list
// has the counts that the op has loaded.
func (a *opApplier) isUnshared(id blockstore.ID, list []*peerRefCounts) (bool, error) {
	emptied := false
	for _, refs := range list {
		if len(refs.counts) > 0 {
			return false, nil
		}
		emptied = emptied || (refs.changed && refs.stored)
	}
	if !emptied {
		return false, nil
	}

	// Peers that this op has not loaded may still have counts.
	unshared := true
	err := a.tx.Scan(refCountsPrefix(id), nil, func(k, b []byte) bool {
		known := false
		for _, refs := range list {
			known = known || bytes.Equal(k, refCountsKey(id, refs.peer))
		}
		unshared = known || len(b) == 0
		return unshared
	})
	return unshared, err
}

// EverShared reports whether any replicated extent was ever shared.
func (v *StateView) EverShared() (bool, error) {
	c, err := readCounters(v.r)
	return c.newestShared != blockstore.ID{}, err
}

// PeerBlocks is the blocks of a shared extent that one peer should have.
type PeerBlocks struct {
	Peer   cluster.PeerID
	Blocks blockset.Set // empty if the peer had some, and they were freed
}

// Shared returns, for each peer, the blocks of an extent that have references there. It does not include the blocks of
// unshared records.
func (v *StateView) Shared(id blockstore.ID) (list []PeerBlocks, err error) {
	err = scan(v.r, refCountsPrefix(id), nil, func(k, b []byte) (more bool, err error) {
		counts, err := decodeRefCounts(b)
		list = append(list, PeerBlocks{Peer: cluster.PeerID(k[18:]), Blocks: counts.blocks()})
		return true, err
	})
	return list, err
}

// ClonedBytes returns how many bytes of m other records name too, so that a ReplaceExtents of m would not free them. m
// must have no stripes.
func (v *StateView) ClonedBytes(m extent.Map) (int64, error) {
	var blocks int64
	known := map[peerExtent]refCounts{}
	for _, e := range m {
		var shared uint32
		for _, p := range e.Location.Peers {
			key := peerExtent{e.Span.Extent, p}
			if _, ok := known[key]; !ok {
				b, _, err := v.r.Get(refCountsKey(key.id, p))
				if err == nil {
					known[key], err = decodeRefCounts(b)
				}
				if err != nil {
					return 0, err
				}
			}
			shared = max(shared, known[key].multiplyReferenced(e.Span.First, e.Span.First+e.Span.Count))
		}
		blocks += int64(shared)
	}
	return blocks * blockstore.Size, nil
}

// refCount returns how many records name rec's blocks, rec included. It returns 0 if that number is not the same for
// all these blocks and on all their peers, as when the records name different parts of the extent.
func (v *StateView) refCount(rec extentRecord) (uint32, error) {
	if !rec.shared {
		return 1, nil
	}

	refs := uint32(0)
	for i, p := range rec.holders() {
		b, ok, err := v.r.Get(refCountsKey(rec.Span.Extent, p))
		if err != nil || !ok {
			return 0, err
		}
		counts, err := decodeRefCounts(b)
		if err != nil {
			return 0, err
		}

		for _, run := range counts {
			if run.end <= rec.Span.First || run.first >= rec.Span.First+rec.Span.Count {
				continue
			}
			if whole := run.first <= rec.Span.First && run.end >= rec.Span.First+rec.Span.Count; !whole ||
				(i > 0 && run.refs != refs) {
				return 0, nil
			}
			refs = run.refs
		}
	}
	return refs, nil
}
