package meta

import (
	"context"
	"errors"
	"slices"
	"testing"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
)

func TestDelegationEndsByCommitOpOrSessionEnd(t *testing.T) {
	d := newDrive(t, 1)
	create := func(name string) Ino {
		return d.mustApply(Create{Dir: Root, Name: name, Type: File, Delegate: true}).Inode.Ino
	}
	a := create("a")
	b := create("b")
	c := create("c")
	e := create("e")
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

// A removal ends only the delegation of its own session, and only if the trash alone keeps the inode.
func TestRemovalEndsItsDelegation(t *testing.T) {
	d := newTrashDrive(t)
	joined, err := d.Join(77, 1)
	if err != nil {
		t.Fatal(err)
	}
	other := &driveFixture{Local: joined, t: t, kv: d.kv}

	create := func(name string, typ InodeType) Ino {
		return d.mustApply(Create{Dir: Root, Name: name, Type: typ, Delegate: true}).Inode.Ino
	}

	requireDelegationAfter := func(proposer *driveFixture, op Op, ino Ino, wantEnded bool) {
		t.Helper()
		proposer.mustApply(op)
		v := NewView(d.machine.At(0))
		defer v.Close()
		held, err := v.DelegatedTo(d.Session(), 0, 100)
		if err != nil || slices.Contains(held, ino) == wantEnded || (d.stat(ino).DelegatedTo == 0) != wantEnded ||
			slices.Contains(d.lastChange().Ended, ino) != wantEnded {
			t.Errorf("after %+v, inode %d: the session has %v, %v", op, ino, held, err)
		}
	}

	requireDelegationAfter(d, Rmdir{Dir: Root, Name: "dir", EndDelegation: true}, create("dir", Dir), true)
	requireDelegationAfter(d, Rmdir{Dir: Root, Name: "old"}, create("old", Dir), false)
	requireDelegationAfter(d, Unlink{Dir: Root, Name: "old"}, create("old", File), false)
	requireDelegationAfter(other, Unlink{Dir: Root, Name: "foreign", EndDelegation: true},
		create("foreign", File), false)

	linked := create("a", File)
	d.mustApply(Link{Ino: linked, Dir: Root, Name: "b"})
	requireDelegationAfter(d, Unlink{Dir: Root, Name: "a", EndDelegation: true}, linked, false)
	requireDelegationAfter(d, Unlink{Dir: Root, Name: "b", EndDelegation: true}, linked, true)

	d.mustApply(SetTrashRetention{Dir: Root})
	requireDelegationAfter(d, Unlink{Dir: Root, Name: "orphan", EndDelegation: true}, create("orphan", File), false)
}
