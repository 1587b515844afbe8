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

	expect := func(by *driveFixture, op Op, ino Ino, ends bool) {
		t.Helper()
		by.mustApply(op)
		v := NewView(d.machine.At(0))
		defer v.Close()
		held, err := v.DelegatedTo(d.Session(), 0, 100)
		if err != nil || slices.Contains(held, ino) == ends || (d.stat(ino).DelegatedTo == 0) != ends ||
			slices.Contains(d.lastChange().Ended, ino) != ends {
			t.Errorf("after %+v, inode %d: the session has %v, %v", op, ino, held, err)
		}
	}

	expect(d, Rmdir{Dir: Root, Name: "dir", EndDelegation: true}, create("dir", Dir), true)
	expect(d, Rmdir{Dir: Root, Name: "old"}, create("old", Dir), false)
	expect(d, Unlink{Dir: Root, Name: "old"}, create("old", File), false)
	expect(other, Unlink{Dir: Root, Name: "foreign", EndDelegation: true}, create("foreign", File), false)

	linked := create("a", File)
	d.mustApply(Link{Ino: linked, Dir: Root, Name: "b"})
	expect(d, Unlink{Dir: Root, Name: "a", EndDelegation: true}, linked, false)
	expect(d, Unlink{Dir: Root, Name: "b", EndDelegation: true}, linked, true)

	d.mustApply(SetTrashRetention{Dir: Root})
	expect(d, Unlink{Dir: Root, Name: "orphan", EndDelegation: true}, create("orphan", File), false)
}
