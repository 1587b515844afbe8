package trash

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

func (r *rig) beginSave(p string) {
	r.do(meta.SetAttr{Ino: r.stat(p).Ino, Mask: meta.SetSize | meta.KeepOld | meta.Saving, Time: r.time()})
}

// endSave ends a save after which the file has so many bytes.
func (r *rig) endSave(p string, size int64, state meta.FileSaveProgress) {
	ino := r.stat(p).Ino
	r.do(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: size, Time: r.time()})
	r.report(p, state)
}

func (r *rig) report(p string, state meta.FileSaveProgress) {
	r.do(meta.ReportFileSaveOutcomes{Saves: []meta.FileSaveOutcome{{File: r.stat(p).Ino, State: state}},
		Seen: r.Index(), Time: r.time()})
}

func TestNoShortageDropsTheFallbackOfARunningSave(t *testing.T) {
	r := newKept(t)
	r.fill("/doc", 8)
	before := r.Index()
	r.beginSave("/doc")
	r.do(meta.ReportFileSaveOutcomes{Saves: []meta.FileSaveOutcome{{File: r.stat("/doc").Ino, State: meta.SaveClosed}},
		Seen: before})
	r.discard(8, "/photo")

	r.lack(4)
	r.leaves("/doc")
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), []meta.TrashEntry{r.itemsAt("/doc")[0].TrashEntry}, meta.GaveWay,
		r.time()))
	r.lists(root, "/", "/doc")

	r.emptyAs(0, "/doc")
	r.lists(root, "/", "")
	r.must(r.view().EachFallback(func(f *meta.VersionBeforeUnfinishedSave) { t.Errorf("%+v has no entry", f) }))
}

func TestTheFallbackOfAnIncompleteSaveCountsAsARemovedFile(t *testing.T) {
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
			r := newKept(t)
			for i := range 3 {
				r.peer(i).Capacity = 80 * mib // the version exceeds its share
			}
			r.discard(8, "/photo")
			r.fill("/doc", 8)
			r.beginSave("/doc")
			r.endSave("/doc", c.size, c.state)
			r.after(killedSaveGrace, "/doc /photo")

			r.lack(4)
			r.leaves(c.left)
		})
	}
}

func TestAFallbackDoesNotGiveWayToItsRefusedWrite(t *testing.T) {
	r := newKept(t)
	r.fill("/doc", 8)
	r.beginSave("/doc")
	r.lack(4)
	r.endSave("/doc", 0, meta.SaveFailed)
	r.leaves("/doc")
	r.leaves("/doc")
	r.lack(4)
	r.leaves("/doc")
}

func TestTheFallbackOfAKilledSaveGivesWayOnlyToLaterWrites(t *testing.T) {
	r := newKept(t)
	r.fill("/doc", 8)
	r.beginSave("/doc")
	r.lack(4)
	r.after(time.Millisecond, "/doc")
	r.endSave("/doc", mib, meta.SaveClosed)
	r.leaves("/doc")
	r.lack(4)
	r.leaves("")
}

func TestTheSaveAfterAKilledOneKeepsTheWholeText(t *testing.T) {
	r := newKept(t)
	r.fill("/doc", 8)
	r.beginSave("/doc")
	r.endSave("/doc", mib, meta.SaveClosed)
	r.beginSave("/doc")
	r.lack(4)
	r.leaves("/doc /doc")
	r.endSave("/doc", mib, meta.SaveClosed)
	r.lack(4)
	r.leaves("/doc")
}

func TestTheFallbackOfABusyFileGetsTheFullTime(t *testing.T) {
	r := newKept(t)
	for p, state := range map[string]meta.FileSaveProgress{"/failed": meta.SaveFailed, "/saved": meta.SaveClosed} {
		r.fill(p, 1)
		r.beginSave(p)
		r.endSave(p, mib, state)
	}

	due := []meta.TrashEntry{r.itemsAt("/failed")[0].TrashEntry, r.itemsAt("/saved")[0].TrashEntry}
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), due, meta.Expired, r.time()))
	r.after(time.Hour, "/failed")
	r.after(DefaultRetention.Duration(), "")
}

func TestVersionsGiveWayToASaveThatFindsTheAllowanceUsed(t *testing.T) {
	r := newKept(t)
	r.fill("/doc", 8)
	r.truncate("/doc")
	for i := range 3 {
		r.peer(i).Allowance = 32 * mib
	}

	r.leaveRoom(-32, -32, -32)
	r.waits(2, 4)
	r.leaves("/doc")
	r.do(meta.RequestTrashEviction{Layout: placement.Layout{Copies: 2}, Time: r.time(), Loan: placement.WholeAllowance})
	r.leaves("")
}
