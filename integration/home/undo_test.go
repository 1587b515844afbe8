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
					if rng.oneIn(4) { // a check ends delegations, so most steps get none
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

func newUndoFixture(h *Home, rng randomSource, capacity int64) *undoFixture {
	h.Configure = func(c *node.Config) { c.SweepEvery = 10 * time.Second }
	first := Hardware{Capacity: capacity, Link: serverHardware.Link}
	second := Hardware{Capacity: pick(rng, 0, capacity), Link: serverHardware.Link}
	u := &undoFixture{scenario: newScenario(h, rng, first, second), trackedFiles: []*trackedFile{
		{path: "/study/letter", owner: annID},
		{path: "/study/list", owner: bobID},
		{path: "/study/ann/diary", owner: annID, private: true},
	}}

	u.switchActiveMachine()
	u.runProgram(func(m Mount) error {
		return cmp.Or(m.Mkdir("/study"), m.Chmod("/study", 0o777),
			m.AsUser(annID).Mkdir("/study/ann"), m.Chmod("/study/ann", 0o700))
	})
	u.addReadOnlyFolder()
	u.addPayroll()
	u.pause()

	for _, style := range saveStyles[:3] { // while the directory is new
		u.save(u.trackedFiles[0], style)
		u.pause()
	}
	return u
}

// shuffledSteps has every kind of step, so that none depends on being drawn.
func (u *undoFixture) shuffledSteps() (steps []func()) {
	add := func(times int, newSteps ...func()) { steps = append(steps, slices.Repeat(newSteps, times)...) }

	for _, style := range saveStyles {
		add(5, func() { u.save(pick(u.rng, u.trackedFiles...), style) })
	}
	for _, method := range swapMethods {
		add(1, func() { u.swapAndRestore(method) })
	}
	for _, change := range []func(*trackedFile){u.flipMode, u.setMtime, u.setXattr, u.linkBriefly} {
		add(2, func() { u.copyAfterChange(change) })
	}

	add(3, u.renameFolder, u.hideOrPublish, u.restoreAsReader)
	add(6, u.restoreByID, u.restoreFile, u.restoreFolder, u.chmod, u.switchActiveMachine)
	add(4, u.remove, u.takeSnapshot)
	add(2, u.dropSnapshot, u.restart, u.restoreInUse, func() { u.idle(settledAge) })
	add(2, u.copyAnyFile, func() { u.removeBackup(pick(u.rng, u.trackedFiles...)) })
	add(1, u.emptyTrashOfFile, u.autosave, u.renewFolderAndRestore)
	add(1,
		func() { u.editKeepingMtime(u.removeFile) },
		func() { u.editKeepingMtime(func(f *trackedFile) { u.save(f, sedInPlace) }) })
	add(1, func() { u.saveLikeBlender(2 * time.Second) }, func() { u.saveLikeBlender(settledAge + 2*time.Second) })
	add(1, u.copyPayroll, u.copyPayrollFolder, u.renewPayrollFolder, u.restoreClosedMemo)

	if u.members[0].Capacity == roomyCapacity {
		add(1, u.overwriteBeyondCapacity, u.fillDrive, u.saveAmidTrash, u.overwriteTwice, u.failToSave)
	} else {
		add(1, func() { u.idle(briefRetention + settledAge) })
	}

	u.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

func (u *undoFixture) pause() {
	half := pick(u.rng, time.Millisecond, 20*time.Millisecond, 600*time.Millisecond)
	time.Sleep(half)
	u.moments = append(u.moments, time.Now())
	time.Sleep(half)
}

func (u *undoFixture) idle(d time.Duration) {
	u.Logf("%v pass", d)
	time.Sleep(d)
}

func (u *undoFixture) runProgram(calls func(Mount) error) timeSpan {
	u.t.Helper()
	start := time.Now()
	u.Must(u.activeMachine.Use(calls))
	return timeSpan{start, time.Now()}
}

// changeAttrs runs a program that changes only the attributes of a file.
func (u *undoFixture) changeAttrs(f *trackedFile, calls func(Mount) error) {
	d := f.currentDraft()
	d.touched = append(d.touched, u.runProgram(calls))
}

func (u *undoFixture) switchActiveMachine() {
	u.activeMachine = pick(u.rng, u.members...)
	u.Logf("programs run on %s", u.activeMachine)
}

// pickExistingFile draws a file, and creates it if it is gone.
func (u *undoFixture) pickExistingFile() *trackedFile {
	f := pick(u.rng, u.trackedFiles...)
	if f.currentDraft() == nil {
		u.save(f, firstSave)
		u.pause()
	}
	return f
}

func (u *undoFixture) save(f *trackedFile, style saveStyle) {
	size := pick(u.rng, 20, 20, 3000, 3000, 70*kiB, 70*kiB, miB) // in the inode, in the log, stored, and cloned
	next := &contentDraft{data: u.rng.bytes(size + u.rng.IntN(200)), mode: f.modeOfNextSave()}
	if f.currentDraft() == nil {
		style = firstSave
	}

	other := f
	for _, candidate := range u.trackedFiles {
		if candidate != f && candidate.currentDraft() != nil &&
			(other == f || len(candidate.currentDraft().data) >= miB) {
			other = candidate
		}
	}

	next.saved = u.runProgram(func(m Mount) error {
		return style.save(saveOperation{m.AsUser(f.owner), f, next, other})
	})
	u.Logf("%s: %s saves %v", f.path, style.name, next)
	f.save(next, style.endKind)
}

// editKeepingMtime changes a file without a trace in its mtime, and returns to the time before that. In between,
// displace takes the file's name, which overwrites its ctime.
func (u *undoFixture) editKeepingMtime(displace func(*trackedFile)) {
	f := u.pickExistingFile()
	u.save(f, sedInPlace)
	u.idle(time.Second)
	before := time.Now()
	u.pause()

	u.save(f, tagEditorStyle)
	u.pause()
	displace(f)
	u.pause()
	u.restoreAt(f.owner, f.path, before, f)
}

func (u *undoFixture) remove() { u.removeFile(u.pickExistingFile()) }

func (u *undoFixture) removeFile(f *trackedFile) {
	u.Logf("%s: rm", f.path)
	f.endDraft(unlinked, u.runProgram(func(m Mount) error { return m.Unlink(f.path) }))
}

func (u *undoFixture) chmod() { u.flipMode(u.pickExistingFile()) }

func (u *undoFixture) flipMode(f *trackedFile) {
	f.currentDraft().mode ^= 0o044
	if f.shared {
		f.currentDraft().mode |= 0o040
	}
	u.Logf("%s: chmod %o", f.path, f.currentDraft().mode)
	u.changeAttrs(f, func(m Mount) error { return m.Chmod(f.path, f.currentDraft().mode) })
}

// emptyTrashOfFile empties the trash for a file.
func (u *undoFixture) emptyTrashOfFile() {
	f := u.pickExistingFile()
	u.Logf("%s: trash empty", f.path)
	emptyTrash(u.activeMachine, f.path)
	emptyTrash(u.activeMachine, f.backupPath())
	f.forgetTrash()
}

func (u *undoFixture) takeSnapshot() {
	name := fmt.Sprint("s", u.nameCounter.Add(1))
	u.Logf("snapshot create %s", name)
	u.Must(u.activeMachine.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, "/study", name, false)
		return err
	}))

	u.snapshotNames = append(u.snapshotNames, name)
	for _, f := range u.trackedFiles {
		if d := f.currentDraft(); d != nil {
			d.snapshots[name] = f.modeOnPath(d.mode)
		}
		if d := f.backup; d != nil {
			d.backupSnapshots[name] = f.modeOnPath(d.mode)
		}
	}
}

func (u *undoFixture) dropSnapshot() {
	if len(u.snapshotNames) == 0 {
		return
	}

	i := u.rng.IntN(len(u.snapshotNames))
	name := u.snapshotNames[i]
	u.snapshotNames = slices.Delete(u.snapshotNames, i, i+1)
	u.Logf("snapshot remove %s", name)
	mustCtl(u.activeMachine, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/study", []string{name}, false)
	})

	for _, f := range u.trackedFiles {
		for _, d := range f.drafts {
			delete(d.snapshots, name)
			delete(d.backupSnapshots, name)
		}
	}
}

func (u *undoFixture) restart() {
	m := pick(u.rng, u.members...)
	pick(u.rng, m.Stop, m.Crash)()
	m.Start()
	u.awaitHealth()
}

// overwriteBeyondCapacity overwrites one file with more than the drive holds. No save may fail, and no removed file may
// go for it.
func (u *undoFixture) overwriteBeyondCapacity() {
	const size = 2 * miB
	u.Logf("versions fill the drive")
	u.runProgram(func(m Mount) error { return m.SaveFile("/busy", nil) })
	for range roomyCapacity/size + 2 {
		u.runProgram(func(m Mount) error {
			return m.overwrite("/busy", func(f File) error { return f.WriteAt(make([]byte, size), 0) })
		})
	}

	for _, file := range u.trackedFiles {
		file.allowEviction(truncated, renamedOver, movedAside)
	}
	u.makeRoom("/busy")
}

// fillDrive takes all room from the trash, and restores on the full drive.
func (u *undoFixture) fillDrive() {
	u.Logf("a film fills the drive")
	writeUntilFull(u.activeMachine)
	u.idle(15 * time.Second) // no write waits any more
	for _, f := range u.trackedFiles {
		f.allowEviction(trashEnds...)
	}

	u.checkTrackedFiles()
	u.restoreByID()
	u.checkTrackedFiles()
	u.makeRoom("/film")
}

func (u *undoFixture) makeRoom(paths ...string) {
	for _, path := range paths {
		u.runProgram(func(m Mount) error { return m.Unlink(path) })
		emptyTrash(u.activeMachine, path)
	}
	u.idle(10 * time.Second)
}
