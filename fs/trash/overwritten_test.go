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

func (r *rig) move(from, to string) {
	r.do(meta.Rename{OldDir: r.stat(path.Dir(from)).Ino, OldName: path.Base(from),
		NewDir: r.stat(path.Dir(to)).Ino, NewName: path.Base(to), UID: 1, Time: r.time()})
}

func (r *rig) truncate(p string) {
	r.do(meta.SetAttr{Ino: r.stat(p).Ino, Mask: meta.SetSize | meta.KeepOld, Time: r.time()})
}

func (r *rig) setMode(p string, mode uint32) {
	r.do(meta.SetAttr{Ino: r.stat(p).Ino, Mask: meta.SetMode, Mode: mode, Time: r.time()})
}

// saveInPlace is the shell's > for user 1.
func (r *rig) saveInPlace(p string) {
	if r.stat(p).Ino == 0 {
		r.make(1, 0o644, p)
	}
	r.truncate(p)
	st := r.stat(p)
	r.do(meta.Commit{Ino: st.Ino, TruncGen: st.TruncGen, End: 1, Extents: []extent.Extent{extent.NewInline(1, "x")},
		Time: r.time()})
}

func (r *rig) saveByRename(p string) {
	r.saveInPlace(p + ".new")
	r.move(p+".new", p)
}

func (r *rig) saveLikeVim(p string) {
	r.move(p, p+"~")
	r.saveInPlace(p)
	r.remove(p + "~")
}

func inEachStyle(t *testing.T, play func(r *rig, save func(string))) {
	for name, save := range map[string]func(*rig, string){
		"in place": (*rig).saveInPlace, "rename": (*rig).saveByRename, "vim": (*rig).saveLikeVim,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			play(r, func(p string) { save(r, p) })
		})
	}
}

func (r *rig) itemsAt(p string) (items []PathEntry) {
	r.must(r.bin(root).Each(r.t.Context(), p, func(it PathEntry) error {
		items = append(items, it)
		return nil
	}))
	return items
}

func (r *rig) emptyAs(uid uint32, p string) {
	plan, err := r.bin(user(uid)).PlanEmpty(r.t.Context(), p)
	r.must(err)
	r.must(ProposeFunc(r.Apply).Drop(r.t.Context(), plan.Drop, meta.Emptied, r.time()))
}

func TestOnlyBusyContentsGoAfterTenMinutes(t *testing.T) {
	inEachStyle(t, func(r *rig, save func(string)) {
		r.saveInPlace("/doc")
		r.now = r.now.Add(time.Hour)
		r.setMode("/doc", 0o640)

		for range 4 {
			save("/doc")
			r.now = r.now.Add(time.Second)
		}
		r.remove("/doc")

		var keeps []meta.TrashRetention
		for _, it := range r.itemsAt("/doc") {
			keeps = append(keeps, it.Key.Keep)
		}
		if want := []meta.TrashRetention{DefaultRetention, DefaultRetention, 600, 600,
			DefaultRetention}; !slices.Equal(keeps, want) {
			r.t.Errorf("kept for %v, want %v", keeps, want)
		}
	})
}

func TestEmptyingAFileFollowsItsRenames(t *testing.T) {
	inEachStyle(t, func(r *rig, save func(string)) {
		for _, p := range []string{"/a", "/b"} {
			r.saveInPlace(p)
			r.saveInPlace(p)
			save(p)
			r.move(p, p+"2")
		}
		r.saveInPlace("/a") // another document
		r.saveInPlace("/a")

		r.emptyAs(2, "/a2")
		r.lists(root, "/", "/a /a /a /b /b")
		r.emptyAs(1, "/a2")
		r.lists(root, "/", "/a /b /b")
		r.remove("/b2")
		r.emptyAs(1, "/b2")
		r.lists(root, "/", "/a")
	})
}

func TestARestoredVersionIsAnotherDocument(t *testing.T) {
	inEachStyle(t, func(r *rig, save func(string)) {
		r.saveInPlace("/doc")
		save("/doc")
		_, err := r.restore(root, RestoreRequest{Path: "/doc", To: "/copy"})
		r.must(err)
		save("/doc")
		save("/copy")
		r.emptyAs(1, "/copy")
		r.lists(root, "/", "/doc")
	})
}

func TestReadingAVersionNeedsThreeRights(t *testing.T) {
	for name, c := range map[string]struct {
		mode uint32 // of the version
		then func(*rig)
		want fault.Kind
	}{
		"all rights":      {0o644, func(*rig) {}, 0},
		"hidden entry":    {0o644, func(r *rig) { r.setMode("/d", 0o733) }, fault.NotExist},
		"private version": {0o600, func(r *rig) { r.setMode("/d/f", 0o644) }, fault.Permission},
		"private file":    {0o644, func(r *rig) { r.setMode("/d/f", 0o600) }, fault.Permission},
		"moved away":      {0o644, func(r *rig) { r.move("/d/f", "/private/f") }, fault.Permission},
		"saved, renamed and closed": {0o644, func(r *rig) {
			r.saveLikeVim("/d/f")
			r.move("/d/f", "/d/g")
			r.setMode("/d/g", 0o600)
		}, fault.Permission},
		"closed and removed": {0o644, func(r *rig) {
			r.setMode("/d/f", 0o600)
			r.remove("/d/f")
		}, fault.Permission},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.make(1, 0o777, "/d/")
			r.make(1, 0o700, "/private/")
			r.make(1, c.mode, "/d/f")
			r.saveInPlace("/d/f")
			r.saveInPlace("/d/f")

			ask := RestoreRequest{Path: "/d/f", ID: ID(r.itemsAt("/d/f")[0].Key), To: "/d/old"}
			c.then(r)
			if _, err := r.restore(user(2), ask); fault.KindOf(err) != c.want {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestClosingAFileClosesItsVersions(t *testing.T) {
	inEachStyle(t, func(r *rig, save func(string)) {
		r.make(1, 0o777, "/d/")
		r.make(1, 0o700, "/private/")
		r.saveInPlace("/d/f")
		save("/d/f")
		r.move("/d/f", "/private/f")

		if _, err := r.restore(user(2), RestoreRequest{Path: "/d/f"}); fault.KindOf(err) != fault.Permission {
			r.t.Errorf("got %v", err)
		}
		if _, err := r.restore(user(2), RestoreRequest{Path: "/d", All: true}); len(r.itemsAt("/d/f")) != 1 {
			r.t.Errorf("the version has come back with its directory: %v", err)
		}
	})
}

func TestOwnersGetTheirReplacedFilesBack(t *testing.T) {
	r := newRig(t)
	r.make(1, 0o777, "/d/")
	r.make(2, 0o644, "/d/f")
	r.make(1, 0o600, "/d/private")
	r.move("/d/private", "/d/f")
	_, err := r.restore(user(2), RestoreRequest{Path: "/d/f", To: "/d/mine"})
	r.must(err)
}

func TestARestoredVersionHasNoNewReaders(t *testing.T) {
	for _, mode := range []uint32{0o644, 0o600} {
		r := newRig(t)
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

func TestATreeComesBackWithItsCopiesButWithoutVersions(t *testing.T) {
	r := newRig(t)
	r.make(1, 0o755, "/d/")
	r.saveInPlace("/d/f")
	r.saveInPlace("/d/f")
	r.move("/d/f", "/d/f.bak")
	r.saveInPlace("/d/f")
	r.remove("/d/f.bak", "/d")
	r.lists(root, "/d/f.bak", "/d/f.bak")

	_, err := r.restore(root, RestoreRequest{Path: "/d"})
	r.must(err)
	r.lists(root, "/", "/d/f")
	if r.stat("/d/f").Ino == 0 || r.stat("/d/f.bak").Ino == 0 {
		t.Error("a file is missing")
	}
}

func TestVersionsGoFirstAtTheLimitOfEntries(t *testing.T) {
	r := newKept(t)
	r.saveInPlace("/doc")
	r.now = r.now.Add(time.Hour)
	r.discard(1, "/photo")
	r.saveInPlace("/doc")
	for range 4 {
		r.saveInPlace("/busy")
	}

	r.pg.entriesMax = 2
	r.leaves("/doc /photo")
	r.pg.entriesMax = 1
	r.leaves("/photo")
}
