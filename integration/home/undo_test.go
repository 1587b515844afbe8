//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

const annID, bobID uint32 = 41001, 41002

// undoFixture is a home in which two people save a few files again and again, and undo that.
type undoFixture struct {
	*scenario
	activeMachine *Machine // runs the programs
	trackedFiles  []*trackedFile
	moments       []time.Time // between the steps
	snapshotNames []string    // snapshots

	mismatches []string
}

// TestEverySaveCanBeUndone compares versions and restores with the model of undo_model_test.go.
func TestEverySaveCanBeUndone(t *testing.T) {
	testenv.NeedAll(t, "each home takes some seconds")
	for i := range testenv.ByTier(1, 4, 100) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newUndoFixture(h, rng, []int64{roomyCapacity, vastCapacity}[i%2])
				for _, step := range s.shuffledSteps() {
					step()
					s.pause()
					if rng.oneIn(4) { // a look ends delegations, so most steps get none
						s.checkTrackedFiles()
					}
				}

				s.checkTrackedFiles()
				s.checkAllIsFreed()
				if len(s.mismatches) > 0 {
					h.Failf("%s", strings.Join(s.mismatches, "\n"))
				}
			})
		})
	}
}

func newUndoFixture(h *Home, d randomSource, capacity int64) *undoFixture {
	h.Configure = func(c *node.Config) { c.SweepEvery = 10 * time.Second }
	first := Hardware{Capacity: capacity, Link: serverHardware.Link}
	second := Hardware{Capacity: pick(d, 0, capacity), Link: serverHardware.Link}
	s := &undoFixture{scenario: newScenario(h, d, first, second), trackedFiles: []*trackedFile{
		{path: "/study/letter", owner: annID},
		{path: "/study/list", owner: bobID},
		{path: "/study/ann/diary", owner: annID, private: true},
	}}

	s.switchActiveMachine()
	s.runProgram(func(m Mount) error {
		return cmp.Or(m.Mkdir("/study"), m.Chmod("/study", 0o777),
			m.As(annID).Mkdir("/study/ann"), m.Chmod("/study/ann", 0o700))
	})
	s.addReadOnlyFolder()
	s.addPayroll()
	s.pause()

	for _, style := range saveStyles[:3] { // while the directory is new
		s.save(s.trackedFiles[0], style)
		s.pause()
	}
	return s
}

// shuffledSteps has every kind of step, so that none depends on being drawn.
func (s *undoFixture) shuffledSteps() (steps []func()) {
	add := func(times int, some ...func()) { steps = append(steps, slices.Repeat(some, times)...) }

	for _, style := range saveStyles {
		add(5, func() { s.save(pick(s.rng, s.trackedFiles...), style) })
	}
	for _, how := range swapMethods {
		add(1, func() { s.swapAndRestore(how) })
	}
	for _, change := range []func(*trackedFile){s.flipMode, s.setMtime, s.setXattr, s.linkBriefly} {
		add(2, func() { s.copyAfterChange(change) })
	}

	add(3, s.renameFolder, s.hideOrPublish, s.restoreAsReader)
	add(6, s.restoreByID, s.restoreFile, s.restoreFolder, s.chmod, s.switchActiveMachine)
	add(4, s.remove, s.takeSnapshot)
	add(2, s.dropSnapshot, s.restart, s.restoreInUse, func() { s.idle(settledAge) })
	add(2, s.copyAnyFile, func() { s.removeBackup(pick(s.rng, s.trackedFiles...)) })
	add(1, s.emptyTrashOfFile, s.autosave)
	add(1,
		func() { s.editKeepingMtime(s.removeFile) },
		func() { s.editKeepingMtime(func(p *trackedFile) { s.save(p, sedInPlace) }) })
	add(1, func() { s.saveLikeBlender(2 * time.Second) }, func() { s.saveLikeBlender(settledAge + 2*time.Second) })
	add(1, s.copyPayroll, s.copyPayrollFolder, s.renewPayrollFolder, s.restoreClosedMemo)

	if s.members[0].Capacity == roomyCapacity {
		add(1, s.overwriteBeyondCapacity, s.fillDrive, s.saveAmidTrash, s.overwriteTwice, s.failToSave)
	} else {
		add(1, func() { s.idle(briefRetention + settledAge) })
	}

	s.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

func (s *undoFixture) pause() {
	half := pick(s.rng, time.Millisecond, 20*time.Millisecond, 600*time.Millisecond)
	time.Sleep(half)
	s.moments = append(s.moments, time.Now())
	time.Sleep(half)
}

func (s *undoFixture) idle(d time.Duration) {
	s.Logf("%v pass", d)
	time.Sleep(d)
}

func (s *undoFixture) runProgram(calls func(Mount) error) timeSpan {
	s.t.Helper()
	began := time.Now()
	s.Must(s.activeMachine.Use(calls))
	return timeSpan{began, time.Now()}
}

// touch runs a program that changes only the attributes of p.
func (s *undoFixture) touch(p *trackedFile, calls func(Mount) error) {
	d := p.currentDraft()
	d.touched = append(d.touched, s.runProgram(calls))
}

func (s *undoFixture) switchActiveMachine() {
	s.activeMachine = pick(s.rng, s.members...)
	s.Logf("programs run on %s", s.activeMachine)
}

// pickExistingFile draws a file, and creates it if it is gone.
func (s *undoFixture) pickExistingFile() *trackedFile {
	p := pick(s.rng, s.trackedFiles...)
	if p.currentDraft() == nil {
		s.save(p, firstSave)
		s.pause()
	}
	return p
}

func (s *undoFixture) save(p *trackedFile, how saveStyle) {
	size := pick(s.rng, 20, 20, 3000, 3000, 70*kiB, 70*kiB, miB) // in the inode, in the log, stored, and cloned
	next := &contentDraft{data: s.rng.bytes(size + s.rng.IntN(200)), mode: p.modeOfNextSave()}
	if p.currentDraft() == nil {
		how = firstSave
	}

	other := p
	for _, q := range s.trackedFiles {
		if q != p && q.currentDraft() != nil && (other == p || len(q.currentDraft().data) >= miB) {
			other = q
		}
	}

	next.saved = s.runProgram(func(m Mount) error { return how.save(saveOperation{m.As(p.owner), p, next, other}) })
	s.Logf("%s: %s saves %v", p.path, how.name, next)
	p.save(next, how.fate)
}

// editKeepingMtime changes a file without a trace in its mtime, and returns to the time before that. In between, end
// takes the file's name, which overwrites its ctime.
func (s *undoFixture) editKeepingMtime(end func(*trackedFile)) {
	p := s.pickExistingFile()
	s.save(p, sedInPlace)
	s.idle(time.Second)
	before := time.Now()
	s.pause()

	s.save(p, tagEditorStyle)
	s.pause()
	end(p)
	s.pause()
	s.restoreAt(p.owner, p.path, before, p)
}

func (s *undoFixture) remove() { s.removeFile(s.pickExistingFile()) }

func (s *undoFixture) removeFile(p *trackedFile) {
	s.Logf("%s: rm", p.path)
	p.endDraft(unlinked, s.runProgram(func(m Mount) error { return m.Unlink(p.path) }))
}

func (s *undoFixture) chmod() { s.flipMode(s.pickExistingFile()) }

func (s *undoFixture) flipMode(p *trackedFile) {
	p.currentDraft().mode ^= 0o044
	if p.shared {
		p.currentDraft().mode |= 0o040
	}
	s.Logf("%s: chmod %o", p.path, p.currentDraft().mode)
	s.touch(p, func(m Mount) error { return m.Chmod(p.path, p.currentDraft().mode) })
}

// emptyTrashOfFile empties the trash for a file.
func (s *undoFixture) emptyTrashOfFile() {
	p := s.pickExistingFile()
	s.Logf("%s: trash empty", p.path)
	emptyTrash(s.activeMachine, p.path)
	emptyTrash(s.activeMachine, p.backupPath())
	p.forgetTrash()
}

func (s *undoFixture) takeSnapshot() {
	name := fmt.Sprint("s", s.nameCounter.Add(1))
	s.Logf("snapshot create %s", name)
	s.Must(s.activeMachine.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, "/study", name, false)
		return err
	}))

	s.snapshotNames = append(s.snapshotNames, name)
	for _, p := range s.trackedFiles {
		if d := p.currentDraft(); d != nil {
			d.snapshots[name] = p.modeOnPath(d.mode)
		}
	}
}

func (s *undoFixture) dropSnapshot() {
	if len(s.snapshotNames) == 0 {
		return
	}

	i := s.rng.IntN(len(s.snapshotNames))
	name := s.snapshotNames[i]
	s.snapshotNames = slices.Delete(s.snapshotNames, i, i+1)
	s.Logf("snapshot remove %s", name)
	mustCtl(s.activeMachine, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/study", []string{name}, false)
	})

	for _, p := range s.trackedFiles {
		for _, d := range p.drafts {
			delete(d.snapshots, name)
		}
	}
}

func (s *undoFixture) restart() {
	m := pick(s.rng, s.members...)
	pick(s.rng, m.Stop, m.Crash)()
	m.Start()
	s.awaitHealth()
}

// overwriteBeyondCapacity overwrites one file with more than the drive holds. No save may fail, and no removed file may
// go for it.
func (s *undoFixture) overwriteBeyondCapacity() {
	const size = 2 * miB
	s.Logf("versions fill the drive")
	s.runProgram(func(m Mount) error { return m.SaveFile("/busy", nil) })
	for range roomyCapacity/size + 2 {
		s.runProgram(func(m Mount) error {
			return m.overwrite("/busy", func(f File) error { return f.WriteAt(make([]byte, size), 0) })
		})
	}

	for _, p := range s.trackedFiles {
		p.allowEviction(truncated, renamedOver, movedAside)
	}
	s.makeRoom("/busy")
}

// fillDrive takes all room from the trash, and restores on the full drive.
func (s *undoFixture) fillDrive() {
	s.Logf("a film fills the drive")
	writeUntilFull(s.activeMachine)
	s.idle(15 * time.Second) // no write waits any more
	for _, p := range s.trackedFiles {
		p.allowEviction(trashEnds...)
	}

	s.checkTrackedFiles()
	s.restoreByID()
	s.checkTrackedFiles()
	s.makeRoom("/film")
}

func (s *undoFixture) makeRoom(paths ...string) {
	for _, path := range paths {
		s.runProgram(func(m Mount) error { return m.Unlink(path) })
		emptyTrash(s.activeMachine, path)
	}
	s.idle(10 * time.Second)
}
