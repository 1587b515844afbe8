package trash

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

func (r *driveFixture) exchange(first, second string) {
	dir := r.stat("/d").Ino
	r.mustApply(meta.Rename{
		OldDir:  dir,
		OldName: first,
		NewDir:  dir,
		NewName: second,
		Flags:   meta.RenameExchange,
		Time:    r.metaTime(),
	})
}

// replacements put a new file of so many MiB in the place of /d/doc.
var replacements = map[string]func(r *driveFixture, size int){
	"rename": func(r *driveFixture, size int) {
		r.createWithSize("/d/new", size)
		r.move("/d/new", "/d/doc")
	},
	"bytes after the rename": func(r *driveFixture, size int) {
		r.create(0, 0o644, "/d/new")
		r.move("/d/new", "/d/doc")
		r.write("/d/doc", size)
	},
	"backup": func(r *driveFixture, size int) {
		r.move("/d/doc", "/d/doc~")
		r.create(1, 0o644, "/d/doc")
		r.write("/d/doc", size)
		r.remove("/d/doc~")
	},
	"backups that stay for a while": func(r *driveFixture, size int) {
		for range 2 {
			r.createWithSize("/d/new", size)
			r.move("/d/doc", "/d/doc.bak")
			r.move("/d/new", "/d/doc")
			r.now = r.now.Add(2 * time.Minute)
		}
		r.remove("/d/doc.bak")
	},
	"exchange": func(r *driveFixture, size int) {
		r.createWithSize("/d/new", size)
		r.exchange("new", "doc")
		r.remove("/d/new")
	},
	"exchange with the old name first": func(r *driveFixture, size int) {
		r.createWithSize("/d/new", size)
		r.exchange("doc", "new")
		r.remove("/d/new")
	},
}

// requireHold checks that only the file at p has a hold, and that text is its first one.
func (r *driveFixture) requireHold(p string, text meta.TrashKey) {
	r.t.Helper()
	saves, err := r.view().FailedSaves()
	if err != nil || len(saves) != 1 || saves[0].File.Ino != r.stat(p).Ino || saves[0].Texts[0].Key.Compare(text) != 0 {
		r.t.Fatalf("%s should hold %v, but the failed saves are %+v (%v)", p, text, saves, err)
	}
}

func (r *driveFixture) requireNoHold() {
	r.t.Helper()
	if saves, err := r.view().FailedSaves(); err != nil || len(saves) > 0 {
		r.t.Fatalf("the failed saves are %+v (%v)", saves, err)
	}
}

func TestShorterReplacementInheritsHold(t *testing.T) {
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			r := newTrashWithHeldText(t)
			original := r.firstHeld().Key

			replace(r.driveFixture, 1)
			replace(r.driveFixture, 7)
			r.saveOfSize("/d/doc", 100)
			replace(r.driveFixture, 1)
			r.emptyAs(0, "/d")
			r.causeShortage(4)

			r.checkPurgeLeaves("/d/doc")
			r.requireHold("/d/doc", original)

			r.move("/d/doc", "/d/renamed")
			r.emptyAs(0, "/d/renamed")

			r.requireNoHold()
			r.must(r.view().EachFallback(func(f *meta.VersionBeforeUnfinishedSave) { t.Errorf("%+v is left", f) }))
		})
	}
}

func TestLongEnoughReplacementEndsHoldForGood(t *testing.T) {
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			for _, shorten := range []func(*driveFixture){
				func(r *driveFixture) { replace(r, 1) },
				func(r *driveFixture) { r.saveOfSize("/d/doc", 100) },
			} {
				r := newTrashWithHeldText(t)

				replace(r.driveFixture, 8)
				r.requireNoHold()

				shorten(r.driveFixture)
				r.requireNoHold()
			}
		})
	}
}

func TestShorterReplacementEndsHoldAtOlderFormatLevel(t *testing.T) {
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			r := newDriveFixtureAtLevel(t, level.WayBack)
			r.create(0, 0o755, "/d/")
			r.createWithSize("/d/doc", 8)
			r.failSave("/d/doc", 0)

			replace(r, 1)

			r.requireNoHold()
		})
	}
}

func TestHoldSurvivesEditorMovingBackupBack(t *testing.T) {
	r := newTrashWithHeldText(t)
	original := r.firstHeld().Key

	r.move("/d/doc", "/d/doc~")
	r.create(1, 0o644, "/d/doc")
	r.remove("/d/doc")
	r.move("/d/doc~", "/d/doc")

	r.requireHold("/d/doc", original)
}

func TestHardLinkedFileKeepsItsHold(t *testing.T) {
	r := newTrashWithHeldText(t)
	original := r.firstHeld().Key
	r.mustApply(meta.Link{Ino: r.stat("/d/doc").Ino, Dir: meta.Root, Name: "link", Time: r.metaTime()})

	replacements["rename"](r.driveFixture, 9)

	r.requireHold("/link", original)
}

func TestRenameOfFailedSaveDoesNotEndHold(t *testing.T) {
	r := newTrashWithHeldText(t)
	original := r.firstHeld().Key
	r.createWithSize("/d/new", 1)
	r.failSave("/d/new", 9*mib)

	r.move("/d/new", "/d/doc")

	r.requireHold("/d/doc", original)
	if saves, _ := r.view().FailedSaves(); len(saves[0].Texts) != 2 {
		t.Errorf("the heir has lost its own text: %+v", saves)
	}
}

func TestInheritedHoldSurvivesProlongedRetention(t *testing.T) {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/d/")
	r.createWithSize("/d/doc", 8)
	r.failSave("/d/doc", 0)
	original := r.firstHeld().Key

	replacements["rename"](r.driveFixture, 1)
	r.checkTrashAfter(time.Hour, "/d/doc /d/doc") // the text and the fragment

	r.requireHold("/d/doc", original)
	if keep := r.firstHeld().Key.Keep; original.Keep != meta.BriefRetention || keep != DefaultRetention {
		t.Errorf("the time to keep has gone from %d to %d seconds", original.Keep, keep)
	}
}

func TestOwnerOfReplacementGetsNoRightsToHeldText(t *testing.T) {
	r := newPurgerFixture(t)
	r.create(0, 0o777, "/d/")
	r.createWithSize("/d/doc", 8)
	r.setMode("/d/doc", 0o600)
	r.failSave("/d/doc", 0)
	original := r.firstHeld().Key

	r.saveByRename("/d/doc")
	r.emptyAs(1, "/d/doc")

	r.requireHold("/d/doc", original)
	if path, ok := HeldTextPath(t.Context(), r.view(), user(1), r.firstHeld()); ok {
		t.Errorf("the new owner may read %s", path)
	}
}
