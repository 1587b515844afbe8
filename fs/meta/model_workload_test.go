package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// randomWorkload is a drive with its model, and blocks with known bytes.
type randomWorkload struct {
	*driveFixture
	model    *treeModel
	rng      *rand.Rand
	blocks   map[blockstore.ID][]byte
	received map[peerBlock]bool // blocks that peers ever received
	freed    map[peerBlock]bool // blocks that peers were told to delete

	owners    map[blockstore.ID]blockstore.ExtentOwner // of the extents that were written for one file
	swept     map[blockstore.ID]bool                   // extents that a sweep has deleted
	quotaDirs map[Ino]bool                             // directories with a quota; nil: there never was one
}

func newRandomWorkload(t *testing.T, seed, run uint64) *randomWorkload {
	return &randomWorkload{
		driveFixture: newDrive(t, 4),
		model:        newModel(),
		rng:          rand.New(rand.NewPCG(seed, run)),
		blocks:       map[blockstore.ID][]byte{},
		received:     map[peerBlock]bool{},
		freed:        map[peerBlock]bool{},
		owners:       map[blockstore.ID]blockstore.ExtentOwner{},
		swept:        map[blockstore.ID]bool{},
	}
}

// storeExtent gives the peers of a new extent its bytes.
func (w *randomWorkload) storeExtent(ino Ino, e extent.Extent, data []byte) {
	w.blocks[e.Span.Extent] = slices.Clone(data)
	w.owners[e.Span.Extent] = blockstore.ExtentOwner{Ino: uint64(ino), Off: e.Off}
	forEachPeerBlock(e.Span, e.Location.Peers, func(block peerBlock) { w.received[block] = true })
}

// peerBlock is one block on one peer.
type peerBlock struct {
	peer  cluster.PeerID
	id    blockstore.ID
	block uint32
}

// forEachPeerBlock calls fn for every block of s on every peer.
func forEachPeerBlock(s blockstore.Span, peers []cluster.PeerID, fn func(peerBlock)) {
	for _, p := range peers {
		for k := range s.Count {
			fn(peerBlock{p, s.Extent, s.First + k})
		}
	}
}

// TestStateMachineMatchesTreeModelUnderRandomOps applies random histories to the machine and the model. Results, trees
// and bytes must be equal, and no named block may be freed.
func TestStateMachineMatchesTreeModelUnderRandomOps(t *testing.T) {
	seed := testenv.Seed(t)
	for i := range testenv.ByTier[uint64](2, 6, 6) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			w := newRandomWorkload(t, seed, i)
			if i%2 == 0 {
				w.applyFact(state.RaiseFormatLevel{Level: level.Newest})
			}
			for n := range 1500 {
				if i == 1 && n == 1000 { // an update
					w.applyFact(state.RaiseFormatLevel{Level: level.Newest})
				}
				w.applyRandomOp()
				if n%100 == 99 {
					w.compareWithModel()
				}
			}
			w.settleAndCheckLeaks()
		})
	}
}

// randomEndDelegation returns a random EndDelegation flag for a removal.
func (w *randomWorkload) randomEndDelegation() bool {
	return w.machine.Level() >= level.WayBack && w.rng.IntN(2) == 0
}

func (w *randomWorkload) randomIno() Ino {
	if w.rng.IntN(20) == 0 {
		return Ino(w.rng.Uint64N(uint64(w.model.nextIno) + 3))
	}
	return w.pickInode(func(*modelInode) bool { return true })
}

func (w *randomWorkload) pickInode(accept func(*modelInode) bool) Ino {
	var list []Ino
	for i, f := range w.model.files {
		if accept(f) {
			list = append(list, i)
		}
	}
	if len(list) == 0 {
		return Root
	}
	slices.Sort(list)
	return list[w.rng.IntN(len(list))]
}

func (w *randomWorkload) randomDir() Ino {
	if w.rng.IntN(15) == 0 {
		return w.randomIno()
	}
	return w.pickInode(func(f *modelInode) bool { return f.typ == Dir && (f.links > 0 || f.parent == Root) })
}

func (w *randomWorkload) randomFile() Ino {
	return w.pickInode(func(f *modelInode) bool { return f.typ == File })
}

func (w *randomWorkload) randomName() string { return string(rune('a' + w.rng.IntN(7))) }

func (w *randomWorkload) randomRenameFlags() uint32 {
	if w.machine.Level() >= level.Safety && w.rng.IntN(6) == 0 {
		return RenameWhiteout
	}
	return uint32(w.rng.IntN(3))
}

func (w *randomWorkload) applyRandomOp() {
	now := Time(w.clock)
	switch n := w.rng.IntN(100); {
	case n < 20:
		typ := []InodeType{File, File, Dir, Dir, Symlink}[w.rng.IntN(5)]
		op := Create{
			Dir:      w.randomDir(),
			Name:     w.randomName(),
			Type:     typ,
			Mode:     0o644,
			Time:     now,
			Delegate: w.rng.IntN(2) == 0,
		}
		if typ == Symlink {
			op.Target = "t"
		}
		w.applyToBoth(op)
	case n < 25:
		w.applyToBoth(Link{Ino: w.randomIno(), Dir: w.randomDir(), Name: w.randomName(), Time: now})
	case n < 33:
		w.applyToBoth(Unlink{
			Dir:           w.randomDir(),
			Name:          w.randomName(),
			Time:          now,
			EndDelegation: w.randomEndDelegation(),
		})
	case n < 37:
		w.applyToBoth(Rmdir{
			Dir:           w.randomDir(),
			Name:          w.randomName(),
			Time:          now,
			EndDelegation: w.randomEndDelegation(),
		})
	case n < 52:
		w.applyToBoth(Rename{
			OldDir:  w.randomDir(),
			OldName: w.randomName(),
			NewDir:  w.randomDir(),
			NewName: w.randomName(),
			Flags:   w.randomRenameFlags(),
			Time:    now,
		})
	case n < 55:
		w.changeRandomXattr(now)
	case n < 60:
		if i := w.randomFile(); i != Root {
			w.applyToBoth(SetAttr{
				Ino:  i,
				Mask: SetSize,
				Size: w.rng.Int64N([]int64{300, 40 * 512}[w.rng.IntN(2)]),
				Time: now,
			})
		}
	case n < 63:
		w.punchRandomHole()
	case n < 72:
		w.cloneRandomRange(w.randomFile())
	case n < 75:
		w.replaceRandomExtent()
	case n < 77:
		w.makeRandomStripe()
	case n < 90:
		w.writeRandomRange()
	case n < 93:
		w.applyToBoth(ReapOrphans{Inos: []Ino{w.randomIno()}})
	case n < 96:
		w.mustApply(MarkCommitsDurable{Marks: w.syncMarks(w.Index()-min(w.Index(), w.rng.Uint64N(20)), w.peers...)})
	case n < 97:
		w.moveRandomShard()
	case n < 98:
		w.mustApply(ConfirmFreed{Peer: w.peers[w.rng.IntN(3)], Index: w.Index()})
	default:
		w.mustApply(EndDelegation{Session: w.Session()})
	}

	w.recordFreedBlocks()
}

func (w *randomWorkload) changeRandomXattr(now Time) {
	ino := w.randomIno()
	name := []string{"user.a", "user.b", "trusted.c", Capability, "nowhere.d"}[w.rng.IntN(5)]
	if w.rng.IntN(3) == 0 {
		w.applyToBoth(RemoveXattr{Ino: ino, Name: name, Time: now})
		return
	}
	w.applyToBoth(SetXattr{
		Ino:   ino,
		Name:  name,
		Value: []byte(w.randomName()),
		Flags: uint32(w.rng.IntN(3)),
		Time:  now,
	})
}

// applyToBoth applies op to the machine and the model.
func (w *randomWorkload) applyToBoth(op Op) {
	w.t.Helper()
	var err error
	if TraitsOf(op).Effect.ChangesNames() && w.rng.IntN(4) == 0 {
		err = w.applyInBatch(op)
	} else if _, err = w.Apply(context.Background(), op); w.refusedByQuota(err) {
		return
	}
	w.model.marksSaves, w.model.endsSave = w.machine.Level() >= level.NoSurprises, w.endedSave(op)
	w.model.thinsSaves = w.machine.Level() >= level.Everyday
	want := w.model.apply(op)
	if got := fault.KindOf(err); (err != nil) != (want != 0) || (err != nil && got != want) {
		w.t.Fatalf("%T%+v: %v, want %v", op, op, err, want)
	}
}

// refusedByQuota reports whether a quota has refused an op. The model does not predict such a refusal, but checks that
// nothing changed.
func (w *randomWorkload) refusedByQuota(err error) bool {
	return w.quotaDirs != nil && (errors.Is(err, fault.Quota) || errors.Is(err, fault.Cross))
}

// applyUnlessQuota applies an op that only a quota may refuse.
func (w *randomWorkload) applyUnlessQuota(op Op) bool {
	w.t.Helper()
	_, err := w.Apply(context.Background(), op)
	if err != nil && !w.refusedByQuota(err) {
		w.t.Fatalf("%T%+v: %v", op, op, err)
	}
	return err == nil
}

// applyInBatch applies op in a Batch, and returns its error.
func (w *randomWorkload) applyInBatch(op Op) error {
	failed, err := w.ApplyBatch(Batch{For: w.Session(), Ops: []Op{op}})
	if len(failed) > 0 {
		return failed[0].Err
	}
	return err
}

// writeRandomRange writes random bytes at a random offset, like a file system: in whole blocks, with completed edges.
func (w *randomWorkload) writeRandomRange() {
	ino := w.randomFile()
	f := w.model.files[ino]
	if f.typ != File {
		return
	}

	off := w.rng.IntN(36 * 512)
	if w.rng.IntN(3) == 0 {
		off &^= 511
	}
	n := 1 + w.rng.IntN(4*512)
	if len(f.data) <= extent.InlineMax && w.rng.IntN(2) == 0 {
		off, n = w.rng.IntN(200), 1+w.rng.IntN(56)
	}
	bytes := make([]byte, n)
	for k := range bytes {
		bytes[k] = byte(1 + w.rng.IntN(255))
	}

	first, end := int64(off)&^511, extent.Ceil(int64(off+n))
	buf := w.read(ino, first, end-first)
	v := w.view()
	m, _ := v.Extents(ino, first, end-first)
	v.Close()
	var edges []ReadModifyWriteBlock
	for _, at := range []int64{first, end - 512} {
		e := ReadModifyWriteBlock{Off: at}
		if x, ok := m.Find(at); ok {
			e.Span = x.Block(at)
		}
		edges = append(edges, e)
	}

	f.data = resize(f.data, max(len(f.data), off+n))
	copy(f.data[off:], bytes)
	copy(buf[off-int(first):], bytes)

	var list []extent.Extent
	if tiny := len(f.data) <= extent.InlineMax; tiny {
		list = []extent.Extent{extent.NewInline(w.rng.Uint32(), string(buf[:len(f.data)]))}
		first = end
	}
	for at := first; at < end; {
		c := min(int64(1+w.rng.IntN(4)), (end-at)/512)
		e := w.newExtent(at/512, uint32(c), 1+w.rng.IntN(3))
		w.storeExtent(ino, e, buf[at-first:][:c*512])
		list = append(list, e)
		at = e.End()
	}

	op := Commit{
		Ino:           ino,
		Edges:         edges,
		TruncGen:      f.gen,
		Extents:       list,
		End:           int64(off + n),
		Time:          Time(w.clock),
		Synced:        w.rng.IntN(3) == 0,
		EndDelegation: w.rng.IntN(2) == 0,
	}
	w.mustApply(op)
	if w.rng.IntN(5) == 0 { // proposed again with an unknown outcome, perhaps after others have shared it
		w.cloneRandomRange(ino)
		if op.TruncGen == f.gen && w.hasExtents(ino, list) {
			op.Edges = nil
			w.mustApply(op)
		}
	}
}

// read returns the bytes of a file according to its map.
func (w *randomWorkload) read(ino Ino, off, n int64) []byte {
	w.t.Helper()
	v := w.view()
	defer v.Close()
	inode, err := v.Stat(ino)
	if err != nil {
		w.t.Fatal(err)
	}
	m, err := v.Extents(ino, off, n)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := m.Check(); err != nil {
		w.t.Fatal(err)
	}

	b := make([]byte, n)
	for _, e := range m.Slice(off, n) {
		if e.Inline != "" {
			part := b[max(0, e.Off-off):]
			e.CopyInline(max(0, off), part[:min(len(part), 512)])
			continue
		}
		data := slices.Clone(w.blocks[e.Span.Extent][e.Span.First*512:][:e.Span.Bytes()])
		if e.Tail != 0 {
			clear(data[len(data)-512+int(e.Tail):])
		}
		forEachPeerBlock(e.Span, e.Holders(), func(block peerBlock) {
			if w.freed[block] || w.swept[block.id] || !w.received[block] {
				w.t.Fatalf("%+v is named by inode %d, and was freed or never there", block, ino)
			}
		})
		copy(b[max(0, e.Off-off):], data)
	}

	if end := inode.Size - off; end < n {
		clear(b[max(0, end):])
	}
	return b
}

// recordFreedBlocks records the blocks that the latest changes have freed, and fails if one is freed twice.
func (w *randomWorkload) recordFreedBlocks() {
	for _, c := range w.changes {
		for _, f := range c.Freed {
			forEachPeerBlock(f.Span, f.Peers, func(block peerBlock) {
				if w.freed[block] {
					w.t.Fatalf("%+v freed twice", block)
				}
				w.freed[block] = true
			})
		}
	}
	w.changes = w.changes[:0]
}

// compareWithModel compares the whole state of the machine with the model.
func (w *randomWorkload) compareWithModel() {
	w.t.Helper()
	v := w.view()
	defer v.Close()
	w.compareNames(v)
	w.compareTrash(v)

	var blocks, extents uint64
	for ino, f := range w.model.files {
		n, err := v.Stat(ino)
		if err != nil {
			w.t.Fatal(err)
		}
		if n.Type != f.typ {
			w.t.Fatalf("inode %d has type %d", ino, n.Type)
		}
		w.compareXattrs(v, ino, f)
		if f.typ == Dir {
			w.compareDir(v, ino, n, f)
			continue
		}

		if int(n.Nlink) != f.links {
			w.t.Fatalf("inode %d: %d links, want %d", ino, n.Nlink, f.links)
		}
		if f.typ != File {
			continue
		}
		if n.Size != int64(len(f.data)) || n.TruncGen != f.gen {
			w.t.Fatalf("inode %d: size %d gen %d, want %d and %d", ino, n.Size, n.TruncGen, len(f.data), f.gen)
		}
		if got := w.read(ino, 0, n.Size); string(got) != string(f.data) {
			for k := range got {
				if got[k] != f.data[k] {
					w.t.Fatalf("inode %d differs at %d of %d", ino, k, n.Size)
				}
			}
		}

		m, _ := v.Extents(ino, 0, SizeMax)
		if uint64(m.Bytes()/512) != n.Blocks {
			w.t.Fatalf("inode %d says %d blocks and holds %d", ino, n.Blocks, m.Bytes()/512)
		}
		if k := len(m); k > 0 && m[k-1].End() > extent.Ceil(n.Size) {
			w.t.Fatalf("inode %d holds blocks beyond its end", ino)
		}
		blocks += n.Blocks
		extents += uint64(len(m))
	}

	for _, ino := range must(v.AllShadows(0, 1<<20)) {
		m := w.extents(ino)
		blocks += uint64(m.Bytes() / 512)
		extents += uint64(len(m))
	}

	u, err := v.Usage()
	if err != nil || u.Inodes != uint64(len(w.model.files)) || u.Blocks != blocks || u.Extents != extents {
		w.t.Fatalf("usage %+v %v, want %d inodes %d blocks %d extents", u, err, len(w.model.files), blocks, extents)
	}

	repairs, _, done, err := v.Repairs(ExtentScanCursor{}, 1<<20)
	var blocksBelowTarget uint64
	for _, s := range repairs {
		blocksBelowTarget += uint64(s.Extent.Span.Count)
	}
	safety, safetyErr := v.Safety()
	if err != nil || safetyErr != nil || !done ||
		safety.Below != (DataAmount{uint64(len(repairs)), blocksBelowTarget}) {
		w.t.Fatalf("%d extents of %d blocks below target, the sum is %+v (%v, %v)", len(repairs), blocksBelowTarget,
			safety, err, safetyErr)
	}
}

func (w *randomWorkload) compareXattrs(v *StateView, ino Ino, f *modelInode) {
	w.t.Helper()
	names, err := v.Xattrs(ino)
	got := map[string]string{}
	for _, name := range names {
		value, err := v.Xattr(ino, name)
		if err != nil {
			w.t.Fatal(err)
		}
		got[name] = string(value)
	}
	if err != nil || !maps.Equal(got, f.xattrs) {
		w.t.Fatalf("inode %d has %v (%v), want %v", ino, got, err, f.xattrs)
	}
}

func (w *randomWorkload) compareDir(v *StateView, ino Ino, n Inode, f *modelInode) {
	w.t.Helper()
	subdirs := 0
	for _, c := range f.names {
		if w.model.files[c].typ == Dir {
			subdirs++
		}
	}

	want := 2 + subdirs
	if ino != Root && f.links == 0 {
		want = 0
	} else if n.Parent != f.parent {
		w.t.Fatalf("directory %d has parent %d, want %d", ino, n.Parent, f.parent)
	}
	if int(n.Nlink) != want || n.Size != int64(len(f.names)) {
		w.t.Fatalf("directory %d: %d links, %d entries, want %d and %d", ino, n.Nlink, n.Size, want, len(f.names))
	}

	got := map[string]Ino{}
	var after DirCursor
	for {
		list, err := v.List(ino, after, 3)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range list {
			got[e.Name] = e.Inode.Ino
			after = e.Cursor
		}
		if len(list) < 3 {
			break
		}
	}
	if !maps.Equal(got, f.names) {
		w.t.Fatalf("directory %d lists %v, want %v", ino, got, f.names)
	}
}

// settleAndCheckLeaks finishes all waiting work and checks that nothing is left: no lists of freed or unsynced extents,
// and no orphans. Every block must be either referenced or freed.
func (w *randomWorkload) settleAndCheckLeaks() {
	w.t.Helper()
	for w.machine.Level() >= level.Safety && w.mustApply(AddBacklinks{}).More {
	}
	for {
		v := w.view()
		orphans, _ := v.Orphans(0, 100)
		v.Close()
		if len(orphans) == 0 {
			break
		}
		w.applyToBoth(ReapOrphans{Inos: orphans})
		w.recordFreedBlocks()
	}

	w.mustApply(MarkCommitsDurable{Marks: w.syncMarks(w.Index(), w.peers...)})
	w.recordFreedBlocks()
	w.compareWithModel()

	for _, p := range w.peers {
		v := w.view()
		list, err := v.FreedFor(p, 0, 1<<20)
		v.Close()
		if err != nil {
			w.t.Fatal(err)
		}
		for _, f := range list {
			for _, s := range f.Spans {
				if !w.freed[peerBlock{p, s.Extent, s.First}] {
					w.t.Fatalf("%v is on a list and was never freed", s)
				}
			}
		}
		for w.mustApply(ConfirmFreed{Peer: p, Index: w.Index()}).More {
		}
	}

	w.mustApply(EndDelegation{Session: w.Session()})
	for k := range w.dumpKeys() {
		if strings.IndexByte("otgvwf", k[1]) >= 0 || (k[1] == 's' && !w.isExtentReferenced(k)) {
			w.t.Fatalf("%q is left", k)
		}
	}

	referenced := map[peerBlock]bool{}
	for i, f := range w.model.files {
		if f.typ != File {
			continue
		}
		for _, e := range w.extents(i) {
			forEachPeerBlock(e.Span, e.Holders(), func(block peerBlock) { referenced[block] = true })
		}
	}
	w.markShardsReferenced(referenced)
	for block := range w.received {
		if referenced[block] == w.freed[block] {
			w.t.Fatalf("%+v: named %v, freed %v", block, referenced[block], w.freed[block])
		}
	}
}
