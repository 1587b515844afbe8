package trash

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

func (f *driveFixture) beginSave(p string) {
	f.mustApply(meta.SetAttr{Ino: f.stat(p).Ino, Mask: meta.SetSize | meta.KeepOld | meta.Saving, Time: f.metaTime()})
}

// endSave ends a save after which the file has so many bytes.
func (f *driveFixture) endSave(p string, size int64, state meta.SaveState) {
	ino := f.stat(p).Ino
	f.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: size, Time: f.metaTime()})
	f.reportSave(p, state)
}

func (f *driveFixture) reportSave(p string, state meta.SaveState) {
	f.mustApply(meta.ReportFileSaveOutcomes{
		Saves: []meta.FileSaveOutcome{{File: f.stat(p).Ino, State: state}},
		Seen:  f.Index(),
		Time:  f.metaTime(),
	})
}

func TestFallbackOfRunningSaveIsNeverEvicted(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createWithSize("/doc", 8)
	before := drive.Index()
	drive.beginSave("/doc")
	drive.mustApply(meta.ReportFileSaveOutcomes{
		Saves: []meta.FileSaveOutcome{{File: drive.stat("/doc").Ino, State: meta.SaveClosed}},
		Seen:  before,
	})
	drive.createAndRemove(8, "/photo")

	drive.causeShortage(4)
	drive.checkPurgeLeaves("/doc")
	drive.must(ProposeFunc(drive.Apply).Drop(t.Context(),
		[]meta.TrashEntry{drive.entriesAt("/doc")[0].TrashEntry}, meta.GaveWay, drive.metaTime()))
	drive.checkTrashPaths(root, "/", "/doc")

	drive.emptyAs(0, "/doc")
	drive.checkTrashPaths(root, "/", "")
	drive.must(drive.view().EachFallback(func(f *meta.Fallback) { t.Errorf("%+v has no entry", f) }))
}

func TestFallbackOfIncompleteSaveCountsAsRemovedFile(t *testing.T) {
	for name, c := range map[string]struct {
		size  int64
		state meta.SaveState
		want  string
	}{
		"complete": {8 * mib, meta.SaveClosed, "/photo"},
		"shorter":  {mib, meta.SaveClosed, "/doc"},
		"doubtful": {9 * mib, meta.SaveDoubtful, "/doc"},
		"failed":   {9 * mib, meta.SaveFailed, "/doc"},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newPurgerFixture(t)
			for i := range 3 {
				drive.peer(i).Capacity = 80 * mib // the version exceeds its share
			}
			drive.createAndRemove(8, "/photo")
			drive.createWithSize("/doc", 8)
			drive.beginSave("/doc")
			drive.endSave("/doc", c.size, c.state)
			drive.checkTrashAfter(killedSaveGrace, "/doc /photo")

			drive.causeShortage(4)
			drive.checkPurgeLeaves(c.want)
		})
	}
}

func TestFallbackIsNotEvictedForItsRefusedWrite(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createWithSize("/doc", 8)
	drive.beginSave("/doc")
	drive.causeShortage(4)
	drive.endSave("/doc", 0, meta.SaveFailed)
	drive.checkPurgeLeaves("/doc")
	drive.checkPurgeLeaves("/doc")
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/doc")
}

func TestFallbackOfKilledSaveIsEvictedOnlyForLaterWrites(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createWithSize("/doc", 8)
	drive.beginSave("/doc")
	drive.causeShortage(4)
	drive.checkTrashAfter(time.Millisecond, "/doc")
	drive.endSave("/doc", mib, meta.SaveClosed)
	drive.checkPurgeLeaves("/doc")
	drive.causeShortage(4)
	drive.checkPurgeLeaves("")
}

func TestSaveAfterKilledSaveKeepsBothFallbacks(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createWithSize("/doc", 8)
	drive.beginSave("/doc")
	drive.endSave("/doc", mib, meta.SaveClosed)

	drive.beginSave("/doc")
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/doc /doc")
	drive.endSave("/doc", mib, meta.SaveClosed)
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/doc")
}

func TestFallbackOfFailedSaveGetsFullRetention(t *testing.T) {
	drive := newPurgerFixture(t)
	for p, state := range map[string]meta.SaveState{"/failed": meta.SaveFailed, "/saved": meta.SaveClosed} {
		drive.createWithSize(p, 1)
		drive.beginSave(p)
		drive.endSave(p, mib, state)
	}

	due := []meta.TrashEntry{drive.entriesAt("/failed")[0].TrashEntry, drive.entriesAt("/saved")[0].TrashEntry}
	drive.must(ProposeFunc(drive.Apply).Drop(t.Context(), due, meta.Expired, drive.metaTime()))
	drive.checkTrashAfter(time.Hour, "/failed")
	drive.checkTrashAfter(DefaultRetention.Duration(), "")
}

func TestVersionsAreEvictedForSaveIfAllowanceIsUsed(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createWithSize("/doc", 8)
	drive.truncate("/doc")
	for i := range 3 {
		drive.peer(i).Allowance = 32 * mib
	}

	drive.leaveRoom(-32, -32, -32)
	drive.requestEviction(2, 4)
	drive.checkPurgeLeaves("/doc")
	drive.mustApply(meta.RequestTrashEviction{
		Layout: placement.Layout{Copies: 2},
		Time:   drive.metaTime(),
		Loan:   placement.WholeAllowance,
	})
	drive.checkPurgeLeaves("")
}
