package meta

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/fault"
)

// A mount acquires a directory and its entries. Until the delegation ends, no other mount can change them.
func TestAcquiredInodesAreChangedByOneSession(t *testing.T) {
	owner := newDrive(t, 2)
	dir := owner.mustApply(Create{Dir: Root, Name: "d", Type: Dir, Mode: 0o755}).Inode.Ino
	file := owner.mustApply(Create{Dir: dir, Name: "f", Type: File, Mode: 0o644}).Inode.Ino
	owner.mustApply(Link{Ino: file, Dir: Root, Name: "other"})
	commitCloseDir := owner.mustApply(Create{Dir: Root, Name: "strict", Type: Dir}).Inode.Ino
	owner.mustApply(SetAttr{Ino: commitCloseDir, Mask: SetLayout, Layout: placement.Layout{CommitClose: true}})

	otherSession, err := owner.Join(77, 1)
	if err != nil {
		t.Fatal(err)
	}
	rival := &driveFixture{Local: otherSession, t: t, kv: owner.kv}

	owner.mustApply(AcquireDelegations{Inos: []Ino{Root, dir, file, commitCloseDir, 999}})
	if got := owner.lastChange().Acquired; len(got) != 2 || got[0] != (AcquiredInode{dir, true}) ||
		got[1] != (AcquiredInode{file, false}) {
		t.Errorf("acquired: %v", got)
	}

	for _, op := range []Op{
		Create{Dir: dir, Name: "g", Type: File}, Unlink{Dir: dir, Name: "f"}, Link{Ino: file, Dir: Root, Name: "g"},
		Unlink{Dir: Root, Name: "other"}, SetAttr{Ino: file, Mask: SetMode}, Commit{Ino: file, End: 7},
		Rename{OldDir: Root, OldName: "d", NewDir: Root, NewName: "e"},
		Rename{OldDir: Root, OldName: "other", NewDir: Root, NewName: "e"},
	} {
		rival.requireRefused(fault.Delegated, op)
	}

	rival.mustApply(AcquireDelegations{Inos: []Ino{dir, file}})
	owner.mustApply(Create{Dir: dir, Name: "g", Type: File})
	owner.mustApply(Unlink{Dir: dir, Name: "f"})
	owner.mustApply(EndDelegation{Session: owner.Session(), Inos: []Ino{dir, file}})
	rival.mustApply(Unlink{Dir: dir, Name: "g"})
	rival.mustApply(Unlink{Dir: Root, Name: "other"})

	rival.mustApply(AcquireDelegations{Inos: []Ino{dir, file}}) // the file has no name any more
	if got := owner.lastChange().Acquired; len(got) != 1 || got[0].Ino != dir {
		t.Errorf("acquired: %v", got)
	}
}
