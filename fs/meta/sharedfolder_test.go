package meta

import (
	"testing"

	"dfs/net/fault"
)

const familyGID = 4000

func (d *driveFixture) setSharingStage(dir Ino, stage SharingStage) {
	d.t.Helper()
	d.mustApply(SetFolderSharingStage{Folder: SharedFolder{dir, familyGID, stage}})
}

func (d *driveFixture) checkSharedRights(ino, folder Ino, gid, mode uint32) {
	d.t.Helper()
	if n := d.stat(ino); n.Shared != folder || n.GID != gid || n.Mode != mode {
		d.t.Errorf("folder %d, group %d, mode %o; want %d, %d, %o", n.Shared, n.GID, n.Mode, folder, gid, mode)
	}
}

func TestPartlySharedFolderRefusesMovesAcrossItsBoundary(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	sub := d.createDir(top, "sub")
	f := d.createFilledFile(sub, "f", 0)
	d.createFilledFile(Root, "outside", 0)

	for _, stage := range []SharingStage{SharingBegins, SharingEnds} {
		d.setSharingStage(top, stage)
		d.requireRefused(fault.Cross, Rename{OldDir: Root, OldName: "outside", NewDir: sub, NewName: "in"})
		d.requireRefused(fault.Cross, Rename{
			OldDir:  Root,
			OldName: "outside",
			NewDir:  sub,
			NewName: "f",
			Flags:   RenameExchange,
		})
		d.requireRefused(fault.Cross, Rename{OldDir: top, OldName: "sub", NewDir: Root, NewName: "out"})
		d.requireRefused(fault.Invalid, SetFolderSharingStage{Folder: SharedFolder{sub, familyGID, SharingBegins}})
		d.move(sub, top, "f")
		d.move(top, sub, "f")
		d.mustApply(ApplyFolderSharingToFiles{
			Entries: []NameChange{{top, "gone", f}, {top, "sub", sub}, {sub, "f", f}},
		})
		d.checkSharedRights(f, d.stat(top).Shared, familyGID, 0o664)
	}

	d.requireRefused(fault.Conflict, SetFolderSharingStage{Folder: SharedFolder{top, familyGID, FullyShared}})
	d.setSharingStage(top, NotShared)
	d.move(top, Root, "sub")
}

func TestSharedFolderHandlesChangesBegunBeforeSharing(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	createNameless := func(dir Ino) Ino {
		return d.mustApply(Create{Dir: dir, Name: Nameless, Type: File, Mode: 0o600}).Inode.Ino
	}
	inside, outside := createNameless(top), createNameless(Root)
	delegated := d.mustApply(Create{Dir: top, Name: "held", Type: File, Delegate: true}).Inode.Ino
	d.setSharingStage(top, SharingBegins)
	d.requireRefused(fault.Delegated, ApplyFolderSharingToFiles{Entries: []NameChange{{top, "held", delegated}}})

	d.requireRefused(fault.Cross, Link{Ino: outside, Dir: top, Name: "draft"})
	d.mustApply(Link{Ino: inside, Dir: top, Name: "draft"})
	d.checkSharedRights(inside, top, familyGID, 0o660)

	moved := d.createFilledFile(Root, "moved", 0)
	for _, op := range []Op{
		Rename{OldDir: Root, OldName: "moved", NewDir: top, NewName: "moved"},
		Rename{OldDir: top, OldName: "draft", NewDir: Root, NewName: "draft"},
	} {
		if err := d.applyBatched(op); err != nil {
			t.Fatal(err)
		}
	}
	d.checkSharedRights(moved, 0, 0, 0o644)
	d.checkSharedRights(inside, 0, familyGID, 0o660)
}

func TestSharingSkipsAFileWithANameOutside(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	linked, single := d.createFilledFile(top, "linked", 0), d.createFilledFile(top, "single", 0)
	d.mustApply(Link{Ino: linked, Dir: Root, Name: "outside"})
	d.setSharingStage(top, SharingBegins)
	d.mustApply(ApplyFolderSharingToFiles{Entries: []NameChange{{top, "linked", linked}, {top, "single", single}}})
	d.checkSharedRights(linked, 0, 0, 0o644)
	d.checkSharedRights(single, top, familyGID, 0o664)
}
