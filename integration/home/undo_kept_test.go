//go:build linux

package home

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// This file has the steps of a study that ask which versions stay.

// versioningStyle draws a style that replaces a file by other bytes, and leaves a version at once.
func (s *study) versioningStyle() style {
	return pick(s.dice, slices.DeleteFunc(slices.Clone(styles), func(how style) bool {
		return how.fate == changedInPlace || how.fate == movedAside || how.name == ": >"
	})...)
}

// saveNote saves a few bytes, and returns the draft that they have replaced.
func (s *study) saveNote(p *paper, how style) *draft {
	old := p.present()
	s.saveBytes(p, how, 3000)
	s.pause()
	return old
}

// saveBytes saves so many random bytes.
func (s *study) saveBytes(p *paper, how style, size int) {
	next := &draft{data: s.dice.bytes(size), mode: p.modeOfNextSave()}
	if p.present() == nil {
		how = firstSave
	}

	next.saved = s.program(func(m Mount) error { return how.save(saving{m.As(p.owner), p, next, p}) })
	s.Logf("%s: %s saves %v", p.path, how.name, next)
	p.save(next, how.fate)
}

// autosave saves every ten seconds, and then pauses. The contents of each full minute must get the full time, and so
// must those that the last save has replaced.
func (s *study) autosave() {
	p := s.existing()
	how := s.versioningStyle()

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
			p.giveWay(allFates...)
		}
		s.saveNote(p, styles[0])
		s.saveNote(p, s.versioningStyle())
	}

	s.checkPapers()
	emptyTrash(s.desk, "/recordings")
	s.idle(10 * time.Second)
}

// overwriteTwice lets a faulty job overwrite old files twice. The versions then exceed their ceiling, although no write
// lacks room. The originals must outlast the job's first pass.
func (s *study) overwriteTwice() {
	const files = 6
	s.Logf("trash empty, and a job overwrites %d files twice", files)
	emptyTrash(s.desk, "/")
	for _, p := range s.papers {
		p.forgetTrash()
	}
	s.idle(settled)

	var space vfs.DriveSpace
	s.program(func(m Mount) (err error) {
		space, err = m.enterKernel().fs.Statfs(m.ctx, meta.Root)
		return cmp.Or(err, m.Mkdir("/job"), m.Chmod("/job", 0o777))
	})
	size := int(space.Free * 23 / 100 / files) // two versions then take more than half of the remaining room

	var job []*paper
	for range files {
		job = append(job, &paper{path: s.newName("/job/f"), owner: annID})
	}
	runPass := func(how style) {
		for _, p := range job {
			s.saveBytes(p, how, size)
		}
	}

	runPass(firstSave)
	s.idle(2 * settled)
	before := time.Now()
	s.pause()
	runPass(styles[0])
	runPass(styles[0])
	s.idle(settled)

	others := s.papers
	s.papers = job
	for _, p := range job {
		p.drafts[1].promised = time.Time{}
	}
	s.restoreAt(0, "/job", before, job...)
	s.papers = others

	for _, p := range job {
		s.program(func(m Mount) error { return m.Unlink(p.path) })
	}
	emptyTrash(s.desk, "/job")
	s.idle(10 * time.Second)
}

// fillGap writes a file until not even a small write finds room.
func (s *study) fillGap(path string) {
	s.program(func(m Mount) error {
		return m.Create(path, func(f File) (err error) {
			part := make([]byte, 64*kiB)
			for off := 0; err == nil; off += len(part) {
				err = f.WriteAt(part, off)
			}
			return except(err, fault.NoSpace)
		})
	})
}

// failToSave rewrites papers on a full drive, each time longer. The old texts must stay while other writes wait for
// room, and must come back while the drive is still full.
func (s *study) failToSave() {
	const size = 200 * kiB
	papers := []*paper{s.paperNamed("letter"), s.paperNamed("list"), s.paperNamed("pay")}
	for _, p := range papers {
		s.saveBytes(p, styles[0], size)
	}

	s.Logf("films fill the drive")
	fillUp(s.desk)
	s.fillGap("/short")
	before := time.Now()
	s.pause()

	s.saveOnFullDrive(papers[0], size+size/50)
	s.saveOnFullDrive(papers[1], size+size/50)
	s.saveOnFullDrive(papers[2], size+4*miB)
	s.idle(settled)
	s.fillGap("/shorter")
	s.idle(15 * time.Second) // no write waits any more
	for _, p := range s.papers {
		p.giveWay(allFates...)
	}

	s.checkPapers()
	for _, p := range papers {
		s.restoreAt(p.owner, p.path, before, p)
	}
	for _, p := range papers {
		p.endFallbacks()
		p.giveWay(allFates...)
	}
	s.makeRoom("/film", "/short", "/shorter")
}

// saveOnFullDrive is a save in place that may fail. The paper then has some first bytes of it.
func (s *study) saveOnFullDrive(p *paper, size int) {
	old := p.present()
	next := &draft{data: s.dice.bytes(size), mode: old.mode}
	var failure error
	next.saved = s.program(func(m Mount) error {
		failure = saving{m.As(p.owner), p, next, p}.redirect()
		return except(failure, fault.NoSpace)
	})

	if failure != nil {
		_, data := s.look(p.path)
		if !bytes.HasPrefix(next.data, data) {
			s.mismatch("%s has %s, which the failed save has not written", p.path, sketch(data))
		}
		next.data = data
		old.fallback = true
	}
	s.Logf("%s: > saves %v of %d bytes (%v)", p.path, next, size, failure)
	p.save(next, truncated)
}
