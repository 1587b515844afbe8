package meta

import (
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func TestCommitsMergeAndConflictingOnesAreRefused(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	a := d.newExtent(0, 4, 1)
	b := d.newExtent(10, 2, 1)
	c := d.newExtent(2, 9, 1)
	d.write(f, a)
	d.write(f, b)
	d.mustApply(Commit{Ino: f, Extents: []extent.Extent{d.newExtent(20, 1, 1)}, End: 20*512 + 7, Mtime: 50})
	n := d.mustApply(Commit{Ino: f, Extents: []extent.Extent{c}, End: c.End(), Mtime: 40}).Inode
	if n.Size != 20*512+7 || n.Mtime != 51 || n.Blocks != 2+9+1+1 {
		t.Fatalf("%+v", n)
	}

	m := d.extents(f)
	left, _ := a.Clip(0, 1024)
	right, _ := b.Clip(11*512, 12*512)
	if want := (extent.Map{left, c, right}); !slices.EqualFunc(m[:3], want, extent.Extent.Same) {
		t.Fatalf("%v", m)
	}

	partialBlock := ReadModifyWriteBlock{Off: 512, Span: left.Block(512)}
	d.mustApply(Commit{
		Ino:     f,
		Edges:   []ReadModifyWriteBlock{partialBlock},
		Extents: []extent.Extent{d.newExtent(1, 1, 1)},
		End:     1,
	})
	d.requireRefused(fault.Conflict, Commit{
		Ino:     f,
		Edges:   []ReadModifyWriteBlock{partialBlock},
		Extents: []extent.Extent{d.newExtent(1, 1, 1)},
		End:     1,
	})
	d.requireRefused(fault.Conflict, Commit{
		Ino:     f,
		Edges:   []ReadModifyWriteBlock{{Off: 0}},
		Extents: []extent.Extent{d.newExtent(0, 1, 1)},
		End:     1,
	})
	d.mustApply(Commit{
		Ino:     f,
		Edges:   []ReadModifyWriteBlock{{Off: 15 * 512}},
		Extents: []extent.Extent{d.newExtent(15, 1, 1)},
		End:     1,
	})

	d.requireRefused(fault.Conflict, Commit{Ino: f, TruncGen: 3, End: 1})
	d.requireRefused(fault.Conflict, Commit{Ino: f, Append: true, AppendAt: 5, End: 9})
	d.requireRefused(fault.Conflict, Commit{Ino: f, AppendAt: 5, End: 9})
	d.mustApply(Commit{Ino: f, Append: true, AppendAt: n.Size, End: n.Size + 1})

	d.requireRefused(fault.Invalid, Commit{Ino: f, Extents: []extent.Extent{d.newExtent(99, 1, 1)}, End: 5})
	d.requireRefused(fault.TooBig, Commit{Ino: f, End: SizeMax + 1})
	d.requireRefused(fault.IsDir, Commit{Ino: Root, End: 5})
	d.requireRefused(fault.Invalid, Commit{Ino: f, Attrs: SetAttr{Mask: SetSize}})
	invalid := d.newExtent(0, 1, 1)
	invalid.Location.Peers = nil
	d.requireRefused(fault.Invalid, Commit{Ino: f, Extents: []extent.Extent{invalid}, End: 5})
	invalid = d.newExtent(0, 0, 1)
	d.requireRefused(fault.Invalid, Commit{Ino: f, Extents: []extent.Extent{invalid}, End: 5})
}

// A whole unit of one-block extents that replaces another one fits into one op, and its encoding into a log entry.
func TestLargestCommitFitsOneLogEntry(t *testing.T) {
	d := newDrive(t, 2)
	f := d.createFile("f")
	for range 2 {
		var extents []extent.Extent
		for i := range int64(CommitExtentsMax) {
			extents = append(extents, d.newExtent(i, 1, 2))
		}
		op := Commit{Ino: f, Extents: extents, End: CommitExtentsMax * 512}
		if n := len(Encode(op)); n > 256<<10 {
			t.Fatalf("%d bytes", n)
		}
		d.mustApply(op)
	}

	if n := d.stat(f); n.Blocks != CommitExtentsMax {
		t.Fatalf("%d blocks", n.Blocks)
	}

	for d.mustApply(MarkCommitsDurable{Marks: d.syncMarks(d.Index(), d.peers...)}).More {
	}

	v := d.view()
	defer v.Close()
	for _, p := range d.peers {
		list, err := v.FreedFor(p, 0, 1<<20)
		n := 0
		for _, l := range list {
			n += len(l.Spans)
		}
		if err != nil || n != CommitExtentsMax {
			t.Fatalf("%d spans freed on a peer (%v)", n, err)
		}
	}
}

// Merged tells a writer that its own cache is wrong, because another session has written next to its bytes.
func TestWriteAfterAnotherSessionIsMarkedMerged(t *testing.T) {
	d := newDrive(t, 2)
	f := d.createFile("f")
	open := state.Encode(state.OpenSession{Peer: d.peers[1]})
	d.applyEntry(raft.Proposal{Session: 50, Seq: 1, Low: 1, Body: open})

	commitAndCheck := func(session, seq uint64, wantMerged bool) {
		t.Helper()
		encodeCommit := Encode(Commit{Ino: f, Extents: []extent.Extent{d.newExtent(0, 1, 1)}, End: 512})
		d.applyEntry(raft.Proposal{Session: session, Seq: seq, Low: seq, Body: encodeCommit})
		c := d.lastChange()
		if len(c.Data) != 1 || c.Data[0] != (DataChange{f, wantMerged}) || c.Session != session {
			t.Fatalf("%+v", c)
		}
	}

	commitAndCheck(1, 100, false)
	commitAndCheck(1, 101, false)
	commitAndCheck(50, 2, true)
	commitAndCheck(50, 3, false)
	commitAndCheck(1, 102, true)

	encodeCommit := func() []byte {
		return Encode(Commit{Ino: f, Extents: []extent.Extent{d.newExtent(0, 1, 1)}, End: 512})
	}
	d.applyEntry(raft.Proposal{Session: 1, Seq: 103, Low: 103, Body: encodeCommit()},
		raft.Proposal{Session: 50, Seq: 4, Low: 4, Body: encodeCommit()})
	if c := d.lastChange(); c.Session != 0 || len(c.Data) != 2 || !c.Data[0].Merged || !c.Data[1].Merged {
		t.Fatalf("%+v", c)
	}
}

// scanCountingTx counts scans, and the keys that they visit.
type scanCountingTx struct {
	state.Tx
	scans, keys int
}

func (c *scanCountingTx) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	c.scans++
	return c.Tx.Scan(prefix, from, func(k, v []byte) bool {
		c.keys++
		return fn(k, v)
	})
}

// Pieces that are near each other share a scan, and no scan walks from one distant piece to the next.
func TestScatteredCommitScansFewKeys(t *testing.T) {
	d := newDrive(t, 2)
	ino := d.createFile("f")
	d.fillWithExtents(ino, 4000)
	for _, tc := range []struct{ step, scans, keys int }{{4, 1, 160}, {100, 40, 40}} {
		op := Commit{Ino: ino, Synced: true}
		for i := range 40 {
			op.Extents = append(op.Extents, d.newExtent(int64(i*tc.step), 1, 1))
		}

		v := d.view()
		tx := &scanCountingTx{Tx: &WriteLayer{below: v.r}}
		_, _, err := applyOne(newOpApplier(tx, state.ProposalContext{Index: 1 << 40}), op)
		v.Close()
		if err != nil || tx.scans > tc.scans || tx.keys > tc.keys {
			t.Errorf("%+v: %d scans of %d keys (%v)", tc, tx.scans, tx.keys, err)
		}
	}
}

// Scattered commits give the right map, also where a truncation has left doomed records.
func TestScatteredCommitsFollowAModel(t *testing.T) {
	const blocks = 4 * DropMax
	d := newDrive(t, 2)
	ino := d.createFile("f")
	rng := testenv.PCG(t, 1, 2)

	blocksOf := func(into []blockstore.Span, extents []extent.Extent) []blockstore.Span {
		for _, e := range extents {
			for off := e.Off; off < e.End(); off += blockstore.Size {
				into[off/blockstore.Size] = e.Block(off)
			}
		}
		return into
	}

	want := make([]blockstore.Span, blocks)
	for round := range testenv.ByTier(15, 60, 60) {
		if round%10 == 9 {
			d.fillWithExtents(ino, blocks)
			blocksOf(want, d.extents(ino))
			end := rng.IntN(DropMax)
			d.mustApply(SetAttr{Ino: ino, Mask: SetSize, Size: int64(end) * blockstore.Size})
			clear(want[end:])
		}

		var extents []extent.Extent
		gap, size := 1<<rng.IntN(9), 1<<rng.IntN(7)
		for at := rng.IntN(gap); at+size <= blocks && len(extents) < 500; {
			n := 1 + rng.IntN(size)
			extents = append(extents, d.newExtent(int64(at), uint32(n), 2))
			at += n + rng.IntN(gap)
		}

		d.write(ino, extents...)
		if !slices.Equal(blocksOf(make([]blockstore.Span, blocks), d.extents(ino)), blocksOf(want, extents)) {
			t.Fatalf("round %d: the map differs", round)
		}
	}
}
