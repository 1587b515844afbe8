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

func (r *driveFixture) move(from, to string) {
	r.mustApply(meta.Rename{
		OldDir:  r.stat(path.Dir(from)).Ino,
		OldName: path.Base(from),
		NewDir:  r.stat(path.Dir(to)).Ino,
		NewName: path.Base(to),
		UID:     1,
		Time:    r.metaTime(),
	})
}

func (r *driveFixture) truncate(p string) {
	r.mustApply(meta.SetAttr{Ino: r.stat(p).Ino, Mask: meta.SetSize | meta.KeepOld, Time: r.metaTime()})
}

func (r *driveFixture) setMode(p string, mode uint32) {
	r.mustApply(meta.SetAttr{Ino: r.stat(p).Ino, Mask: meta.SetMode, Mode: mode, Time: r.metaTime()})
}

// saveInPlace is the shell's > for user 1.
func (r *driveFixture) saveInPlace(p string) {
	if r.stat(p).Ino == 0 {
		r.create(1, 0o644, p)
	}
	r.truncate(p)
	st := r.stat(p)
	r.mustApply(meta.Commit{
		Ino:      st.Ino,
		TruncGen: st.TruncGen,
		End:      1,
		Extents:  []extent.Extent{extent.NewInline(1, "x")},
		Time:     r.metaTime(),
	})
}

func (r *driveFixture) saveByRename(p string) {
	r.saveInPlace(p + ".new")
	r.move(p+".new", p)
}

func (r *driveFixture) saveLikeVim(p string) {
	r.move(p, p+"~")
	r.saveInPlace(p)
	r.remove(p + "~")
}

func forEachSaveStyle(t *testing.T, play func(r *driveFixture, save func(string))) {
	for name, save := range map[string]func(*driveFixture, string){
		"in place": (*driveFixture).saveInPlace,
		"rename":   (*driveFixture).saveByRename,
		"vim":      (*driveFixture).saveLikeVim,
	} {
		t.Run(name, func(t *testing.T) {
			r := newDriveFixture(t)
			play(r, func(p string) { save(r, p) })
		})
	}
}

func (r *driveFixture) entriesAt(p string) (items []PathEntry) {
	r.must(r.trashOf(root).Each(r.t.Context(), p, func(it PathEntry) error {
		items = append(items, it)
		return nil
	}))
	return items
}

func (r *driveFixture) emptyAs(uid uint32, p string) {
	plan, err := r.trashOf(user(uid)).PlanEmpty(r.t.Context(), p)
	r.must(err)
	r.must(ProposeFunc(r.Apply).Drop(r.t.Context(), plan.Drop, meta.Emptied, r.metaTime()))
}

func TestOnlyShortLivedVersionsGetBriefRetention(t *testing.T) {
	forEachSaveStyle(t, func(r *driveFixture, save func(string)) {
		r.saveInPlace("/doc")
		r.now = r.now.Add(time.Hour)
		r.setMode("/doc", 0o640)

		for range 4 {
			save("/doc")
			r.now = r.now.Add(time.Second)
		}
		r.remove("/doc")

		var keeps []meta.TrashRetention
		for _, it := range r.entriesAt("/doc") {
			keeps = append(keeps, it.Key.Keep)
		}
		if want := []meta.TrashRetention{DefaultRetention, DefaultRetention, 600, 600,
			DefaultRetention}; !slices.Equal(keeps, want) {
			r.t.Errorf("kept for %v, want %v", keeps, want)
		}
	})
}

func TestEmptyingAFileFollowsItsRenames(t *testing.T) {
	forEachSaveStyle(t, func(r *driveFixture, save func(string)) {
		for _, p := range []string{"/a", "/b"} {
			r.saveInPlace(p)
			r.saveInPlace(p)
			save(p)
			r.move(p, p+"2")
		}
		r.saveInPlace("/a") // another document
		r.saveInPlace("/a")

		r.emptyAs(2, "/a2")
		r.checkTrashPaths(root, "/", "/a /a /a /b /b")
		r.emptyAs(1, "/a2")
		r.checkTrashPaths(root, "/", "/a /b /b")
		r.remove("/b2")
		r.emptyAs(1, "/b2")
		r.checkTrashPaths(root, "/", "/a")
	})
}

func TestRestoredVersionHasItsOwnHistory(t *testing.T) {
	forEachSaveStyle(t, func(r *driveFixture, save func(string)) {
		r.saveInPlace("/doc")
		save("/doc")
		_, err := r.restore(root, RestoreRequest{Path: "/doc", To: "/copy"})
		r.must(err)
		save("/doc")
		save("/copy")
		r.emptyAs(1, "/copy")
		r.checkTrashPaths(root, "/", "/doc")
	})
}

func TestReadingAVersionNeedsThreeRights(t *testing.T) {
	for name, c := range map[string]struct {
		mode uint32 // of the version
		then func(*driveFixture)
		want fault.Kind
	}{
		"all rights":      {0o644, func(*driveFixture) {}, 0},
		"hidden entry":    {0o644, func(r *driveFixture) { r.setMode("/d", 0o733) }, fault.NotExist},
		"private version": {0o600, func(r *driveFixture) { r.setMode("/d/f", 0o644) }, fault.Permission},
		"private file":    {0o644, func(r *driveFixture) { r.setMode("/d/f", 0o600) }, fault.Permission},
		"moved away":      {0o644, func(r *driveFixture) { r.move("/d/f", "/private/f") }, fault.Permission},
		"saved, renamed and closed": {0o644, func(r *driveFixture) {
			r.saveLikeVim("/d/f")
			r.move("/d/f", "/d/g")
			r.setMode("/d/g", 0o600)
		}, fault.Permission},
		"closed and removed": {0o644, func(r *driveFixture) {
			r.setMode("/d/f", 0o600)
			r.remove("/d/f")
		}, fault.Permission},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDriveFixture(t)
			r.create(1, 0o777, "/d/")
			r.create(1, 0o700, "/private/")
			r.create(1, c.mode, "/d/f")
			r.saveInPlace("/d/f")
			r.saveInPlace("/d/f")

			ask := RestoreRequest{Path: "/d/f", ID: ID(r.entriesAt("/d/f")[0].Key), To: "/d/old"}
			c.then(r)
			if _, err := r.restore(user(2), ask); fault.KindOf(err) != c.want {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestMovingFileToPrivateDirProtectsItsVersions(t *testing.T) {
	forEachSaveStyle(t, func(r *driveFixture, save func(string)) {
		r.create(1, 0o777, "/d/")
		r.create(1, 0o700, "/private/")
		r.saveInPlace("/d/f")
		save("/d/f")
		r.move("/d/f", "/private/f")

		if _, err := r.restore(user(2), RestoreRequest{Path: "/d/f"}); fault.KindOf(err) != fault.Permission {
			r.t.Errorf("got %v", err)
		}
		if _, err := r.restore(user(2), RestoreRequest{Path: "/d", All: true}); len(r.entriesAt("/d/f")) != 1 {
			r.t.Errorf("the version has come back with its directory: %v", err)
		}
	})
}

func TestOwnersGetTheirReplacedFilesBack(t *testing.T) {
	r := newDriveFixture(t)
	r.create(1, 0o777, "/d/")
	r.create(2, 0o644, "/d/f")
	r.create(1, 0o600, "/d/private")
	r.move("/d/private", "/d/f")
	_, err := r.restore(user(2), RestoreRequest{Path: "/d/f", To: "/d/mine"})
	r.must(err)
}

func TestRestoredVersionHasNoNewReaders(t *testing.T) {
	for _, mode := range []uint32{0o644, 0o600} {
		r := newDriveFixture(t)
		r.saveInPlace("/f")
		r.saveInPlace("/f")
		r.setMode("/f", mode)
		_, err := r.restore(root, RestoreRequest{Path: "/f", To: "/old"})
		r.must(err)
		if got := r.stat("/old").Mode; got != mode {
			t.Errorf("the version of a file with the mode %o has %o", mode, got)
		}
	}
}

func TestTreeRestoreIncludesBackupFilesButNoVersions(t *testing.T) {
	r := newDriveFixture(t)
	r.create(1, 0o755, "/d/")
	r.saveInPlace("/d/f")
	r.saveInPlace("/d/f")
	r.move("/d/f", "/d/f.bak")
	r.saveInPlace("/d/f")
	r.remove("/d/f.bak", "/d")
	r.checkTrashPaths(root, "/d/f.bak", "/d/f.bak")

	_, err := r.restore(root, RestoreRequest{Path: "/d"})
	r.must(err)
	r.checkTrashPaths(root, "/", "/d/f")
	if r.stat("/d/f").Ino == 0 || r.stat("/d/f.bak").Ino == 0 {
		t.Error("a file is missing")
	}
}

func TestVersionsAreDroppedFirstAtEntryLimit(t *testing.T) {
	r := newPurgerFixture(t)
	r.saveInPlace("/doc")
	r.now = r.now.Add(time.Hour)
	r.createAndRemove(1, "/photo")
	r.saveInPlace("/doc")
	for range 4 {
		r.saveInPlace("/busy")
	}

	r.purger.entriesMax = 2
	r.checkPurgeLeaves("/doc /photo")
	r.purger.entriesMax = 1
	r.checkPurgeLeaves("/photo")
}
