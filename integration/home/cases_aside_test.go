//go:build linux

package home

import (
	"cmp"
	"testing"
	"time"
)

// A restore sets the present file aside. If its owner removes it at once, that looks like the end of a save. The trash
// must still find and restore it by the name that the owner has removed.
func TestFileSetAsideReturnsFromTrash(t *testing.T) {
	Run(t, func(h *Home) {
		s := newScenario(h, newRandomSource(1), plainServer)
		s.runEvent(openingEvents[0])
		f := s.fullestFolder()
		u := s.newGuest()
		m := s.randomMember()

		s.Must(u.editFolder(m, f, true, func(e folderEditor) error {
			original := e.files.names()[0]
			restore := func(id string) error {
				copied := e.files[original]
				copied.id = id
				copied.createdAt = time.Now()
				return cmp.Or(copyWithMode(e.drive, e.pathOf(original), e.pathOf(id)),
					e.moveIntoPlace(e.pathOf(id), "letter", copied))
			}
			return cmp.Or(restore("first"), restore("second"))
		}))

		f.trash = nil
		aside := f.files.names()[0] // "before-restore" sorts first
		s.Must(u.editFolder(m, f, true, func(e folderEditor) error { return e.remove(aside) }))

		s.checkTrashLasts()
		if versions := s.trashAt(f.pathOf("letter")); len(versions) != 1 || !versions[0].Replaced {
			s.Failf("the letter has the versions %+v, want the removed file", versions)
		}

		s.Must(u.restoreFromTrash(m, f))
		if _, restored := f.files[aside]; !restored {
			s.Failf("nobody has tried to restore %s", aside)
		}
		s.checkFilesMatchModel()
	})
}
