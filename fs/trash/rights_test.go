package trash

import "testing"

func TestOnlyWritersAndOwnersMayReadEntries(t *testing.T) {
	const other, me = 1, 2
	for name, c := range map[string]struct {
		dirOwner, fileOwner uint32
		then, now           uint32 // modes of the directory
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
			r := newDriveFixture(t)
			r.create(c.dirOwner, c.then, "/d/")
			for file, end := range map[string]func(string){
				"/d/overwritten": r.saveInPlace,
				"/d/vim":         r.saveLikeVim,
				"/d/replaced":    r.saveByRename,
				"/d/removed":     func(p string) { r.remove(p) },
			} {
				r.create(c.fileOwner, 0o644, file)
				r.saveInPlace(file)
				end(file)
			}

			r.setMode("/d", c.now)
			r.checkTrashPaths(root, "/d", "/d/overwritten /d/removed /d/replaced /d/vim")
			b := r.trashOf(user(me))
			for _, e := range r.entriesAt("/d") {
				it, err := b.newEntry(e.TrashEntry)
				r.must(err)
				if got, err := b.MayRead(t.Context(), it); err != nil || got != c.want {
					t.Errorf("%s may be read: %v, %v", it.Path, got, err)
				}
			}
		})
	}
}
