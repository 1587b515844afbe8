package meta

import (
	"context"
	"errors"
	"slices"
	"testing"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// fillWithExtents gives a file n extents of one block each, in commits of 512.
func (d *driveFixture) fillWithExtents(ino Ino, n int64) {
	d.t.Helper()
	for at := int64(0); at < n; {
		var extents []extent.Extent
		for ; at < n && len(extents) < 512; at++ {
			extents = append(extents, d.newExtent(at, 1, 1))
		}
		d.mustApply(Commit{Ino: ino, Extents: extents, End: at * 512, Synced: true, TruncGen: d.stat(ino).TruncGen})
	}
}

func (d *driveFixture) extents(ino Ino) extent.Map {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	m, err := v.Extents(ino, 0, SizeMax)
	if err != nil {
		d.t.Fatal(err)
	}
	return m
}

// Truncated data is gone at once, even if the file grows again, although dropping its records takes many ops.
func TestTruncationIsImmediate(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 5000)

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 100 * 512})
	if m := d.extents(f); len(m) != 100 || d.stat(f).Blocks != 100 {
		t.Fatalf("%d extents are visible, %d blocks", len(m), d.stat(f).Blocks)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 5000 * 512})
	if m := d.extents(f); len(m) != 100 {
		t.Fatalf("%d extents came back", len(m))
	}

	fresh := []extent.Extent{d.newExtent(2000, 3, 1), d.newExtent(4998, 2, 1)}
	d.write(f, fresh[:1]...)
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 4999 * 512}) // truncates before the first truncation is trimmed
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 5000 * 512})
	d.write(f, fresh[1])
	want := append(slices.Clone(d.extents(f)[:100]), fresh...)
	if m := d.extents(f); !slices.EqualFunc(m, want, extent.Extent.Same) {
		t.Fatalf("%d extents", len(m))
	}

	v := d.view()
	if p, err := v.TrimPending(0, 9); err != nil || !slices.Equal(p, []Ino{f}) {
		t.Fatal(p, err)
	}
	v.Close()

	rounds := 1
	for d.mustApply(TrimTruncated{Ino: f}).More {
		rounds++
	}
	if m := d.extents(f); !slices.EqualFunc(m, want, extent.Extent.Same) || rounds < 3 {
		t.Fatalf("%d extents after %d trims", len(m), rounds)
	}

	if n := d.stat(f); n.Blocks != 105 {
		t.Fatalf("%d blocks", n.Blocks)
	}
	if u := d.usage(); u.Blocks != 105 || u.Extents != 102 {
		t.Fatalf("%+v", u)
	}
	for k := range d.dumpKeys() {
		if k[1] == 't' {
			t.Fatalf("%q is left", k)
		}
	}
}

// A file with very many pieces is truncated in the middle. The truncation itself counts neither the remaining pieces
// nor the dropped ones.
func TestBlockCountIsExactWhileTrimIsPending(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	const totalExtents = 2*doomScanMax + 4*DropMax
	d.fillWithExtents(f, totalExtents)

	requireBlocks := func(want int64) {
		t.Helper()
		v := d.view()
		defer v.Close()
		st, err := v.Stat(f)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := v.Blocks(st); err != nil || n != uint64(want) {
			t.Fatalf("%d blocks, want %d, %v", n, want, err)
		}
	}

	size := int64(totalExtents / 2)
	truncate := func(to int64) {
		t.Helper()
		d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: to * 512})
	}

	truncate(size)
	if !d.stat(f).blocksTooHigh {
		t.Fatal("the truncation has counted the pieces, so the test proves nothing")
	}
	requireBlocks(size)

	d.write(f, d.newExtent(size+5, 3, 1)) // overwrites a part that is left to TrimTruncated
	requireBlocks(size + 3)
	d.mustApply(TrimTruncated{Ino: f})
	requireBlocks(size + 3)

	truncate(size - 10)
	requireBlocks(size - 10)
	for d.mustApply(TrimTruncated{Ino: f}).More {
		requireBlocks(size - 10)
	}
	if st := d.stat(f); st.blocksTooHigh || st.Blocks != uint64(size-10) {
		t.Fatalf("in the end %d blocks, rough: %v", st.Blocks, st.blocksTooHigh)
	}

	truncate(totalExtents)
	d.write(f, d.newExtent(totalExtents-1, 1, 1))
	requireBlocks(size - 9)
}

// Any number of trims may come between truncations and writes.
func TestTrimBetweenTruncationsKeepsFileContents(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 4000)
	for _, size := range []int64{3900, 3800, 200, 3000, 100} {
		d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: size * 512})
		if b := d.stat(f).Blocks; b*512 != uint64(d.extents(f).Bytes()) {
			t.Fatalf("truncated to %d, the inode has %d blocks", size, b)
		}
		d.mustApply(TrimTruncated{Ino: f})
		d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 4000 * 512})
		d.write(f, d.newExtent(3000+size/10, 5, 1))
	}

	want := d.extents(f)
	for d.mustApply(TrimTruncated{Ino: f}).More {
	}
	if got := d.extents(f); !slices.EqualFunc(got, want, extent.Extent.Same) ||
		uint64(got.Bytes()) != d.stat(f).Blocks*512 {
		t.Fatalf("trimming changed the file: %d and %d extents", len(got), len(want))
	}
}

func TestReapingAHugeFileTakesManyOps(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 3000)
	d.mustApply(Unlink{Dir: Root, Name: "f"})

	rounds := 1
	for d.mustApply(ReapOrphans{Inos: []Ino{f}}).More {
		rounds++
	}
	if rounds != 3 || d.usage() != (Usage{Inodes: 1}) {
		t.Fatalf("%d rounds, %+v", rounds, d.usage())
	}

	var freed uint32
	for _, c := range d.changes {
		for _, fr := range c.Freed {
			freed += fr.Span.Count
		}
	}
	if freed != 3000 {
		t.Fatalf("%d blocks freed", freed)
	}
}

// A truncation inside a block leaves a tail. A later truncation shortens it, and overwriting the block replaces it.
func TestTruncationInsideBlockLeavesTail(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.write(f, d.newExtent(0, 4, 1))

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 300})
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 400})
	if m := d.extents(f); len(m) != 1 || m[0].Tail != 300 || m[0].Span.Count != 3 {
		t.Fatalf("%+v", m)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 350})
	if m := d.extents(f); m[0].Tail != 300 {
		t.Fatalf("%+v", m)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1024 + 10})
	if m := d.extents(f); m[0].Tail != 10 {
		t.Fatalf("%+v", m)
	}

	d.write(f, d.newExtent(2, 1, 1))
	if m := d.extents(f); len(m) != 2 || m[0].Tail != 0 || m[1].Tail != 0 {
		t.Fatalf("%+v", m)
	}
}

func TestCommitsMergeAndConflictingOnesAreRefused(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	a, b, c := d.newExtent(0, 4, 1), d.newExtent(10, 2, 1), d.newExtent(2, 9, 1)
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

// Data replaced by an unsynced commit is freed only when every replica of the new data is synced or belongs to an
// absent peer.
func TestReplacedDataIsFreedOnceNewDataIsDurable(t *testing.T) {
	d := newDrive(t, 3)
	f := d.createFile("f")
	d.write(f, d.newExtent(0, 4, 2))
	commitIndex := d.write(f, d.newExtent(1, 1, 2)).Index
	peers := d.peers

	countFreedBy := func(op MarkCommitsDurable) int {
		t.Helper()
		before := len(d.changes)
		d.mustApply(op)
		n := 0
		for _, c := range d.changes[before:] {
			n += len(c.Freed)
		}
		return n
	}

	v := d.view()
	if got, err := v.Unsynced(f); err != nil || len(got) != 2 {
		t.Fatal(got, err)
	}
	if low, found, err := v.UnsyncedCommits(); err != nil || !found || low != commitIndex-1 {
		t.Fatal(low, found, err)
	}
	v.Close()

	for name, op := range map[string]MarkCommitsDurable{
		"nobody":                   {},
		"one of two":               {Marks: d.syncMarks(commitIndex, peers[0])},
		"an earlier commit's sync": {Marks: d.syncMarks(commitIndex-1, peers[:2]...)},
		"another peer":             {Marks: d.syncMarks(commitIndex, peers[0], peers[2])},
		"nobody, both absent":      {Absent: peers},
	} {
		if countFreedBy(op) != 0 {
			t.Fatalf("freed after %s", name)
		}
	}

	if n := countFreedBy(MarkCommitsDurable{Marks: d.syncMarks(commitIndex, peers[0]), Absent: peers[1:2]}); n != 1 {
		t.Fatalf("%d freed", n)
	}
	if got := d.lastChange().Freed[0]; got.Span.First != 1 || got.Span.Count != 1 ||
		!slices.Equal(got.Peers, peers[:2]) {
		t.Fatalf("%+v", got)
	}

	v = d.view()
	if got, _ := v.Unsynced(f); len(got) != 0 {
		t.Fatal(got)
	}
	list, err := v.FreedFor(peers[1], 0, 10)
	v.Close()
	if err != nil || len(list) != 1 || list[0].Index != d.lastChange().Index {
		t.Fatalf("%+v %v", list, err)
	}

	d.mustApply(ConfirmFreed{Peer: peers[1], Index: list[0].Index - 1})
	d.mustApply(ConfirmFreed{Peer: peers[0], Index: list[0].Index})
	v = d.view()
	defer v.Close()
	if list, _ := v.FreedFor(peers[1], 0, 10); len(list) != 1 {
		t.Fatalf("%+v", list)
	}
	if list, _ := v.FreedFor(peers[0], 0, 10); len(list) != 0 {
		t.Fatalf("%+v", list)
	}
}

// If a commit is proposed again, because its outcome was unknown, it does not free its own blocks.
func TestRepeatedCommitFreesNothing(t *testing.T) {
	d := newDrive(t, 3)
	f := d.createFile("f")
	e, g := d.newExtent(0, 4, 2), d.newExtent(4, 4, 2)
	op := Commit{Ino: f, Extents: []extent.Extent{e, g}, End: g.End(), Synced: true}
	d.mustApply(op)
	d.mustApply(op)
	if c := d.lastChange(); len(c.Freed) != 0 || d.stat(f).Blocks != 8 || d.usage().Extents != 2 {
		t.Fatalf("%+v", c)
	}

	part, _ := e.Clip(512, 1024)
	part.Location.Peers = d.peers[1:2]
	d.mustApply(Commit{Ino: f, Extents: []extent.Extent{part}, End: 1, Synced: true})
	if c := d.lastChange(); len(c.Freed) != 1 || c.Freed[0].Span != part.Span ||
		!slices.Equal(c.Freed[0].Peers, d.peers[:1]) {
		t.Fatalf("%+v", c.Freed)
	}

	shifted := d.newExtent(0, 1, 1)
	shifted.Span = e.Span
	shifted.Span.First = 1
	shifted.Span.Count = 1
	shifted.Off = 1024 // names block 1 of e where block 2 was
	d.mustApply(Commit{Ino: f, Extents: []extent.Extent{shifted}, End: 1, Synced: true})
	if c := d.lastChange(); len(c.Freed) != 1 || c.Freed[0].Span.First != 2 {
		t.Fatalf("%+v", c.Freed)
	}
}

func TestSyncedCommitsFreeAtOnce(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.write(f, d.newExtent(0, 4, 1))
	d.mustApply(Commit{Ino: f, Extents: []extent.Extent{d.newExtent(0, 2, 1)}, Synced: true, End: 5})
	if c := d.lastChange(); len(c.Freed) != 1 || c.Freed[0].Span.Count != 2 {
		t.Fatalf("%+v", c)
	}
}

func TestDelegationEndsByCommitOpOrSessionEnd(t *testing.T) {
	d := newDrive(t, 1)
	create := func(name string) Ino {
		return d.mustApply(Create{Dir: Root, Name: name, Type: File, Delegate: true}).Inode.Ino
	}
	a, b, c, e := create("a"), create("b"), create("c"), create("e")
	if ch := d.lastChange(); !slices.Equal(ch.Delegated, []Ino{e}) {
		t.Fatalf("%+v", ch)
	}

	attrs := SetAttr{Mask: SetMode | SetMtime | SetUID, Mode: 0o4711, UID: 3, Mtime: 77}
	n := d.mustApply(Commit{
		Ino:           a,
		Extents:       []extent.Extent{d.newExtent(0, 1, 1)},
		End:           9,
		Mtime:         5,
		Attrs:         attrs,
		EndDelegation: true,
	}).Inode
	if n.DelegatedTo != 0 || n.Mode != 0o4711 || n.UID != 3 || n.Mtime != 77 || n.Size != 9 {
		t.Fatalf("%+v", n)
	}
	if ch := d.lastChange(); !slices.Equal(ch.Ended, []Ino{a}) {
		t.Fatalf("%+v", ch)
	}

	d.mustApply(EndDelegation{Session: d.Session(), Inos: []Ino{a, b, 99}})
	if ch := d.lastChange(); !slices.Equal(ch.Ended, []Ino{b}) {
		t.Fatalf("%+v", ch)
	}

	d.mustApply(EndDelegation{Session: d.Session() + 1, Inos: []Ino{c}})
	v := d.view()
	if delegated, err := v.DelegatedTo(d.Session(), 0, 9); err != nil || !slices.Equal(delegated, []Ino{c, e}) {
		t.Fatal(delegated, err)
	}
	v.Close()

	newIncarnation := raft.Proposal{
		Session: 99,
		Seq:     1,
		Low:     1,
		Body:    state.Encode(state.OpenSession{Peer: d.peers[0], Incarnation: 9}),
	}
	d.applyEntry(newIncarnation) // a new incarnation: the old session ends, and its delegations with it
	if ch := d.lastChange(); !slices.Equal(ch.Ended, []Ino{c, e}) {
		t.Fatalf("%+v", ch)
	}
	if _, err := d.Apply(context.Background(), TrimTruncated{Ino: a}); !errors.Is(err, fault.Ended) {
		t.Fatal("an ended session still proposes:", err)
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

func TestReplaceExtentsMovesReplicasAndChecksRanges(t *testing.T) {
	d := newDrive(t, 3)
	f := d.createFile("f")
	e := d.newExtent(0, 4, 1)
	d.write(f, e)

	if u := d.belowTarget(); u.Extents != 1 || u.Blocks != 4 {
		t.Fatalf("%+v", u)
	}

	replicated := e
	replicated.Location.Peers = d.peers[:2]
	before := d.stat(f)
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{e}, New: []extent.Extent{replicated}})
	if c := d.lastChange(); len(c.Freed) != 0 || len(c.Added) != 1 || len(c.Data) != 0 || d.stat(f) != before {
		t.Fatalf("%+v", c)
	}
	if u := d.belowTarget(); u.Extents != 0 || u.Blocks != 0 {
		t.Fatalf("%+v", u)
	}

	moved := e
	moved.Location.Peers = d.peers[1:]
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{replicated}, New: []extent.Extent{moved}})
	if c := d.lastChange(); len(c.Freed) != 1 || !slices.Equal(c.Freed[0].Peers, d.peers[:1]) ||
		c.Freed[0].Span != e.Span {
		t.Fatalf("%+v", c)
	}

	d.requireRefused(fault.Conflict, ReplaceExtents{Ino: f, Old: []extent.Extent{replicated}, New: []extent.Extent{e}})
	parts := []extent.Extent{d.newExtent(0, 1, 2), d.newExtent(1, 3, 2)}
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{moved}, New: parts})
	whole := d.newExtent(0, 4, 2)
	d.mustApply(ReplaceExtents{Ino: f, Old: parts, New: []extent.Extent{whole}})

	d.requireRefused(fault.Invalid, ReplaceExtents{
		Ino: f,
		Old: []extent.Extent{whole},
		New: []extent.Extent{d.newExtent(0, 3, 1)},
	})
	d.requireRefused(fault.Invalid, ReplaceExtents{Ino: f, Old: []extent.Extent{whole}})
	half, _ := whole.Clip(0, 1024)
	d.requireRefused(fault.Invalid, ReplaceExtents{
		Ino: f,
		Old: []extent.Extent{whole},
		New: []extent.Extent{half, d.newExtent(2, 2, 1)},
	})

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1300})
	cut := d.extents(f)[0]
	tailless := d.newExtent(0, 3, 1)
	d.requireRefused(fault.Invalid, ReplaceExtents{Ino: f, Old: []extent.Extent{cut}, New: []extent.Extent{tailless}})
	tailless.Tail = cut.Tail
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{cut}, New: []extent.Extent{tailless}})
}

// The number of extents below their target follows the current members.
func TestReplicaTargetsFollowMembership(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.write(f, d.newExtent(0, 8, 1))
	if u := d.belowTarget(); u.Extents != 0 {
		t.Fatalf("one peer, one copy: %+v", u)
	}

	key := make([]byte, 32)
	key[5] = 1
	second := cluster.Member{ID: cluster.IDOf(key), Key: key}
	d.applyFact(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{9}, Uses: 1}})
	d.applyFact(state.AdmitMember{Token: state.JoinTokenID{9}, Member: second})
	if c := d.lastChange(); !c.Members {
		t.Fatalf("%+v", c)
	}
	if u := d.belowTarget(); u.Extents != 1 || u.Blocks != 8 {
		t.Fatalf("two peers, one copy: %+v", u)
	}

	v := d.view()
	repairs, _, done, err := v.Repairs(ExtentScanCursor{}, 100)
	if err != nil || !done || len(repairs) != 1 || repairs[0].Want != 2 || repairs[0].Have != 1 || repairs[0].Ino != f {
		t.Fatalf("%+v %v", repairs, err)
	}
	held, err := v.BlocksByPeer()
	v.Close()
	if err != nil || held[d.peers[0]] != 8 || len(held) != 1 {
		t.Fatal(held, err)
	}

	e := d.extents(f)[0]
	replicated := e
	replicated.Location.Peers = []cluster.PeerID{e.Location.Peers[0], second.ID}
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{e}, New: []extent.Extent{replicated}})
	if u := d.belowTarget(); u.Extents != 0 {
		t.Fatalf("%+v", u)
	}

	d.mustApply(Commit{Ino: f, Extents: []extent.Extent{d.newExtent(0, 8, 1)}, End: 1, Synced: true})
	d.applyFact(state.SetMember{ID: second.ID, Mask: state.SetState, State: cluster.Lost})
	if u := d.belowTarget(); u.Extents != 0 {
		t.Fatalf("a lost peer still counts: %+v", u)
	}
	for k := range d.dumpKeys() {
		if k[1] == 'f' && k[2:22] == string(second.ID[:]) {
			t.Fatal("a lost peer still has a list of what to free")
		}
	}
}

// A view keeps showing the state of its index.
func TestViewKeepsStateOfItsIndex(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	e := d.newExtent(0, 4, 1)
	d.write(f, e)
	v := d.view()
	defer v.Close()

	d.write(f, d.newExtent(0, 4, 1))
	d.mustApply(Rename{OldDir: Root, OldName: "f", NewDir: Root, NewName: "g"})
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 0})

	n, err := v.Lookup(Root, "f")
	if err != nil || n.Size != 2048 {
		t.Fatalf("%+v %v", n, err)
	}
	if m, err := v.Extents(f, 0, 10); err != nil || len(m) != 1 || !m[0].Same(e) {
		t.Fatalf("%+v %v", m, err)
	}

	old, err := d.At(v.Index())
	if err != nil || old.Index() != v.Index() {
		t.Fatal(err)
	}
	defer old.Close()
	if _, err := old.Lookup(Root, "g"); !errors.Is(err, fault.NotExist) {
		t.Fatal(err)
	}
}

func TestChownClearsSetuidOfFilesOnly(t *testing.T) {
	d := newDrive(t, 1)
	f := d.mustApply(Create{Dir: Root, Name: "f", Type: File, Mode: 0o6755}).Inode.Ino
	if n := d.mustApply(SetAttr{Ino: f, Mask: SetUID, UID: 5, Time: 9}).Inode; n.Mode != 0o755 ||
		n.UID != 5 || n.Ctime != 9 {
		t.Fatalf("%+v", n)
	}
	dir := d.mustApply(Create{Dir: Root, Name: "d", Type: Dir, Mode: 0o6755}).Inode.Ino
	if n := d.mustApply(SetAttr{Ino: dir, Mask: SetGID, GID: 5}).Inode; n.Mode != 0o6755 {
		t.Fatalf("%+v", n)
	}
	d.requireRefused(fault.IsDir, SetAttr{Ino: dir, Mask: SetSize, Size: 5})
	d.requireRefused(fault.TooBig, SetAttr{Ino: f, Mask: SetSize, Size: SizeMax + 1})
	d.requireRefused(fault.Invalid, SetAttr{Ino: f, Mask: SetSize, Size: -1})
}
