package meta

import (
	"slices"
	"testing"

	"dfs/fs/extent"
)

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
