package meta

import (
	"testing"

	"dfs/net/fault"
)

const family = 4000

func (d *drive) sharing(dir Ino, stage FolderSharingProgress) {
	d.t.Helper()
	d.do(SetFolderSharingStage{Folder: GroupSharedFolder{dir, family, stage}})
}

func (d *drive) hasRights(ino, folder Ino, gid, mode uint32) {
	d.t.Helper()
	if n := d.stat(ino); n.Shared != folder || n.GID != gid || n.Mode != mode {
		d.t.Errorf("folder %d, group %d, mode %o; want %d, %d, %o", n.Shared, n.GID, n.Mode, folder, gid, mode)
	}
}

func TestAnUnfinishedSharedFolderHasItsBorder(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.dir(Root, "top")
	sub := d.dir(top, "sub")
	f := d.filled(sub, "f", 0)
	d.filled(Root, "outside", 0)

	for _, stage := range []FolderSharingProgress{SharingBegins, SharingEnds} {
		d.sharing(top, stage)
		d.refuse(fault.Cross, Rename{OldDir: Root, OldName: "outside", NewDir: sub, NewName: "in"})
		d.refuse(fault.Cross, Rename{OldDir: Root, OldName: "outside", NewDir: sub, NewName: "f",
			Flags: RenameExchange})
		d.refuse(fault.Cross, Rename{OldDir: top, OldName: "sub", NewDir: Root, NewName: "out"})
		d.refuse(fault.Invalid, SetFolderSharingStage{Folder: GroupSharedFolder{sub, family, SharingBegins}})
		d.move(sub, top, "f")
		d.move(top, sub, "f")
		d.do(ApplyFolderSharingToFiles{Entries: []NameChange{{top, "gone", f}, {top, "sub", sub}, {sub, "f", f}}})
		d.hasRights(f, d.stat(top).Shared, family, 0o664)
	}

	d.refuse(fault.Conflict, SetFolderSharingStage{Folder: GroupSharedFolder{top, family, FullyShared}})
	d.sharing(top, NotShared)
	d.move(top, Root, "sub")
}

func TestChangesFromBeforeAFolderWasShared(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.dir(Root, "top")
	draft := func(dir Ino) Ino { return d.do(Create{Dir: dir, Name: Nameless, Type: File, Mode: 0o600}).Inode.Ino }
	inside, outside := draft(top), draft(Root)
	held := d.do(Create{Dir: top, Name: "held", Type: File, Delegate: true}).Inode.Ino
	d.sharing(top, SharingBegins)
	d.refuse(fault.Delegated, ApplyFolderSharingToFiles{Entries: []NameChange{{top, "held", held}}})
	d.refuse(fault.Cross, Link{Ino: outside, Dir: top, Name: "draft"})
	d.do(Link{Ino: inside, Dir: top, Name: "draft"})
	d.hasRights(inside, top, family, 0o660)

	moved := d.filled(Root, "moved", 0)
	for _, op := range []Op{
		Rename{OldDir: Root, OldName: "moved", NewDir: top, NewName: "moved"},
		Rename{OldDir: top, OldName: "draft", NewDir: Root, NewName: "draft"},
	} {
		if err := d.late(op); err != nil {
			t.Fatal(err)
		}
	}
	d.hasRights(moved, 0, 0, 0o644)
	d.hasRights(inside, 0, family, 0o660)
}

func TestSharingSkipsAFileWithANameOutside(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.dir(Root, "top")
	linked, single := d.filled(top, "linked", 0), d.filled(top, "single", 0)
	d.do(Link{Ino: linked, Dir: Root, Name: "outside"})
	d.sharing(top, SharingBegins)
	d.do(ApplyFolderSharingToFiles{Entries: []NameChange{{top, "linked", linked}, {top, "single", single}}})
	d.hasRights(linked, 0, 0, 0o644)
	d.hasRights(single, top, family, 0o664)
}
