package trash

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

func (r *driveFixture) beginSave(p string) {
	r.mustApply(meta.SetAttr{Ino: r.stat(p).Ino, Mask: meta.SetSize | meta.KeepOld | meta.Saving, Time: r.metaTime()})
}

// endSave ends a save after which the file has so many bytes.
func (r *driveFixture) endSave(p string, size int64, state meta.FileSaveProgress) {
	ino := r.stat(p).Ino
	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: size, Time: r.metaTime()})
	r.reportSave(p, state)
}

func (r *driveFixture) reportSave(p string, state meta.FileSaveProgress) {
	r.mustApply(meta.ReportFileSaveOutcomes{
		Saves: []meta.FileSaveOutcome{{File: r.stat(p).Ino, State: state}},
		Seen:  r.Index(),
		Time:  r.metaTime(),
	})
}

func TestFallbackOfRunningSaveIsNeverEvicted(t *testing.T) {
	r := newPurgerFixture(t)
	r.createWithSize("/doc", 8)
	before := r.Index()
	r.beginSave("/doc")
	r.mustApply(meta.ReportFileSaveOutcomes{
		Saves: []meta.FileSaveOutcome{{File: r.stat("/doc").Ino, State: meta.SaveClosed}},
		Seen:  before,
	})
	r.createAndRemove(8, "/photo")

	r.causeShortage(4)
	r.checkPurgeLeaves("/doc")
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), []meta.TrashEntry{r.entriesAt("/doc")[0].TrashEntry}, meta.GaveWay,
		r.metaTime()))
	r.checkTrashPaths(root, "/", "/doc")

	r.emptyAs(0, "/doc")
	r.checkTrashPaths(root, "/", "")
	r.must(r.view().EachFallback(func(f *meta.VersionBeforeUnfinishedSave) { t.Errorf("%+v has no entry", f) }))
}

func TestFallbackOfIncompleteSaveCountsAsRemovedFile(t *testing.T) {
	for name, c := range map[string]struct {
		size  int64
		state meta.FileSaveProgress
		left  string
	}{
		"complete": {8 * mib, meta.SaveClosed, "/photo"},
		"shorter":  {mib, meta.SaveClosed, "/doc"},
		"doubtful": {9 * mib, meta.SaveDoubtful, "/doc"},
		"failed":   {9 * mib, meta.SaveFailed, "/doc"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPurgerFixture(t)
			for i := range 3 {
				r.peer(i).Capacity = 80 * mib // the version exceeds its share
			}
			r.createAndRemove(8, "/photo")
			r.createWithSize("/doc", 8)
			r.beginSave("/doc")
			r.endSave("/doc", c.size, c.state)
			r.checkTrashAfter(killedSaveGrace, "/doc /photo")

			r.causeShortage(4)
			r.checkPurgeLeaves(c.left)
		})
	}
}

func TestFallbackIsNotEvictedForItsRefusedWrite(t *testing.T) {
	r := newPurgerFixture(t)
	r.createWithSize("/doc", 8)
	r.beginSave("/doc")
	r.causeShortage(4)
	r.endSave("/doc", 0, meta.SaveFailed)
	r.checkPurgeLeaves("/doc")
	r.checkPurgeLeaves("/doc")
	r.causeShortage(4)
	r.checkPurgeLeaves("/doc")
}

func TestFallbackOfKilledSaveIsEvictedOnlyForLaterWrites(t *testing.T) {
	r := newPurgerFixture(t)
	r.createWithSize("/doc", 8)
	r.beginSave("/doc")
	r.causeShortage(4)
	r.checkTrashAfter(time.Millisecond, "/doc")
	r.endSave("/doc", mib, meta.SaveClosed)
	r.checkPurgeLeaves("/doc")
	r.causeShortage(4)
	r.checkPurgeLeaves("")
}

func TestSaveAfterKilledSaveKeepsBothFallbacks(t *testing.T) {
	r := newPurgerFixture(t)
	r.createWithSize("/doc", 8)
	r.beginSave("/doc")
	r.endSave("/doc", mib, meta.SaveClosed)

	r.beginSave("/doc")
	r.causeShortage(4)
	r.checkPurgeLeaves("/doc /doc")
	r.endSave("/doc", mib, meta.SaveClosed)
	r.causeShortage(4)
	r.checkPurgeLeaves("/doc")
}

func TestFallbackOfFailedSaveGetsFullRetention(t *testing.T) {
	r := newPurgerFixture(t)
	for p, state := range map[string]meta.FileSaveProgress{"/failed": meta.SaveFailed, "/saved": meta.SaveClosed} {
		r.createWithSize(p, 1)
		r.beginSave(p)
		r.endSave(p, mib, state)
	}

	due := []meta.TrashEntry{r.entriesAt("/failed")[0].TrashEntry, r.entriesAt("/saved")[0].TrashEntry}
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), due, meta.Expired, r.metaTime()))
	r.checkTrashAfter(time.Hour, "/failed")
	r.checkTrashAfter(DefaultRetention.Duration(), "")
}

func TestVersionsAreEvictedForSaveIfAllowanceIsUsed(t *testing.T) {
	r := newPurgerFixture(t)
	r.createWithSize("/doc", 8)
	r.truncate("/doc")
	for i := range 3 {
		r.peer(i).Allowance = 32 * mib
	}

	r.leaveRoom(-32, -32, -32)
	r.requestEviction(2, 4)
	r.checkPurgeLeaves("/doc")
	r.mustApply(meta.RequestTrashEviction{
		Layout: placement.Layout{Copies: 2},
		Time:   r.metaTime(),
		Loan:   placement.WholeAllowance,
	})
	r.checkPurgeLeaves("")
}
