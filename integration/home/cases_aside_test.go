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
		s := storyOf(h, newDice(1), plainServer)
		s.play(opening[0])
		f := s.fullestFolder()
		p := s.guest()
		m := s.anyone()

		s.Must(p.session(m, f, true, func(e editor) error {
			original := e.files.names()[0]
			restore := func(id string) error {
				copied := e.files[original]
				copied.id = id
				copied.born = time.Now()
				return cmp.Or(copyWithMode(e.drive, e.at(original), e.at(id)), e.moveIn(e.at(id), "letter", copied))
			}
			return cmp.Or(restore("first"), restore("second"))
		}))

		f.trash = nil
		aside := f.files.names()[0] // "before-restore" sorts first
		s.Must(p.session(m, f, true, func(e editor) error { return e.remove(aside) }))

		s.checkTrashLasts()
		if versions := s.trashAt(f.at("letter")); len(versions) != 1 || !versions[0].Replaced {
			s.Failf("the letter has the versions %+v, want the removed file", versions)
		}

		s.Must(p.restoreFromTrash(m, f))
		if _, back := f.files[aside]; !back {
			s.Failf("nobody has tried to restore %s", aside)
		}
		s.checkFilesStay()
	})
}
