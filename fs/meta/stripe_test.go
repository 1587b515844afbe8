package meta

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// makeRandomStripe makes a stripe of random pieces of random files, like a conversion.
func (w *randomWorkload) makeRandomStripe() {
	var op MakeStripe
	var data []byte
	for range 1 + w.rng.IntN(5) {
		ino := w.randomFile()
		if w.model.files[ino].typ != File {
			continue
		}
		for _, e := range w.extents(ino) {
			if e.Inline != "" || w.rng.IntN(3) == 0 ||
				slices.ContainsFunc(op.Pieces, func(p PackedPiece) bool { return p.Ino == ino && p.Off == e.Off }) {
				continue
			}
			op.Pieces = append(op.Pieces,
				PackedPiece{Ino: ino, Off: e.Off, Span: e.Span, Tail: e.Tail, At: uint32(len(data) / 512)})
			data = append(data, w.blocks[e.Span.Extent][e.Span.First*512:][:e.Span.Bytes()]...)
		}
	}
	if len(data) == 0 {
		return
	}

	w.lastExtentID++
	shardBlocks := uint32((len(data)/512 + 1) / 2)
	id := blockstore.ID{0xee, byte(w.lastExtentID >> 8), byte(w.lastExtentID)}
	op.Stripe = Stripe{ID: id, Data: 2, Parity: 1, Blocks: shardBlocks, Peers: slices.Clone(w.peers[:3])}
	w.rng.Shuffle(3, func(i, j int) { op.Stripe.Peers[i], op.Stripe.Peers[j] = op.Stripe.Peers[j], op.Stripe.Peers[i] })
	data = append(data, make([]byte, 2*int(shardBlocks)*512-len(data))...)

	if _, err := w.Apply(context.Background(), op); errors.Is(err, fault.Conflict) {
		return // most of the files are delegated or unsynced
	} else if err != nil {
		w.t.Fatal(err)
	}

	for shard := range 3 {
		e := op.Stripe.Shard(shard)
		if shard < 2 {
			w.blocks[e.Span.Extent] = data[shard*int(shardBlocks)*512:][:shardBlocks*512]
		}
		forEachPeerBlock(e.Span, e.Holders(), func(block peerBlock) { w.received[block] = true })
	}
}

// stripes returns all stripes.
func (w *randomWorkload) stripes() (list []Stripe) {
	v := w.view()
	defer v.Close()
	if _, _, err := v.eachStripe(ExtentScanCursor{}, 1<<20, func(s Stripe) { list = append(list, s) }); err != nil {
		w.t.Fatal(err)
	}
	return list
}

// moveRandomShard moves a shard to the peer without a shard of its stripe, unless that peer had it before.
func (w *randomWorkload) moveRandomShard() {
	list := w.stripes()
	if len(list) == 0 {
		return
	}
	s := list[w.rng.IntN(len(list))]
	i := w.rng.IntN(3)
	to := withoutPeers(w.peers, s.Peers)[0]
	e := s.Shard(i)
	if w.received[peerBlock{to, e.Span.Extent, 0}] {
		return
	}
	w.mustApply(MoveShard{Shard: e.Span.Extent, From: s.Peers[i], To: to})
	forEachPeerBlock(e.Span, []cluster.PeerID{to}, func(h peerBlock) { w.received[h] = true })
}

// markShardsReferenced marks all blocks of all stripes as referenced, and checks the count of live blocks.
func (w *randomWorkload) markShardsReferenced(referenced map[peerBlock]bool) {
	w.t.Helper()
	blocks := map[blockstore.Span]bool{}
	for i, f := range w.model.files {
		if f.typ != File {
			continue
		}
		for _, e := range w.extents(i) {
			for off := e.Off; off < e.End(); off += 512 {
				blocks[e.Block(off)] = true
			}
		}
	}

	for _, s := range w.stripes() {
		live := uint32(0)
		for b := range blocks {
			if placement.ShardOf(b.Extent, 0) == s.ID {
				live++
			}
		}
		if live != s.Live || live == 0 {
			w.t.Fatalf("stripe %v says %d live blocks, files name %d", s.ID, s.Live, live)
		}
		for i := range s.Peers {
			e := s.Shard(i)
			forEachPeerBlock(e.Span, e.Holders(), func(block peerBlock) { referenced[block] = true })
		}
	}

	for k := range w.dumpKeys() {
		if k[1] == 'j' && len(w.stripes()) == 0 {
			w.t.Fatalf("%q is left without a stripe", k)
		}
	}
}

// newStripedDrive returns a drive of four peers with two files that share a stripe. File a has three blocks there.
func newStripedDrive(t *testing.T) (d *driveFixture, a, b Ino, s Stripe) {
	t.Helper()
	d = newDrive(t, 4)
	a, b = d.createFile("a"), d.createFile("b")
	op := MakeStripe{Stripe: Stripe{ID: blockstore.ID{0xee}, Data: 2, Parity: 1, Blocks: 2, Peers: d.peers[:3]}}
	at := uint32(0)
	for i, n := range map[Ino]uint32{a: 3, b: 1} {
		e := d.newExtent(0, n, 2)
		d.mustApply(Commit{
			Ino:           i,
			Extents:       []extent.Extent{e},
			End:           int64(n) * 512,
			Synced:        true,
			EndDelegation: true,
			Time:          5,
		})
		op.Pieces = append(op.Pieces, PackedPiece{Ino: i, Span: e.Span, At: at})
		at += n
	}
	d.mustApply(op)
	s = op.Stripe
	s.Live = 4
	return d, a, b, s
}

func TestSharedStripeIsFreedWithItsLastFile(t *testing.T) {
	d, a, b, s := newStripedDrive(t)
	v := d.view()
	got, ok, err := v.Stripe(placement.ShardOf(s.ID, 2))
	if err != nil || !ok || got.Live != 4 || !slices.Equal(got.Peers, s.Peers) {
		t.Fatalf("%+v %v %v", got, ok, err)
	}

	for _, i := range []Ino{a, b} {
		m, err := v.Extents(i, 0, 1<<20)
		if err != nil || len(m) == 0 {
			t.Fatal(m, err)
		}
		for _, e := range m {
			holder := s.Peers[placement.ShardNumber(e.Span.Extent)]
			if !e.Location.IsStriped() || len(e.Location.Peers) != 3 || e.Holders()[0] != holder {
				t.Errorf("%+v", e)
			}
		}
	}
	v.Close()

	// When the last block is released, every shard is freed on its peer, including parity.
	d.mustApply(SetAttr{Ino: a, Mask: SetSize, Time: 6})
	if f := d.lastChange().Freed; len(f) != 0 {
		t.Fatalf("freed %+v while another file has a part of the stripe", f)
	}

	d.mustApply(SetAttr{Ino: b, Mask: SetSize, Time: 7})
	var freed []cluster.PeerID
	for _, f := range d.lastChange().Freed {
		if f.Span.Count != 2 || len(f.Peers) != 1 || f.Peers[0] != s.Peers[placement.ShardNumber(f.Span.Extent)] {
			t.Errorf("freed %+v", f)
		}
		freed = append(freed, f.Peers...)
	}
	if len(freed) != 3 {
		t.Errorf("freed on %v", freed)
	}

	for k := range d.dumpKeys() {
		if strings.IndexByte("ejs", k[1]) >= 0 {
			t.Errorf("%q is left", k)
		}
	}
}

func TestInvalidStripeOpsAreRefused(t *testing.T) {
	d := newDrive(t, 4)
	ino := d.createFile("a")
	e := d.newExtent(0, 4, 2)
	d.mustApply(Commit{Ino: ino, Extents: []extent.Extent{e}, End: 2048, Synced: true, Time: 5})
	valid := MakeStripe{
		Stripe: Stripe{ID: blockstore.ID{0xee}, Data: 2, Parity: 1, Blocks: 2, Peers: d.peers[:3]},
		Pieces: []PackedPiece{{Ino: ino, Span: e.Span}},
	}

	changedOp := func(fn func(*MakeStripe)) MakeStripe {
		op := valid
		op.Stripe.Peers, op.Pieces = slices.Clone(op.Stripe.Peers), slices.Clone(op.Pieces)
		fn(&op)
		return op
	}

	d.requireRefused(fault.Invalid, changedOp(func(o *MakeStripe) { o.Stripe.Peers[1] = o.Stripe.Peers[0] }))
	d.requireRefused(fault.Invalid, changedOp(func(o *MakeStripe) { o.Stripe.Peers = o.Stripe.Peers[:2] }))
	d.requireRefused(fault.Invalid, changedOp(func(o *MakeStripe) { o.Stripe.ID[15] = 1 }))
	d.requireRefused(fault.Invalid, changedOp(func(o *MakeStripe) { o.Stripe.Blocks = 1 }))
	d.requireRefused(fault.Invalid, changedOp(func(o *MakeStripe) { o.Pieces = nil }))
	d.requireRefused(fault.Invalid, changedOp(func(o *MakeStripe) {
		o.Pieces = append(o.Pieces,
			PackedPiece{Ino: 9, Span: e.Span, At: 1})
	}))
	d.requireRefused(fault.Stale, changedOp(func(o *MakeStripe) { o.Stripe.Peers[1] = cluster.PeerID{77} }))
	d.requireRefused(fault.Conflict, changedOp(func(o *MakeStripe) { o.Pieces[0].Off = 512 }))
	d.requireRefused(fault.Conflict, changedOp(func(o *MakeStripe) { o.Pieces[0].Tail = 1 }))

	d.mustApply(valid)
	d.requireRefused(fault.Exist, valid)
	d.requireRefused(fault.Conflict, MoveShard{Shard: valid.Stripe.ID, From: d.peers[1], To: d.peers[3]})
	d.requireRefused(fault.Conflict, MoveShard{Shard: valid.Stripe.ID, From: d.peers[0], To: d.peers[2]})
	d.requireRefused(fault.Stale, MoveShard{Shard: valid.Stripe.ID, From: d.peers[0], To: cluster.PeerID{77}})
	d.requireRefused(fault.Conflict,
		MoveShard{Shard: placement.ShardOf(valid.Stripe.ID, 9), From: d.peers[0], To: d.peers[3]})
}

// MakeStripe skips a file whose newest bytes may still be lost in a power cut, and a delegated file.
func TestMakeStripeRefusesUnsyncedAndDelegatedFiles(t *testing.T) {
	for name, commit := range map[string]Commit{"unsynced": {}, "alone": {Synced: true}} {
		d := newDrive(t, 3)
		ino := d.mustApply(Create{Dir: Root, Name: "a", Type: File, Time: 1, Delegate: name == "alone"}).Inode.Ino
		e := d.newExtent(0, 4, 2)
		commit.Ino = ino
		commit.Extents = []extent.Extent{e}
		commit.End = 2048
		commit.Time = 5
		d.mustApply(commit)

		op := MakeStripe{Stripe: Stripe{ID: blockstore.ID{0xee}, Data: 2, Parity: 1, Blocks: 2, Peers: d.peers}}
		op.Pieces = []PackedPiece{{Ino: ino, Span: e.Span}}
		d.requireRefused(fault.Conflict, op)
		d.mustApply(MarkCommitsDurable{Marks: d.syncMarks(d.Index(), d.peers...)})
		d.mustApply(EndDelegation{Session: d.Session()})
		d.mustApply(op)
	}
}

func TestEffectOfRemovingPeersCountsStripeShards(t *testing.T) {
	d, a, b, s := newStripedDrive(t)
	v := d.view()
	defer v.Close()
	for _, tc := range []struct {
		removed                      []cluster.PeerID
		wantHeld, wantOnly, wantLess uint64
		wantLost                     int
	}{
		{d.peers[3:], 0, 0, 0, 0},
		{d.peers[2:3], 1, 0, 1, 0},
		{d.peers[1:3], 2, 2, 0, 1},
	} {
		remaining := withoutPeers(d.peers, tc.removed)
		effect, err := v.EffectOfRemoving(tc.removed, remaining)
		if err != nil || effect.Held.Extents != tc.wantHeld || effect.Only.Extents != tc.wantOnly {
			t.Errorf("without %v: %+v %v", tc.removed, effect, err)
		}
		if tc.wantLess > 0 != (effect.Less.Extents > 0) && tc.wantOnly == 0 {
			t.Errorf("without %v: %+v", tc.removed, effect)
		}
		inos, _, _, err := v.WithoutReplicaOn(remaining, ExtentScanCursor{}, 1<<20, 10)
		if err != nil || len(inos) < tc.wantLost || (tc.wantLost == 0 && len(inos) > 0) {
			t.Errorf("without %v: %v (%v) of %d and %d are lost", tc.removed, inos, err, a, b)
		}
	}

	held, err := v.BlocksByPeer()
	if err != nil || held[s.Peers[0]] != 2 || held[s.Peers[2]] != 2 || held[d.peers[3]] != 0 {
		t.Errorf("%v %v", held, err)
	}
}
