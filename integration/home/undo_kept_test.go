//go:build linux

package home

import (
	"cmp"
	"slices"
	"time"
)

// This file has the steps of a study that ask which versions stay.

// versioningStyle draws a style that replaces a file by other bytes.
func (s *study) versioningStyle() style {
	return pick(s.dice, slices.DeleteFunc(slices.Clone(styles), func(how style) bool {
		return how.fate == changedInPlace || how.name == ": >"
	})...)
}

// saveNote saves a few bytes, and returns the draft that they have replaced.
func (s *study) saveNote(p *paper, how style) *draft {
	old := p.present()
	next := &draft{data: s.dice.bytes(3000), mode: old.mode}
	next.saved = s.program(func(m Mount) error { return how.save(saving{m.As(p.owner), p, next, p}) })
	s.Logf("%s: %s saves %v", p.path, how.name, next)
	p.save(next, how.fate)
	s.pause()
	return old
}

// autosave saves every ten seconds, and then pauses. The contents of each full minute must get the full time, and so
// must those that the last save has replaced.
func (s *study) autosave() {
	p, how := s.existing(), s.versioningStyle()
	s.saveNote(p, how)
	for left := 8 + s.dice.IntN(6); left > 0; left-- {
		time.Sleep(10 * time.Second)
		d := s.saveNote(p, how)
		if left == 1 || d.ended.from.Truncate(time.Minute).After(d.saved.to) {
			d.promised = d.ended.from.Add(fullTime)
		}
	}
	s.idle(2*settled + 5*time.Second)
	s.checkPapers()
}

// saveAmidTrash saves while deleted recordings fill the free room. These are older than the versions, and go first.
func (s *study) saveAmidTrash() {
	const size = 2 * miB
	gaveWay := func() time.Time {
		status, err := s.desk.Status()
		s.Must(err)
		return *cmp.Or(status.Trash.GaveWay, &time.Time{})
	}
	record := func() {
		name := s.newName("/recordings/r")
		s.program(func(m Mount) error { return cmp.Or(m.SaveFile(name, make([]byte, size)), m.Unlink(name)) })
	}
	p := s.existing()
	s.saveNote(p, s.versioningStyle())
	s.Logf("deleted recordings fill the drive")
	s.program(func(m Mount) error { return m.Mkdir("/recordings") })
	for range roomy/size + 2 {
		record()
	}
	// One batch may take half of so small a drive. So only the last saves before it are sure to be young enough.
	for before := gaveWay(); gaveWay().Equal(before); record() {
		for _, p := range s.papers {
			p.giveWay(truncated, renamedOver, unlinked, restoredOver)
		}
		s.saveNote(p, styles[0])
		s.saveNote(p, s.versioningStyle())
	}
	s.checkPapers()
	emptyTrash(s.desk, "/recordings")
	s.idle(10 * time.Second)
}
