package meta

import (
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

// newMarkingDrive returns a drive of the level whose log entries set Inode.MovedAt.
func newMarkingDrive(t *testing.T) *driveFixture {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.SafeDefaults})
	d.mustApply(SetTrashRetention{Dir: Root, Keep: 3600})
	return d
}

func TestDirectoryRecordsItsLastMove(t *testing.T) {
	d := newMarkingDrive(t)
	a, b := d.createDir(Root, "a"), d.createDir(Root, "b")
	below, file := d.createDir(a, "below"), d.createFile("f")

	for _, step := range []struct {
		name         string
		op           Op
		wantA, wantB Time
	}{
		{"a rename", Rename{OldDir: Root, OldName: "a", NewDir: Root, NewName: "x", Time: 10}, 10, 0},
		{"the same name", Rename{OldDir: Root, OldName: "x", NewDir: Root, NewName: "x", Time: 20}, 10, 0},
		{"a chmod", SetAttr{Ino: a, Mask: SetMode, Mode: 0o700, Time: 30}, 10, 0},
		{"a file moves in", Rename{OldDir: Root, OldName: "f", NewDir: a, NewName: "f", Time: 40}, 10, 0},
		{
			"an exchange",
			Rename{OldDir: Root, OldName: "x", NewDir: Root, NewName: "b", Flags: RenameExchange, Time: 50}, 50, 50,
		},
		{"another parent", Rename{OldDir: Root, OldName: "b", NewDir: b, NewName: "b", Time: 60}, 60, 50},
		{"a slow clock", Rename{OldDir: b, OldName: "b", NewDir: Root, NewName: "a", Time: 5}, 60, 50},
	} {
		d.mustApply(step.op)

		if gotA, gotB := d.stat(a).MovedAt, d.stat(b).MovedAt; gotA != step.wantA || gotB != step.wantB {
			t.Errorf("after %s: moved at %d and %d, want %d and %d", step.name, gotA, gotB, step.wantA, step.wantB)
		}
	}

	for _, ino := range []Ino{below, file} {
		if got := d.stat(ino).MovedAt; got != 0 {
			t.Errorf("inode %d has moved at %d, want no record", ino, got)
		}
	}
}

func TestRestoreFromTrashIsAMoveOnlyUnderAnotherName(t *testing.T) {
	for name, want := range map[string]Time{"a": 0, "other": 20} {
		d := newMarkingDrive(t)
		dir := d.createDir(Root, "a")
		d.mustApply(Rmdir{Dir: Root, Name: "a", Time: 10})

		target := RestoreTarget{d.trashEntries()[0].Key, NameInDir{Root, name}}
		d.mustApply(RestoreFromTrash{Names: []RestoreTarget{target}, Time: 20})

		if got := d.stat(dir).MovedAt; got != want {
			t.Errorf("as %q it has moved at %d, want %d", name, got, want)
		}
	}
}

func TestOtherFormatLevelsDoNotMarkMovedDirectories(t *testing.T) {
	for _, formatLevel := range []uint32{level.SafeDefaults - 1, level.Cooperation} {
		d, dirs := newDriveWithCopyDirs(t, formatLevel)

		d.mustApply(Rename{OldDir: Root, OldName: "1", NewDir: Root, NewName: "x", Time: 10})

		if d.stat(dirs[1]).MovedAt != 0 {
			t.Errorf("level %d has marked the directory", formatLevel)
		}
	}
}
