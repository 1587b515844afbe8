package trash

import (
	"path"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

func TestOnlyWritersAndOwnersMayReadEntries(t *testing.T) {
	const other, me = 1, 2
	for name, c := range map[string]struct {
		dirOwner, fileOwner uint32
		oldMode, newMode    uint32 // modes of the directory
		want                bool
	}{
		"reader":                 {other, other, 0o755, 0o755, false},
		"writer":                 {other, other, 0o777, 0o777, true},
		"former writer":          {other, other, 0o777, 0o755, false},
		"later writer":           {other, other, 0o755, 0o777, false},
		"sticky directory":       {other, other, 0o1777, 0o1777, false},
		"owner of the file":      {other, me, 0o755, 0o755, true},
		"owner of the directory": {me, other, 0o555, 0o555, true},
		"owner who is shut out":  {other, me, 0o755, 0o700, false},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newDriveFixture(t)
			drive.create(c.dirOwner, c.oldMode, "/d/")
			for file, moveToTrash := range map[string]func(string){
				"/d/overwritten": drive.saveInPlace,
				"/d/vim":         drive.saveLikeVim,
				"/d/replaced":    drive.saveByRename,
				"/d/removed":     func(p string) { drive.remove(p) },
			} {
				drive.create(c.fileOwner, 0o644, file)
				drive.saveInPlace(file)
				moveToTrash(file)
			}

			drive.setMode("/d", c.newMode)
			drive.checkTrashPaths(root, "/d", "/d/overwritten /d/removed /d/replaced /d/vim")
			view := drive.trashOf(user(me))
			for _, e := range drive.entriesAt("/d") {
				entry, err := view.newEntry(e.TrashEntry)
				drive.must(err)
				if got, err := view.MayRead(t.Context(), entry); err != nil || got != c.want {
					t.Errorf("%s may be read: %v, %v", entry.Path, got, err)
				}
			}
		})
	}
}

func (f *driveFixture) link(from, to string) {
	dir := f.stat(path.Dir(to))
	f.mustApply(meta.Link{Ino: f.stat(from).Ino, Dir: dir.Ino, Name: path.Base(to), Time: f.metaTime()})
}

func (f *driveFixture) symlink(target, p string) {
	f.mustApply(meta.Create{
		Dir:    f.stat(path.Dir(p)).Ino,
		Name:   path.Base(p),
		Type:   meta.Symlink,
		Target: target,
		Mode:   0o777,
		UID:    1,
		Time:   f.metaTime(),
	})
}

// Each case leaves an entry /pub/f of user 1, whose file has gone on to the directory /away.
func TestEntryIsClosedWithTheLastPlaceOfItsFile(t *testing.T) {
	const owner, writer = 1, 2
	writeThroughOtherName := func(drive *driveFixture) {
		drive.create(owner, 0o644, "/pub/f")
		drive.link("/pub/f", "/away/f")
		drive.remove("/pub/f")
		drive.now = drive.now.Add(time.Second)
		drive.saveInPlace("/away/f")
	}
	replaceSymlink := func(drive *driveFixture) {
		drive.symlink("new", "/pub/tmp")
		drive.move("/pub/tmp", "/pub/f")
	}

	for name, play := range map[string]func(*driveFixture){
		"hard link": writeThroughOtherName,
		"removed hard link": func(drive *driveFixture) {
			writeThroughOtherName(drive)
			drive.remove("/away/f")
		},
		"successor of a hard link": func(drive *driveFixture) {
			drive.create(owner, 0o644, "/pub/f")
			drive.link("/pub/f", "/pub/g")
			drive.remove("/pub/f")
			drive.saveByRename("/pub/g")
			drive.move("/pub/g", "/away/g")
		},
		"removed successor": func(drive *driveFixture) {
			drive.create(owner, 0o644, "/pub/f")
			drive.saveByRename("/pub/f")
			drive.move("/pub/f", "/away/f")
			drive.remove("/away/f")
		},
		"successor of a symbolic link": func(drive *driveFixture) {
			drive.symlink("old", "/pub/f")
			replaceSymlink(drive)
			replaceSymlink(drive)
			drive.move("/pub/f", "/away/f")
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, c := range []struct {
				uid, mode uint32
				isOpen    bool
			}{{writer, 0o755, true}, {writer, 0o700, false}, {owner, 0o700, true}} {
				drive := newDriveFixture(t)
				drive.create(0, 0o777, "/pub/")
				drive.create(0, c.mode, "/away/")
				play(drive)
				drive.checkFirstEntryOpen(c.uid, "/pub/f", c.isOpen)
			}
		})
	}

	t.Run("emptied hard link", func(t *testing.T) {
		drive := newDriveFixture(t)
		drive.create(0, 0o777, "/pub/")
		drive.create(owner, 0o700, "/away/")
		writeThroughOtherName(drive)
		drive.remove("/away/f")
		drive.emptyAs(owner, "/away")
		drive.checkFirstEntryOpen(writer, "/pub/f", false)
		drive.checkFirstEntryOpen(owner, "/pub/f", true)
	})

	t.Run("hard link in a restored directory", func(t *testing.T) {
		drive := newDriveFixture(t)
		drive.create(0, 0o777, "/pub/")
		drive.create(owner, 0o700, "/away/")
		writeThroughOtherName(drive)
		plan, err := drive.restore(user(writer), RestoreRequest{Path: "/pub"})
		if err != nil || len(plan.Steps) != 0 || len(plan.Left) != 1 {
			t.Errorf("the plan is %+v: %v", plan, err)
		}
	})
}

// checkFirstEntryOpen checks whether a user may restore the oldest entry of a path. If not, it must be unreadable too.
func (f *driveFixture) checkFirstEntryOpen(uid uint32, p string, want bool) {
	f.t.Helper()
	view := f.trashOf(user(uid))
	entry, err := view.newEntry(f.entriesAt(p)[0].TrashEntry)
	f.must(err)
	if readable, err := view.MayRead(f.t.Context(), entry); err != nil || (readable && !want) {
		f.t.Errorf("user %d may read %s: %v, %v", uid, p, readable, err)
	}
	_, err = f.restore(user(uid), RestoreRequest{Path: p, ID: ID(entry.Key)})
	if (want && err != nil) || (!want && fault.KindOf(err) != fault.Permission) {
		f.t.Errorf("user %d restores %s: %v, want success: %v", uid, p, err, want)
	}
}
