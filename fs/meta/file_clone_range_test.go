package meta

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// cloneRandomRange clones a random range of srcIno to another place.
func (w *randomWorkload) cloneRandomRange(srcIno Ino) {
	src := w.model.files[srcIno]
	dstIno := w.randomFile()
	dst := w.model.files[dstIno]
	if src.typ != File || dst.typ != File || len(src.data) == 0 {
		return
	}

	from, to := int(w.rng.Int64N(int64(len(src.data))))&^511, w.rng.IntN(36)*512
	n := 1 + w.rng.IntN(min(8*512, len(src.data)-from))
	if to+n < len(dst.data) && w.rng.IntN(10) > 0 {
		n = n &^ 511
	}

	op := CloneRange{Src: srcIno, Dst: dstIno, SrcOff: int64(from), DstOff: int64(to), N: int64(n), Time: Time(w.clock)}
	distance := max(from-to, to-from)
	switch {
	case n == 0 || (srcIno == dstIno && distance < int(extent.Ceil(int64(n)))):
		w.requireRefused(fault.Invalid, op)
	case n%512 != 0 && to+n < len(dst.data):
		w.requireRefused(fault.Conflict, op)
	case from == 0 && to != 0 && w.isInlined(srcIno):
		w.requireRefused(fault.Unsupported, op)
	case w.applyUnlessQuota(op):
		bytes := slices.Clone(src.data[from : from+n])
		dst.data = resize(dst.data, max(len(dst.data), to+n))
		copy(dst.data[to:], bytes)
	}
}

// isInlined reports whether the first block of a file is in its inode.
func (w *randomWorkload) isInlined(i Ino) bool {
	m := w.extents(i)
	return len(m) > 0 && m[0].Inline != ""
}

// hasExtents reports whether a file contains all extents of list at their offsets.
func (w *randomWorkload) hasExtents(i Ino, list []extent.Extent) bool {
	m := w.extents(i)
	for _, e := range list {
		for off := e.Off; off < e.End(); off += 512 {
			if x, ok := m.Find(off); !ok || x.Block(off) != e.Block(off) {
				return false
			}
		}
	}
	return true
}

// replaceRandomExtent changes a random record as repair does: it adds or drops a replica, or moves the bytes to other
// blocks.
func (w *randomWorkload) replaceRandomExtent() {
	i := w.randomFile()
	if w.model.files[i].typ != File {
		return
	}
	m := w.extents(i)
	if len(m) == 0 {
		return
	}

	old := m[w.rng.IntN(len(m))]
	if old.Inline != "" {
		replacement := w.newExtent(0, 1, 1)
		w.requireRefused(fault.Conflict,
			ReplaceExtents{Ino: i, Old: []extent.Extent{old}, New: []extent.Extent{replacement}})
		w.requireRefused(fault.Unsupported,
			ReplaceExtents{Ino: i, Old: []extent.Extent{replacement}, New: []extent.Extent{old}})
		return
	}

	replacement := old
	peers := old.Location.Peers
	change := w.rng.IntN(3)
	if old.Location.IsStriped() {
		change = 2
	}
	switch change {
	case 0:
		if len(peers) == 1 {
			return
		}
		replacement.Location.Peers = slices.Delete(slices.Clone(peers), 0, 1)
	case 1:
		otherPeers := withoutPeers(w.peers, peers)
		if len(otherPeers) == 0 || w.freedBeforeSharing(old.Span, otherPeers[0]) {
			return
		}
		replacement.Location.Peers = append(slices.Clone(peers), otherPeers[0])
	case 2:
		if w.stat(i).DelegatedTo != 0 {
			return
		}
		replacement = w.newExtent(old.Off/512, old.Span.Count, 1+w.rng.IntN(3))
		replacement.Tail = old.Tail
		w.blocks[replacement.Span.Extent] = slices.Clone(
			w.blocks[old.Span.Extent][old.Span.First*512:][:old.Span.Bytes()])
		w.owners[replacement.Span.Extent] = blockstore.ExtentOwner{Ino: uint64(i), Off: replacement.Off}
	}

	_, err := w.Apply(context.Background(), ReplaceExtents{
		Ino: i,
		Old: []extent.Extent{old},
		New: []extent.Extent{replacement},
	})
	if err == nil {
		forEachPeerBlock(replacement.Span, replacement.Location.Peers, func(h peerBlock) { w.received[h] = true })
	} else if !errors.Is(err, fault.Conflict) || old.Span != replacement.Span ||
		!w.hasRefCount(replacement.Span.Extent, replacement.Location.Peers[len(peers)]) {
		w.t.Fatal(err) // otherwise the peer has, or had, other blocks of the extent
	}
}

func (w *randomWorkload) hasRefCount(id blockstore.ID, p cluster.PeerID) bool {
	_, ok := w.dumpKeys()[string(refCountsKey(id, p))]
	return ok
}

// anyBlockFreed reports whether one of the peers has freed a block of s.
func (w *randomWorkload) anyBlockFreed(s blockstore.Span, peers []cluster.PeerID) (freed bool) {
	forEachPeerBlock(s, peers, func(block peerBlock) { freed = freed || w.freed[block] })
	return freed
}

// freedBeforeSharing reports whether a peer was told to delete some of s before it was shared. The reference counts do
// not show such a deletion.
func (w *randomWorkload) freedBeforeSharing(s blockstore.Span, p cluster.PeerID) bool {
	return !w.hasRefCount(s.Extent, p) && w.anyBlockFreed(s, []cluster.PeerID{p})
}

// isExtentReferenced reports whether any map uses the extent whose reference counts are stored under key.
func (w *randomWorkload) isExtentReferenced(key string) bool {
	for i, f := range w.model.files {
		if f.typ == File && slices.ContainsFunc(w.extents(i),
			func(e extent.Extent) bool { return string(e.Span.Extent[:]) == key[2:18] }) {
			return true
		}
	}
	return false
}

// Reference counts match an array with one count per block.
func TestRefCountsMatchArrayModel(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 9))
	for range 200 {
		var counts refCounts
		var want [40]uint32
		for range 30 {
			first := uint32(r.IntN(40))
			end := first + 1 + uint32(r.IntN(int(40-first)))
			if r.IntN(2) == 0 {
				wantMax := uint32(0)
				for i := first; i < end; i++ {
					want[i]++
					wantMax = max(wantMax, want[i])
				}
				var got uint32
				if counts, got = counts.addRef(first, end); got != wantMax {
					t.Fatalf("most %d, want %d", got, wantMax)
				}
			} else {
				var freed, wantFreed blockset.Set
				for i := first; i < end; i++ {
					if want[i] == 1 {
						wantFreed = wantFreed.Add(blockset.Run{First: i, End: i + 1})
					}
					want[i] -= min(want[i], 1)
				}
				if counts, freed = counts.dropRef(first, end); !equalRuns(freed, wantFreed) {
					t.Fatalf("gone %v, want %v", freed, wantFreed)
				}
			}

			var got [40]uint32
			for i, run := range counts {
				if run.first >= run.end || run.refs == 0 ||
					(i > 0 && (counts[i-1].end > run.first ||
						(counts[i-1].end == run.first && counts[i-1].refs == run.refs))) {
					t.Fatalf("%+v", counts)
				}
				for k := run.first; k < run.end; k++ {
					got[k] = run.refs
				}
			}
			if got != want {
				t.Fatalf("%v, want %v", got, want)
			}

			decoded, err := decodeRefCounts(counts.encode())
			if err != nil || !slices.Equal(decoded, counts) {
				t.Fatalf("%v became %v, %v", counts, decoded, err)
			}
		}
	}
}

// takeFreedBlocks returns the number of blocks that each peer was told to delete since the last call.
func (d *driveFixture) takeFreedBlocks() map[cluster.PeerID]int {
	n := map[cluster.PeerID]int{}
	for _, c := range d.changes {
		for _, f := range c.Freed {
			for _, p := range f.Peers {
				n[p] += int(f.Span.Count)
			}
		}
	}
	d.changes = nil
	return n
}

// A clone copies no bytes, and costs a record and a count. Blocks are freed on every peer when the last file with them
// is gone.
func TestCloneSharesBlocksUntilLastReferenceIsGone(t *testing.T) {
	d := newDrive(t, 3)
	a, b := d.createFile("a"), d.createFile("b")
	e := d.newExtent(0, 8, 2)
	d.write(a, e)
	d.mustApply(SetAttr{Ino: a, Mask: SetSize, Size: 7*512 + 100})
	d.takeFreedBlocks()

	d.mustApply(CloneRange{Src: a, Dst: b, N: 7*512 + 100, Time: 9})
	if c := d.lastChange(); len(c.Data) != 1 || c.Data[0].Ino != b || slices.Contains(c.Attrs, a) {
		t.Fatalf("the change is %+v", c)
	}

	m := d.extents(b)
	if len(m) != 1 || m[0].Span != e.Span || m[0].Tail != 100 || !slices.Equal(m[0].Location.Peers, e.Location.Peers) {
		t.Fatalf("%+v", m)
	}
	n := d.stat(b)
	if n.Size != 7*512+100 || n.Blocks != 8 || d.usage().Blocks != 16 {
		t.Fatalf("%+v", n)
	}

	d.mustApply(SetAttr{Ino: a, Mask: SetSize, Size: 0})
	if freed := d.takeFreedBlocks(); len(freed) != 0 {
		t.Fatalf("freed %v while the other file has the blocks", freed)
	}

	d.mustApply(PunchHole{Ino: b, Off: 512, N: 512})
	if freed := d.takeFreedBlocks(); freed[e.Location.Peers[0]] != 1 || freed[e.Location.Peers[1]] != 1 {
		t.Fatalf("freed %v", freed)
	}

	d.mustApply(SetAttr{Ino: b, Mask: SetSize, Size: 0})
	if freed := d.takeFreedBlocks(); freed[e.Location.Peers[0]] != 7 || freed[e.Location.Peers[1]] != 7 {
		t.Fatalf("freed %v", freed)
	}

	for k := range d.dumpKeys() {
		if k[1] == 's' {
			t.Fatalf("%q is left", k)
		}
	}
}

// Each record has its own replicas. A replica that one record gives up stays if another record needs it, and a freed
// replica is never used again.
func TestSharedReplicaIsFreedWhenNoRecordNeedsIt(t *testing.T) {
	d := newDrive(t, 4)
	a, b := d.createFile("a"), d.createFile("b")
	e := d.newExtent(0, 8, 2)
	d.write(a, e)
	d.mustApply(CloneRange{Src: a, Dst: b, N: 8 * 512})

	moveReplicas := func(f Ino, peers ...cluster.PeerID) error {
		old := d.extents(f)[0]
		next := old
		next.Location.Peers = peers
		_, err := d.Apply(context.Background(),
			ReplaceExtents{Ino: f, Old: []extent.Extent{old}, New: []extent.Extent{next}})
		return err
	}

	dropped := e.Location.Peers[0]
	kept := e.Location.Peers[1]
	added := withoutPeers(d.peers, e.Location.Peers)[0]
	d.takeFreedBlocks()
	if err := moveReplicas(a, kept, added); err != nil {
		t.Fatal(err)
	}
	if f := d.takeFreedBlocks(); len(f) != 0 {
		t.Fatalf("freed %v on a peer that b needs", f)
	}

	if err := moveReplicas(b, kept); err != nil {
		t.Fatal(err)
	}
	if f := d.takeFreedBlocks(); len(f) != 1 || f[dropped] != 8 {
		t.Fatalf("freed %v", f)
	}

	if err := moveReplicas(a, kept, added, dropped); !errors.Is(err, fault.Conflict) {
		t.Fatalf("a replica that is being deleted was used: %v", err)
	}
	if err := moveReplicas(b, kept, added); err != nil {
		t.Fatal(err)
	}

	v := d.view()
	defer v.Close()
	list, err := v.Shared(e.Span.Extent)
	if err != nil || len(list) != 3 {
		t.Fatal(list, err)
	}
	for _, h := range list {
		if want := uint32(8); (h.Peer == dropped && h.Blocks.Len() != 0) ||
			(h.Peer != dropped && h.Blocks.Len() != want) {
			t.Fatalf("%+v", list)
		}
	}
}

// A clone of data that is not on disk is unsynced, too, and the data that it replaced waits with it.
func TestCloneOfUnsyncedDataDefersFreeing(t *testing.T) {
	d := newDrive(t, 2)
	a, b := d.createFile("a"), d.createFile("b")
	oldExtent := d.newExtent(0, 2, 1)
	d.mustApply(Commit{Ino: b, Extents: []extent.Extent{oldExtent}, End: 1024, Synced: true})
	d.mustApply(Commit{Ino: a, Extents: []extent.Extent{d.newExtent(0, 2, 2)}, End: 1024})
	d.takeFreedBlocks()

	cloneIndex := d.mustApply(CloneRange{Src: a, Dst: b, N: 1024}).Index
	v := d.view()
	unsyncedPeers, err := v.Unsynced(b)
	v.Close()
	if err != nil || len(unsyncedPeers) != 2 || len(d.takeFreedBlocks()) != 0 {
		t.Fatalf("unsynced on %v, %v", unsyncedPeers, err)
	}

	d.mustApply(MarkCommitsDurable{Marks: d.syncMarks(cloneIndex-1, d.peers...)})
	if f := d.takeFreedBlocks(); len(f) != 0 {
		t.Fatalf("freed %v too early", f)
	}

	d.mustApply(MarkCommitsDurable{Marks: d.syncMarks(cloneIndex, d.peers...)})
	if f := d.takeFreedBlocks(); f[oldExtent.Location.Peers[0]] != 2 {
		t.Fatalf("freed %v", f)
	}
}

func TestInvalidClonesAreRefused(t *testing.T) {
	d := newDrive(t, 1)
	a, b := d.createFile("a"), d.createFile("b")
	d.fillWithExtents(a, 2000)
	d.write(b, d.newExtent(0, 8, 1))
	d.mustApply(Create{Dir: Root, Name: "l", Type: Symlink, Target: "t"})
	other := d.createFile("other")
	d.mustApply(SetAttr{Ino: other, Mask: SetLayout, Layout: placement.Layout{Copies: 3}})

	for _, tc := range []struct {
		op   CloneRange
		want fault.Kind
	}{
		{CloneRange{Src: 99, Dst: b, N: 512}, fault.Stale},
		{CloneRange{Src: a, Dst: 99, N: 512}, fault.Stale},
		{CloneRange{Src: Root, Dst: b, N: 512}, fault.IsDir},
		{CloneRange{Src: a, Dst: Root, N: 512}, fault.IsDir},
		{CloneRange{Src: b + 1, Dst: b, N: 512}, fault.Invalid},
		{CloneRange{Src: a, Dst: b}, fault.Invalid},
		{CloneRange{Src: a, Dst: b, SrcOff: 1, N: 512}, fault.Invalid},
		{CloneRange{Src: a, Dst: b, DstOff: 1, N: 512}, fault.Invalid},
		{CloneRange{Src: a, Dst: b, DstOff: SizeMax, N: 512}, fault.TooBig},
		{CloneRange{Src: a, Dst: b, SrcOff: 1999 * 512, N: 1024}, fault.Conflict},
		{CloneRange{Src: a, Dst: b, N: 100}, fault.Conflict},
		{CloneRange{Src: a, Dst: a, N: 1024, DstOff: 512}, fault.Invalid},
		{CloneRange{Src: a, Dst: b, N: 2000 * 512}, fault.TooBig},
		{CloneRange{Src: b, Dst: a, N: 4096}, 0},
		{CloneRange{Src: a, Dst: other, N: 512}, fault.Unsupported},
	} {
		if tc.want != 0 {
			d.requireRefused(tc.want, tc.op)
			continue
		}
		d.mustApply(tc.op)
	}
}

// shareAndReplace creates a file of n one-block extents that a second file shares, and overwrites all of them in the
// second one.
func (d *driveFixture) shareAndReplace(n, copies int) {
	d.t.Helper()
	a, b := d.createFile("a"), d.createFile("b")
	newExtents := func() (extents []extent.Extent) {
		for i := range n {
			extents = append(extents, d.newExtent(int64(i), 1, copies))
		}
		return extents
	}

	d.write(a, newExtents()...)
	for at := 0; at < n; at += CloneMax {
		d.mustApply(CloneRange{
			Src:    a,
			Dst:    b,
			SrcOff: int64(at) * 512,
			DstOff: int64(at) * 512,
			N:      int64(min(CloneMax, n-at)) * 512,
		})
	}

	d.mustApply(SetAttr{Ino: a, Mask: SetSize}) // now only b has them
	for d.mustApply(TrimTruncated{Ino: a}).More {
	}

	extents := newExtents()
	for at := 0; at < n; at += 1024 {
		d.write(b, extents[at:min(at+1024, n)]...)
	}
	d.takeFreedBlocks()
}

// markAllDurable proposes that everything is stable until no work is left.
func (d *driveFixture) markAllDurable() {
	d.t.Helper()
	for d.mustApply(MarkCommitsDurable{Marks: d.syncMarks(d.Index(), d.peers...)}).More {
	}
}

// All replaced shared blocks are freed, in as many ops as necessary.
func TestManyReplacedSharedExtentsAreFreed(t *testing.T) {
	const n, copies = 2 * 1024, 6 // the counts have more keys than one op may write
	d := newDrive(t, copies)
	d.shareAndReplace(n, copies)

	d.markAllDurable()
	for p, freed := range d.takeFreedBlocks() {
		if freed != n {
			t.Errorf("%d blocks freed on %s", freed, p.Short())
		}
	}
	for k := range d.dumpKeys() {
		if k[1] == 's' || k[1] == 'v' || k[1] == 'w' {
			t.Fatalf("%q is left", k)
		}
	}
}

// The counts of a fragmented extent are long. They limit an op, too.
func TestReplacedExtentsWithLongRefCountsAreFreed(t *testing.T) {
	const n, copies = 512, 1
	d := newDrive(t, copies)
	d.shareAndReplace(n, copies)

	tx := d.kv.Begin(d.Skip())
	for k := range d.dumpKeys() {
		if k[1] != 's' {
			continue
		}
		counts := refCounts{{0, 1, 1}}
		for at := uint32(2); at < 4000; at += 2 {
			counts = append(counts, refCountRun{at, at + 1, 1})
		}
		if err := tx.Set([]byte(k), counts.encode()); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}

	d.markAllDurable()
	if freed := d.takeFreedBlocks(); freed[d.peers[0]] != n {
		t.Fatalf("%v freed", freed)
	}
}

// An entry from before ops were limited by their writes has its old effect, because some peers have applied it that
// way.
func TestLegacyMarkDurableOpIgnoresWriteLimit(t *testing.T) {
	d := newDrive(t, 3)
	d.shareAndReplace(1024, 3) // more than a new op does at once
	if d.mustApply(MarkCommitsDurable{Marks: d.syncMarks(d.Index(), d.peers...), legacyLimit: true}).More {
		t.Error("the old op left work to do")
	}
	if n := d.takeFreedBlocks()[d.peers[0]]; n != 1024 {
		t.Errorf("%d blocks freed", n)
	}
}
