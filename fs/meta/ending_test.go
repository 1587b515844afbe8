package meta

import (
	"slices"
	"testing"
)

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
