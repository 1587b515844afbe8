package trash

import "testing"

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
