package trash

import (
	"path"
	"slices"
	"testing"
	"time"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

func (f *driveFixture) move(from, to string) {
	f.mustApply(meta.Rename{
		OldDir:  f.stat(path.Dir(from)).Ino,
		OldName: path.Base(from),
		NewDir:  f.stat(path.Dir(to)).Ino,
		NewName: path.Base(to),
		UID:     1,
		Time:    f.metaTime(),
	})
}

func (f *driveFixture) truncate(p string) {
	f.mustApply(meta.SetAttr{Ino: f.stat(p).Ino, Mask: meta.SetSize | meta.KeepOld, Time: f.metaTime()})
}

func (f *driveFixture) setMode(p string, mode uint32) {
	f.mustApply(meta.SetAttr{Ino: f.stat(p).Ino, Mask: meta.SetMode, Mode: mode, Time: f.metaTime()})
}

// saveInPlace is the shell's > for user 1.
func (f *driveFixture) saveInPlace(p string) {
	if f.stat(p).Ino == 0 {
		f.create(1, 0o644, p)
	}
	f.truncate(p)
	st := f.stat(p)
	f.mustApply(meta.Commit{
		Ino:      st.Ino,
		TruncGen: st.TruncGen,
		End:      1,
		Extents:  []extent.Extent{extent.NewInline(1, "x")},
		Time:     f.metaTime(),
	})
}

func (f *driveFixture) saveByRename(p string) {
	f.saveInPlace(p + ".new")
	f.move(p+".new", p)
}

func (f *driveFixture) saveLikeVim(p string) {
	f.move(p, p+"~")
	f.saveInPlace(p)
	f.remove(p + "~")
}

func forEachSaveStyle(t *testing.T, test func(drive *driveFixture, save func(string))) {
	for name, save := range map[string]func(*driveFixture, string){
		"in place": (*driveFixture).saveInPlace,
		"rename":   (*driveFixture).saveByRename,
		"vim":      (*driveFixture).saveLikeVim,
	} {
		t.Run(name, func(t *testing.T) {
			drive := newDriveFixture(t)
			test(drive, func(p string) { save(drive, p) })
		})
	}
}

func (f *driveFixture) entriesAt(p string) (entries []PathEntry) {
	f.must(f.trashOf(root).Each(f.t.Context(), p, func(entry PathEntry) error {
		entries = append(entries, entry)
		return nil
	}))
	return entries
}

func (f *driveFixture) emptyAs(uid uint32, p string) {
	plan, err := f.trashOf(user(uid)).PlanEmpty(f.t.Context(), p)
	f.must(err)
	f.must(ProposeFunc(f.Apply).Drop(f.t.Context(), plan.Drop, meta.Emptied, f.metaTime()))
}

func TestOnlyShortLivedVersionsGetBriefRetention(t *testing.T) {
	forEachSaveStyle(t, func(drive *driveFixture, save func(string)) {
		drive.saveInPlace("/doc")
		drive.now = drive.now.Add(time.Hour)
		drive.setMode("/doc", 0o640)

		for range 4 {
			save("/doc")
			drive.now = drive.now.Add(time.Second)
		}
		drive.remove("/doc")

		var retentions []meta.TrashRetention
		for _, entry := range drive.entriesAt("/doc") {
			retentions = append(retentions, entry.Key.Keep)
		}
		if want := []meta.TrashRetention{DefaultRetention, DefaultRetention, 600, 600,
			DefaultRetention}; !slices.Equal(retentions, want) {
			drive.t.Errorf("kept for %v, want %v", retentions, want)
		}
	})
}

func TestEmptyingAFileFollowsItsRenames(t *testing.T) {
	forEachSaveStyle(t, func(drive *driveFixture, save func(string)) {
		for _, p := range []string{"/a", "/b"} {
			drive.saveInPlace(p)
			drive.saveInPlace(p)
			save(p)
			drive.move(p, p+"2")
		}
		drive.saveInPlace("/a") // another document
		drive.saveInPlace("/a")

		drive.emptyAs(2, "/a2")
		drive.checkTrashPaths(root, "/", "/a /a /a /b /b")
		drive.emptyAs(1, "/a2")
		drive.checkTrashPaths(root, "/", "/a /b /b")
		drive.remove("/b2")
		drive.emptyAs(1, "/b2")
		drive.checkTrashPaths(root, "/", "/a")
	})
}

func TestRestoredVersionHasItsOwnHistory(t *testing.T) {
	forEachSaveStyle(t, func(drive *driveFixture, save func(string)) {
		drive.saveInPlace("/doc")
		save("/doc")
		_, err := drive.restore(root, RestoreRequest{Path: "/doc", To: "/copy"})
		drive.must(err)
		save("/doc")
		save("/copy")
		drive.emptyAs(1, "/copy")
		drive.checkTrashPaths(root, "/", "/doc")
	})
}

func TestReadingAVersionNeedsThreeRights(t *testing.T) {
	for name, c := range map[string]struct {
		mode   uint32 // of the version
		change func(*driveFixture)
		want   fault.Kind
	}{
		"all rights":      {0o644, func(*driveFixture) {}, 0},
		"hidden entry":    {0o644, func(drive *driveFixture) { drive.setMode("/d", 0o733) }, fault.NotExist},
		"private version": {0o600, func(drive *driveFixture) { drive.setMode("/d/f", 0o644) }, fault.Permission},
		"private file":    {0o644, func(drive *driveFixture) { drive.setMode("/d/f", 0o600) }, fault.Permission},
		"moved away":      {0o644, func(drive *driveFixture) { drive.move("/d/f", "/private/f") }, fault.Permission},
		"saved, renamed and closed": {0o644, func(drive *driveFixture) {
			drive.saveLikeVim("/d/f")
			drive.move("/d/f", "/d/g")
			drive.setMode("/d/g", 0o600)
		}, fault.Permission},
		"closed and removed": {0o644, func(drive *driveFixture) {
			drive.setMode("/d/f", 0o600)
			drive.remove("/d/f")
		}, fault.Permission},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newDriveFixture(t)
			drive.create(1, 0o777, "/d/")
			drive.create(1, 0o700, "/private/")
			drive.create(1, c.mode, "/d/f")
			drive.saveInPlace("/d/f")
			drive.saveInPlace("/d/f")

			request := RestoreRequest{Path: "/d/f", ID: ID(drive.entriesAt("/d/f")[0].Key), To: "/d/old"}
			c.change(drive)
			if _, err := drive.restore(user(2), request); fault.KindOf(err) != c.want {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestMovingFileToPrivateDirProtectsItsVersions(t *testing.T) {
	forEachSaveStyle(t, func(drive *driveFixture, save func(string)) {
		drive.create(1, 0o777, "/d/")
		drive.create(1, 0o700, "/private/")
		drive.saveInPlace("/d/f")
		save("/d/f")
		drive.move("/d/f", "/private/f")

		if _, err := drive.restore(user(2), RestoreRequest{Path: "/d/f"}); fault.KindOf(err) != fault.Permission {
			drive.t.Errorf("got %v", err)
		}
		if _, err := drive.restore(user(2), RestoreRequest{Path: "/d", All: true}); len(drive.entriesAt("/d/f")) != 1 {
			drive.t.Errorf("the version has come back with its directory: %v", err)
		}
	})
}

func TestOwnersGetTheirReplacedFilesBack(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(1, 0o777, "/d/")
	drive.create(2, 0o644, "/d/f")
	drive.create(1, 0o600, "/d/private")
	replaced := drive.stat("/d/f").Ino
	drive.move("/d/private", "/d/f")

	_, err := drive.restore(user(2), RestoreRequest{Path: "/d/f", To: "/d/mine"})
	drive.must(err)
	if got := drive.stat("/d/mine"); got.Ino != replaced || got.UID != 2 {
		t.Errorf("restored %+v, want inode %d of user 2", got, replaced)
	}
}

func TestRestoredVersionHasNoNewReaders(t *testing.T) {
	for _, mode := range []uint32{0o644, 0o600} {
		drive := newDriveFixture(t)
		drive.saveInPlace("/f")
		drive.saveInPlace("/f")
		drive.setMode("/f", mode)
		_, err := drive.restore(root, RestoreRequest{Path: "/f", To: "/old"})
		drive.must(err)
		if got := drive.stat("/old").Mode; got != mode {
			t.Errorf("the version of a file with the mode %o has %o", mode, got)
		}
	}
}

func TestTreeRestoreIncludesBackupFilesButNoVersions(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(1, 0o755, "/d/")
	drive.saveInPlace("/d/f")
	drive.saveInPlace("/d/f")
	drive.move("/d/f", "/d/f.bak")
	drive.saveInPlace("/d/f")
	drive.remove("/d/f.bak", "/d")
	drive.checkTrashPaths(root, "/d/f.bak", "/d/f.bak")

	_, err := drive.restore(root, RestoreRequest{Path: "/d"})
	drive.must(err)
	drive.checkTrashPaths(root, "/", "/d/f")
	if drive.stat("/d/f").Ino == 0 || drive.stat("/d/f.bak").Ino == 0 {
		t.Error("a file is missing")
	}
}

func TestVersionsAreDroppedFirstAtEntryLimit(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.saveInPlace("/doc")
	drive.now = drive.now.Add(time.Hour)
	drive.createAndRemove(1, "/photo")
	drive.saveInPlace("/doc")
	for range 4 {
		drive.saveInPlace("/busy")
	}

	drive.purger.entriesMax = 2
	drive.checkPurgeLeaves("/doc /photo")
	drive.purger.entriesMax = 1
	drive.checkPurgeLeaves("/photo")
}
