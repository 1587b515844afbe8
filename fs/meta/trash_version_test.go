package meta

import (
	"testing"
	"time"

	"dfs/fs/extent"
)

func TestTruncationSucceedsWhenVersionIsTooLarge(t *testing.T) {
	for records, versions := range map[int]int{CloneMax: 1, CloneMax + 1: 0} {
		d := newTrashDrive(t)
		ino := d.createFile("f")
		var list []extent.Extent
		for i := range int64(records) {
			list = append(list, d.newExtent(i, 1, 3))
		}

		d.write(ino, list...)
		d.mustApply(TakeSnapshot{Dir: Root, Name: "s"})
		d.mustApply(SetAttr{Ino: ino, Mask: SetSize | KeepOld})
		if got := len(d.trashEntries()); got != versions || d.stat(ino).Size != 0 {
			t.Errorf("%d records leave %d versions", records, got)
		}
	}
}

func TestTrashedVersionDoesNotInvolveOtherMounts(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.mustApply(Create{Dir: Root, Name: "f", Type: File, Mode: 0o4755, Delegate: true}).Inode.Ino
	d.write(ino, d.newExtent(0, 4, 2))

	d.mustApply(SetAttr{Ino: ino, Mask: SetSize | KeepOld})
	if c := d.lastChange(); !c.Local || len(c.Attrs) != 1 || len(c.Events) != 1 || len(c.Freed) > 0 {
		t.Errorf("the change is %+v", c)
	}
	e := d.trashEntries()[0]
	if old := d.stat(e.Ino); old.Mode != 0o755 || old.DelegatedTo != 0 || old.DataGen >= e.Key.Index {
		t.Errorf("the version is %+v", old)
	}

	d.mustApply(DropTrash{Keys: []TrashKey{e.Key}})
	v := d.view()
	defer v.Close()
	if since := must(v.NamelessSince(e.Ino)); since != 1 {
		t.Errorf("its room waits for mounts that left before index %d", since)
	}
	if _, there := d.dumpKeys()[string(versionIndexKey(e.Key))]; there {
		t.Error("the index still has it")
	}
}

func TestSaveByUnlinkAndCreateGetsFullRetention(t *testing.T) {
	d := newTrashDrive(t)
	for _, tc := range []struct {
		name              string
		created, removed  Time // in seconds
		wantFullRetention bool
	}{
		{"letter", 1, 1000, true},
		{"letter", 1000, 1001, true},
		{"other", 1002, 1003, false},
		{"letter", 1030, 1031, true},
		{"letter", 1070, 1071, false}, // a busy file does not pass the mark on for ever
	} {
		ino := d.mustApply(Create{Dir: Root, Name: tc.name, Type: File, Time: tc.created * Time(time.Second)}).Inode.Ino
		d.mustApply(Unlink{Dir: Root, Name: tc.name, Time: tc.removed * Time(time.Second)})
		all := d.trashEntries()
		if e := all[len(all)-1]; e.Ino != ino || (e.Key.Keep > BriefRetention) != tc.wantFullRetention {
			t.Errorf("%+v leaves %+v", tc, e)
		}
	}
}

func TestVersionRecordsWhenItsContentsBegan(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.createFile("f")
	for _, at := range []Time{100, 200} {
		d.write(ino, d.newExtent(0, 4, 2))
		d.mustApply(SetAttr{Ino: ino, Mask: SetSize | KeepOld, Time: at})
	}
	if old := d.stat(d.trashEntries()[1].Ino); old.ContentsBegan() != 100 {
		t.Errorf("they began at %d", old.ContentsBegan())
	}
}

func TestSaveOverEmptyFileIsDatedButKeepsNoVersion(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.createFile("f")
	d.mustApply(SetAttr{Ino: ino, Mask: SetSize | KeepOld, Time: 100})
	if file := d.stat(ino); file.ContentsBegan() != 100 || len(d.trashEntries()) > 0 {
		t.Errorf("the contents began at %d, and the trash has %v", file.ContentsBegan(), d.trashEntries())
	}
}

func TestLateSaveReportDoesNotEndNextSave(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.createFile("f")
	d.write(ino, d.newExtent(0, 4, 2))
	report := ReportFileSaveOutcomes{
		Saves: []FileSaveOutcome{{File: ino, State: SaveClosed}},
		Seen:  d.lastChange().Index,
	}

	d.mustApply(SetAttr{Ino: ino, Mask: SetSize | KeepOld | Saving})
	d.mustApply(report)
	evict := DropTrash{Keys: []TrashKey{d.trashEntries()[0].Key}, Cause: GaveWay}
	d.mustApply(evict)
	if len(d.trashEntries()) == 0 {
		t.Fatal("the only whole text has given way during the save")
	}

	report.Seen = d.lastChange().Index
	d.mustApply(report)
	d.mustApply(evict)
	if remaining := d.trashEntries(); len(remaining) > 0 {
		t.Errorf("after the save, a shortage leaves %v", remaining)
	}
}

func TestEditorBackupKeepsItsReplacedMark(t *testing.T) {
	d := newTrashDrive(t)
	d.createFile("f")
	ino := d.createFile("new")
	d.mustApply(Rename{OldDir: Root, OldName: "new", NewDir: Root, NewName: "f"})
	d.mustApply(Rename{OldDir: Root, OldName: "f", NewDir: Root, NewName: "f~"})
	if backup := d.stat(ino); !backup.EverReplaced() {
		t.Errorf("the backup is %+v", backup)
	}
}
