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
func (u *undoFixture) versioningStyle() saveStyle {
	return pick(u.rng, slices.DeleteFunc(slices.Clone(saveStyles), func(style saveStyle) bool {
		return style.endKind == changedInPlace || style.endKind == movedAside || style.name == ": >"
	})...)
}

// saveSmallDraft saves a few bytes, and returns the draft that they have replaced.
func (u *undoFixture) saveSmallDraft(f *trackedFile, style saveStyle) *contentDraft {
	old := f.currentDraft()
	u.saveBytes(f, style, 3000)
	u.pause()
	return old
}

// saveBytes saves size random bytes.
func (u *undoFixture) saveBytes(f *trackedFile, style saveStyle, size int) {
	next := &contentDraft{data: u.rng.bytes(size), mode: f.modeOfNextSave()}
	if f.currentDraft() == nil {
		style = firstSave
	}

	next.saved = u.runProgram(func(m Mount) error { return style.save(saveOperation{m.AsUser(f.owner), f, next, f}) })
	u.Logf("%s: %s saves %v", f.path, style.name, next)
	f.save(next, style.endKind)
}

// autosave saves every ten seconds, and then pauses. The contents of each full minute must get the full time, and so
// must those that the last save has replaced.
func (u *undoFixture) autosave() {
	f := u.pickExistingFile()
	style := u.versioningStyle()

	u.saveSmallDraft(f, style)
	for savesLeft := 8 + u.rng.IntN(6); savesLeft > 0; savesLeft-- {
		time.Sleep(10 * time.Second)
		d := u.saveSmallDraft(f, style)
		if savesLeft == 1 || d.ended.from.Truncate(time.Minute).After(d.saved.to) {
			d.keptUntil = d.ended.from.Add(fullRetention)
		}
	}

	u.idle(2*settledAge + 5*time.Second)
	u.checkTrackedFiles()
}

// saveAmidTrash saves while deleted recordings fill the free room. These are older than the versions, and go first.
func (u *undoFixture) saveAmidTrash() {
	const size = 2 * miB
	lastEviction := func() time.Time {
		status, err := u.activeMachine.Status()
		u.Must(err)
		return *cmp.Or(status.Trash.GaveWay, &time.Time{})
	}
	addDeletedRecording := func() {
		name := u.newName("/recordings/r")
		u.runProgram(func(m Mount) error { return cmp.Or(m.SaveFile(name, make([]byte, size)), m.Unlink(name)) })
	}

	f := u.pickExistingFile()
	u.saveSmallDraft(f, u.versioningStyle())
	u.Logf("deleted recordings fill the drive")
	u.runProgram(func(m Mount) error { return m.Mkdir("/recordings") })

	for range roomyCapacity/size + 2 {
		addDeletedRecording()
	}

	// One batch may take half of so small a drive. So only the last saves before it are sure to be young enough.
	for before := lastEviction(); lastEviction().Equal(before); addDeletedRecording() {
		for _, f := range u.trackedFiles {
			f.allowEviction(trashEnds...)
		}
		u.saveSmallDraft(f, saveStyles[0])
		u.saveSmallDraft(f, u.versioningStyle())
	}

	u.checkTrackedFiles()
	emptyTrash(u.activeMachine, "/recordings")
	u.idle(10 * time.Second)
}

// overwriteTwice lets a faulty job overwrite old files twice. The versions then exceed their ceiling, although no write
// lacks room. The originals must outlast the job's first pass.
func (u *undoFixture) overwriteTwice() {
	const files = 6
	u.Logf("trash empty, and a job overwrites %d files twice", files)
	emptyTrash(u.activeMachine, "/")
	for _, f := range u.trackedFiles {
		f.forgetTrash()
	}
	u.idle(settledAge)

	var space vfs.DriveSpace
	u.runProgram(func(m Mount) (err error) {
		space, err = m.enterKernel().fs.Statfs(m.ctx, meta.Root)
		return cmp.Or(err, m.Mkdir("/job"), m.Chmod("/job", 0o777))
	})
	size := int(space.Free * 23 / 100 / files) // two versions then take more than half of the remaining room

	var jobFiles []*trackedFile
	for range files {
		jobFiles = append(jobFiles, &trackedFile{path: u.newName("/job/f"), owner: annID})
	}
	runPass := func(style saveStyle) {
		for _, f := range jobFiles {
			u.saveBytes(f, style, size)
		}
	}

	runPass(firstSave)
	u.idle(2 * settledAge)
	before := time.Now()
	u.pause()
	runPass(saveStyles[0])
	runPass(saveStyles[0])
	u.idle(settledAge)

	others := u.trackedFiles
	u.trackedFiles = jobFiles
	for _, f := range jobFiles {
		f.drafts[1].keptUntil = time.Time{}
	}
	u.restoreAt(0, "/job", before, jobFiles...)
	u.trackedFiles = others

	for _, f := range jobFiles {
		u.runProgram(func(m Mount) error { return m.Unlink(f.path) })
	}
	emptyTrash(u.activeMachine, "/job")
	u.idle(10 * time.Second)
}

// fillRemainingSpace writes a file until not even a small write finds room.
func (u *undoFixture) fillRemainingSpace(path string) {
	u.runProgram(func(m Mount) error {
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
func (u *undoFixture) failToSave() {
	const size = 200 * kiB
	files := []*trackedFile{u.fileNamed("letter"), u.fileNamed("list"), u.fileNamed("pay")}
	for _, f := range files {
		u.saveBytes(f, saveStyles[0], size)
	}

	u.Logf("films fill the drive")
	writeUntilFull(u.activeMachine)
	u.fillRemainingSpace("/short")
	before := time.Now()
	u.pause()

	u.saveOnFullDrive(files[0], size+size/50)
	u.saveOnFullDrive(files[1], size+size/50)
	u.saveOnFullDrive(files[2], size+4*miB)
	u.idle(settledAge)
	u.fillRemainingSpace("/shorter")
	u.idle(15 * time.Second) // no write waits any more
	for _, f := range u.trackedFiles {
		f.allowEviction(trashEnds...)
	}

	u.checkTrackedFiles()
	for _, f := range files {
		u.restoreAt(f.owner, f.path, before, f)
	}
	for _, f := range files {
		f.endFallbacks()
		f.allowEviction(trashEnds...)
	}
	u.makeRoom("/film", "/short", "/shorter")
}

// saveOnFullDrive is a save in place that may fail. The file then has some first bytes of it.
func (u *undoFixture) saveOnFullDrive(f *trackedFile, size int) {
	old := f.currentDraft()
	next := &contentDraft{data: u.rng.bytes(size), mode: old.mode}
	var saveErr error
	next.saved = u.runProgram(func(m Mount) error {
		saveErr = saveOperation{m.AsUser(f.owner), f, next, f}.redirect()
		return ignoreErr(saveErr, fault.NoSpace)
	})

	if saveErr != nil {
		_, data := u.statAndRead(f.path)
		if !bytes.HasPrefix(next.data, data) {
			u.reportMismatch("%s has %s, which the failed save has not written", f.path, describeBytes(data))
		}
		next.data = data
		old.fallback = true
	}
	u.Logf("%s: > saves %v of %d bytes (%v)", f.path, next, size, saveErr)
	f.save(next, truncated)
}
