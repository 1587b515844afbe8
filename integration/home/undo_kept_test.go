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

// This file has the steps of undoFixture that ask which versions stay.

// versioningStyle draws a style that replaces a file by other bytes, and leaves a version at once.
func (s *undoFixture) versioningStyle() saveStyle {
	return pick(s.rng, slices.DeleteFunc(slices.Clone(saveStyles), func(how saveStyle) bool {
		return how.fate == changedInPlace || how.fate == movedAside || how.name == ": >"
	})...)
}

// saveSmallDraft saves a few bytes, and returns the draft that they have replaced.
func (s *undoFixture) saveSmallDraft(p *trackedFile, how saveStyle) *contentDraft {
	old := p.currentDraft()
	s.saveBytes(p, how, 3000)
	s.pause()
	return old
}

// saveBytes saves so many random bytes.
func (s *undoFixture) saveBytes(p *trackedFile, how saveStyle, size int) {
	next := &contentDraft{data: s.rng.bytes(size), mode: p.modeOfNextSave()}
	if p.currentDraft() == nil {
		how = firstSave
	}

	next.saved = s.runProgram(func(m Mount) error { return how.save(saveOperation{m.As(p.owner), p, next, p}) })
	s.Logf("%s: %s saves %v", p.path, how.name, next)
	p.save(next, how.fate)
}

// autosave saves every ten seconds, and then pauses. The contents of each full minute must get the full time, and so
// must those that the last save has replaced.
func (s *undoFixture) autosave() {
	p := s.pickExistingFile()
	how := s.versioningStyle()

	s.saveSmallDraft(p, how)
	for left := 8 + s.rng.IntN(6); left > 0; left-- {
		time.Sleep(10 * time.Second)
		d := s.saveSmallDraft(p, how)
		if left == 1 || d.ended.from.Truncate(time.Minute).After(d.saved.to) {
			d.promised = d.ended.from.Add(fullRetention)
		}
	}

	s.idle(2*settledAge + 5*time.Second)
	s.checkTrackedFiles()
}

// saveAmidTrash saves while deleted recordings fill the free room. These are older than the versions, and go first.
func (s *undoFixture) saveAmidTrash() {
	const size = 2 * miB
	gaveWay := func() time.Time {
		status, err := s.activeMachine.Status()
		s.Must(err)
		return *cmp.Or(status.Trash.GaveWay, &time.Time{})
	}
	record := func() {
		name := s.newName("/recordings/r")
		s.runProgram(func(m Mount) error { return cmp.Or(m.SaveFile(name, make([]byte, size)), m.Unlink(name)) })
	}

	p := s.pickExistingFile()
	s.saveSmallDraft(p, s.versioningStyle())
	s.Logf("deleted recordings fill the drive")
	s.runProgram(func(m Mount) error { return m.Mkdir("/recordings") })

	for range roomyCapacity/size + 2 {
		record()
	}

	// One batch may take half of so small a drive. So only the last saves before it are sure to be young enough.
	for before := gaveWay(); gaveWay().Equal(before); record() {
		for _, p := range s.trackedFiles {
			p.allowEviction(trashEnds...)
		}
		s.saveSmallDraft(p, saveStyles[0])
		s.saveSmallDraft(p, s.versioningStyle())
	}

	s.checkTrackedFiles()
	emptyTrash(s.activeMachine, "/recordings")
	s.idle(10 * time.Second)
}

// overwriteTwice lets a faulty job overwrite old files twice. The versions then exceed their ceiling, although no write
// lacks room. The originals must outlast the job's first pass.
func (s *undoFixture) overwriteTwice() {
	const files = 6
	s.Logf("trash empty, and a job overwrites %d files twice", files)
	emptyTrash(s.activeMachine, "/")
	for _, p := range s.trackedFiles {
		p.forgetTrash()
	}
	s.idle(settledAge)

	var space vfs.DriveSpace
	s.runProgram(func(m Mount) (err error) {
		space, err = m.enterKernel().fs.Statfs(m.ctx, meta.Root)
		return cmp.Or(err, m.Mkdir("/job"), m.Chmod("/job", 0o777))
	})
	size := int(space.Free * 23 / 100 / files) // two versions then take more than half of the remaining room

	var job []*trackedFile
	for range files {
		job = append(job, &trackedFile{path: s.newName("/job/f"), owner: annID})
	}
	runPass := func(how saveStyle) {
		for _, p := range job {
			s.saveBytes(p, how, size)
		}
	}

	runPass(firstSave)
	s.idle(2 * settledAge)
	before := time.Now()
	s.pause()
	runPass(saveStyles[0])
	runPass(saveStyles[0])
	s.idle(settledAge)

	others := s.trackedFiles
	s.trackedFiles = job
	for _, p := range job {
		p.drafts[1].promised = time.Time{}
	}
	s.restoreAt(0, "/job", before, job...)
	s.trackedFiles = others

	for _, p := range job {
		s.runProgram(func(m Mount) error { return m.Unlink(p.path) })
	}
	emptyTrash(s.activeMachine, "/job")
	s.idle(10 * time.Second)
}

// fillRemainingSpace writes a file until not even a small write finds room.
func (s *undoFixture) fillRemainingSpace(path string) {
	s.runProgram(func(m Mount) error {
		return m.Create(path, func(f File) (err error) {
			part := make([]byte, 64*kiB)
			for off := 0; err == nil; off += len(part) {
				err = f.WriteAt(part, off)
			}
			return ignoreErr(err, fault.NoSpace)
		})
	})
}

// failToSave rewrites files on a full drive, each time longer. The old texts must stay while other writes wait for
// room, and must come back while the drive is still full.
func (s *undoFixture) failToSave() {
	const size = 200 * kiB
	papers := []*trackedFile{s.fileNamed("letter"), s.fileNamed("list"), s.fileNamed("pay")}
	for _, p := range papers {
		s.saveBytes(p, saveStyles[0], size)
	}

	s.Logf("films fill the drive")
	writeUntilFull(s.activeMachine)
	s.fillRemainingSpace("/short")
	before := time.Now()
	s.pause()

	s.saveOnFullDrive(papers[0], size+size/50)
	s.saveOnFullDrive(papers[1], size+size/50)
	s.saveOnFullDrive(papers[2], size+4*miB)
	s.idle(settledAge)
	s.fillRemainingSpace("/shorter")
	s.idle(15 * time.Second) // no write waits any more
	for _, p := range s.trackedFiles {
		p.allowEviction(trashEnds...)
	}

	s.checkTrackedFiles()
	for _, p := range papers {
		s.restoreAt(p.owner, p.path, before, p)
	}
	for _, p := range papers {
		p.endFallbacks()
		p.allowEviction(trashEnds...)
	}
	s.makeRoom("/film", "/short", "/shorter")
}

// saveOnFullDrive is a save in place that may fail. The file then has some first bytes of it.
func (s *undoFixture) saveOnFullDrive(p *trackedFile, size int) {
	old := p.currentDraft()
	next := &contentDraft{data: s.rng.bytes(size), mode: old.mode}
	var failure error
	next.saved = s.runProgram(func(m Mount) error {
		failure = saveOperation{m.As(p.owner), p, next, p}.redirect()
		return ignoreErr(failure, fault.NoSpace)
	})

	if failure != nil {
		_, data := s.statAndRead(p.path)
		if !bytes.HasPrefix(next.data, data) {
			s.reportMismatch("%s has %s, which the failed save has not written", p.path, describeBytes(data))
		}
		next.data = data
		old.fallback = true
	}
	s.Logf("%s: > saves %v of %d bytes (%v)", p.path, next, size, failure)
	p.save(next, truncated)
}
