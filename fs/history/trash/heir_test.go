package trash

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

func (f *driveFixture) exchange(first, second string) {
	dir := f.stat("/d").Ino
	f.mustApply(meta.Rename{
		OldDir:  dir,
		OldName: first,
		NewDir:  dir,
		NewName: second,
		Flags:   meta.RenameExchange,
		Time:    f.metaTime(),
	})
}

// replacements put a new file of so many MiB in the place of /d/doc.
var replacements = map[string]func(drive *driveFixture, size int){
	"rename": func(drive *driveFixture, size int) {
		drive.createWithSize("/d/new", size)
		drive.move("/d/new", "/d/doc")
	},
	"bytes after the rename": func(drive *driveFixture, size int) {
		drive.create(0, 0o644, "/d/new")
		drive.move("/d/new", "/d/doc")
		drive.write("/d/doc", size)
	},
	"backup": func(drive *driveFixture, size int) {
		drive.move("/d/doc", "/d/doc~")
		drive.create(1, 0o644, "/d/doc")
		drive.write("/d/doc", size)
		drive.remove("/d/doc~")
	},
	"backups that stay for a while": func(drive *driveFixture, size int) {
		for range 2 {
			drive.createWithSize("/d/new", size)
			drive.move("/d/doc", "/d/doc.bak")
			drive.move("/d/new", "/d/doc")
			drive.now = drive.now.Add(2 * time.Minute)
		}
		drive.remove("/d/doc.bak")
	},
	"exchange": func(drive *driveFixture, size int) {
		drive.createWithSize("/d/new", size)
		drive.exchange("new", "doc")
		drive.remove("/d/new")
	},
	"exchange with the old name first": func(drive *driveFixture, size int) {
		drive.createWithSize("/d/new", size)
		drive.exchange("doc", "new")
		drive.remove("/d/new")
	},
}

// requireHold checks that only the file at p has a hold, and that text is its first one.
func (f *driveFixture) requireHold(p string, text meta.TrashKey) {
	f.t.Helper()
	saves, err := f.view().FailedSaves()
	if err != nil || len(saves) != 1 || saves[0].File.Ino != f.stat(p).Ino ||
		saves[0].Versions[0].Key.Compare(text) != 0 {
		f.t.Fatalf("%s should hold %v, but the failed saves are %+v (%v)", p, text, saves, err)
	}
}

func (f *driveFixture) requireNoHold() {
	f.t.Helper()
	if saves, err := f.view().FailedSaves(); err != nil || len(saves) > 0 {
		f.t.Fatalf("the failed saves are %+v (%v)", saves, err)
	}
}

func TestShorterReplacementInheritsHold(t *testing.T) {
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			drive := newTrashWithHeldText(t)
			original := drive.firstHeld().Key

			replace(drive.driveFixture, 1)
			replace(drive.driveFixture, 7)
			drive.saveOfSize("/d/doc", 100)
			replace(drive.driveFixture, 1)
			drive.emptyAs(0, "/d")
			drive.causeShortage(4)

			drive.checkPurgeLeaves("/d/doc")
			drive.requireHold("/d/doc", original)

			drive.move("/d/doc", "/d/renamed")
			drive.emptyAs(0, "/d/renamed")

			drive.requireNoHold()
			drive.must(drive.view().EachFallback(func(f *meta.Fallback) {
				t.Errorf("%+v is left", f)
			}))
		})
	}
}

func TestLongEnoughReplacementEndsHoldForGood(t *testing.T) {
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			for _, shorten := range []func(*driveFixture){
				func(drive *driveFixture) { replace(drive, 1) },
				func(drive *driveFixture) { drive.saveOfSize("/d/doc", 100) },
			} {
				drive := newTrashWithHeldText(t)

				replace(drive.driveFixture, 8)
				drive.requireNoHold()

				shorten(drive.driveFixture)
				drive.requireNoHold()
			}
		})
	}
}

func TestShorterReplacementEndsHoldAtOlderFormatLevel(t *testing.T) {
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			drive := newDriveFixtureAtLevel(t, level.WayBack)
			drive.create(0, 0o755, "/d/")
			drive.createWithSize("/d/doc", 8)
			drive.failSave("/d/doc", 0)

			replace(drive, 1)

			drive.requireNoHold()
		})
	}
}

func TestHoldSurvivesEditorMovingBackupBack(t *testing.T) {
	drive := newTrashWithHeldText(t)
	original := drive.firstHeld().Key

	drive.move("/d/doc", "/d/doc~")
	drive.create(1, 0o644, "/d/doc")
	drive.remove("/d/doc")
	drive.move("/d/doc~", "/d/doc")

	drive.requireHold("/d/doc", original)
}

func TestHardLinkedFileKeepsItsHold(t *testing.T) {
	drive := newTrashWithHeldText(t)
	original := drive.firstHeld().Key
	drive.mustApply(meta.Link{Ino: drive.stat("/d/doc").Ino, Dir: meta.Root, Name: "link", Time: drive.metaTime()})

	replacements["rename"](drive.driveFixture, 9)

	drive.requireHold("/link", original)
}

func TestRenameOfFailedSaveDoesNotEndHold(t *testing.T) {
	drive := newTrashWithHeldText(t)
	original := drive.firstHeld().Key
	drive.createWithSize("/d/new", 1)
	drive.failSave("/d/new", 9*mib)

	drive.move("/d/new", "/d/doc")

	drive.requireHold("/d/doc", original)
	if saves, _ := drive.view().FailedSaves(); len(saves[0].Versions) != 2 {
		t.Errorf("the heir has lost its own text: %+v", saves)
	}
}

func TestInheritedHoldSurvivesProlongedRetention(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/d/")
	drive.createWithSize("/d/doc", 8)
	drive.failSave("/d/doc", 0)
	original := drive.firstHeld().Key

	replacements["rename"](drive.driveFixture, 1)
	drive.checkTrashAfter(time.Hour, "/d/doc /d/doc") // the held version and the fragment

	drive.requireHold("/d/doc", original)
	if keep := drive.firstHeld().Key.Keep; original.Keep != meta.BriefRetention || keep != DefaultRetention {
		t.Errorf("the time to keep has gone from %d to %d seconds", original.Keep, keep)
	}
}

func TestOwnerOfReplacementGetsNoRightsToHeldText(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.create(0, 0o777, "/d/")
	drive.createWithSize("/d/doc", 8)
	drive.setMode("/d/doc", 0o600)
	drive.failSave("/d/doc", 0)
	original := drive.firstHeld().Key

	drive.saveByRename("/d/doc")
	drive.emptyAs(1, "/d/doc")

	drive.requireHold("/d/doc", original)
	if path, ok := HeldTextPath(t.Context(), drive.view(), user(1), drive.firstHeld()); ok {
		t.Errorf("the new owner may read %s", path)
	}
}
