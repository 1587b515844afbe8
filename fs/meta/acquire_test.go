package meta

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/fault"
)

// A mount acquires a directory and its entries. Until the delegation ends, no other mount can change them.
func TestAcquiredInodesAreChangedByOneSession(t *testing.T) {
	a := newDrive(t, 2)
	d := a.mustApply(Create{Dir: Root, Name: "d", Type: Dir, Mode: 0o755}).Inode.Ino
	f := a.mustApply(Create{Dir: d, Name: "f", Type: File, Mode: 0o644}).Inode.Ino
	a.mustApply(Link{Ino: f, Dir: Root, Name: "other"})
	strict := a.mustApply(Create{Dir: Root, Name: "strict", Type: Dir}).Inode.Ino
	a.mustApply(SetAttr{Ino: strict, Mask: SetLayout, Layout: placement.Layout{CommitClose: true}})

	other, err := a.Join(77, 1)
	if err != nil {
		t.Fatal(err)
	}
	b := &driveFixture{Local: other, t: t, kv: a.kv}

	a.mustApply(AcquireDelegations{Inos: []Ino{Root, d, f, strict, 999}})
	if got := a.lastChange().Acquired; len(got) != 2 || got[0] != (AcquiredInode{d, true}) ||
		got[1] != (AcquiredInode{f, false}) {
		t.Errorf("acquired: %v", got)
	}

	for _, op := range []Op{
		Create{Dir: d, Name: "g", Type: File}, Unlink{Dir: d, Name: "f"}, Link{Ino: f, Dir: Root, Name: "g"},
		Unlink{Dir: Root, Name: "other"}, SetAttr{Ino: f, Mask: SetMode}, Commit{Ino: f, End: 7},
		Rename{OldDir: Root, OldName: "d", NewDir: Root, NewName: "e"},
		Rename{OldDir: Root, OldName: "other", NewDir: Root, NewName: "e"},
	} {
		b.requireRefused(fault.Delegated, op)
	}

	b.mustApply(AcquireDelegations{Inos: []Ino{d, f}})
	a.mustApply(Create{Dir: d, Name: "g", Type: File})
	a.mustApply(Unlink{Dir: d, Name: "f"})
	a.mustApply(EndDelegation{Session: a.Session(), Inos: []Ino{d, f}})
	b.mustApply(Unlink{Dir: d, Name: "g"})
	b.mustApply(Unlink{Dir: Root, Name: "other"})

	b.mustApply(AcquireDelegations{Inos: []Ino{d, f}}) // f has no name any more
	if got := a.lastChange().Acquired; len(got) != 1 || got[0].Ino != d {
		t.Errorf("acquired: %v", got)
	}
}
