package trash

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// failSave is a save with a refused write. A later write succeeds, so the file has so many bytes.
func (f *driveFixture) failSave(p string, size int64) {
	f.beginSave(p)
	f.reportSave(p, meta.SaveRefused)
	f.endSave(p, size, meta.SaveDoubtful)
}

// newTrashWithHeldText returns a trash whose oldest entry is the 8 MiB version of /d/doc, held after a failed save.
func newTrashWithHeldText(t *testing.T) *purgerFixture {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/d/")
	drive.createWithSize("/d/doc", 8)
	drive.failSave("/d/doc", 0)
	drive.checkTrashAfter(time.Hour, "/d/doc")
	return drive
}

func TestHeldTextIsNotEvictedForWrites(t *testing.T) {
	drive := newTrashWithHeldText(t)
	drive.createAndRemove(8, "/film")
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/d/doc")
	drive.reapOrphans()
	drive.purger.Begin()
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/d/doc")

	drive.createAndRemove(0, "/1", "/2")
	drive.purger.entriesMax = 1
	drive.checkPurgeLeaves("/d/doc")
}

func TestHeldTextCountsAsUsed(t *testing.T) {
	drive := newTrashWithHeldText(t)
	drive.createAndRemove(4, "/film")
	drive.leaveRoom(0, 0, 0)
	freeRoom := func() int64 {
		drive.must(drive.purger.Size.recount(t.Context(), drive.view(), meta.DataAmount{}))
		members := drive.purger.Size.AsFree(drive.members, drive.view())
		return placement.Room(members.Find(drive.Peers()[0]))
	}

	if got := freeRoom(); got != 4*mib {
		t.Errorf("%d bytes are shown as free", got)
	}
	drive.remove("/d/doc")
	if got := freeRoom(); got != 12*mib {
		t.Errorf("after the removal, %d bytes are shown as free", got)
	}
}

func TestHoldEndsOnRemovalFullSaveEmptyingOrExpiry(t *testing.T) {
	saveOfSize := func(size int64) func(*purgerFixture) {
		return func(drive *purgerFixture) { drive.saveOfSize("/d/doc", size) }
	}
	for name, endHold := range map[string]func(*purgerFixture){
		"removal":   func(drive *purgerFixture) { drive.remove("/d/doc") },
		"save":      saveOfSize(9 * mib),
		"same size": saveOfSize(8 * mib),
		"own path":  func(drive *purgerFixture) { drive.emptyAs(0, "/d/doc") },
		"time":      func(drive *purgerFixture) { drive.checkTrashAfter(DefaultRetention.Duration(), "") },
	} {
		t.Run(name, func(t *testing.T) {
			drive := newTrashWithHeldText(t)
			endHold(drive)
			if saves, err := drive.view().FailedSaves(); err != nil || len(saves) > 0 {
				t.Errorf("%+v, %v", saves, err)
			}

			drive.now = drive.now.Add(time.Minute)
			drive.causeShortage(8)
			for range 3 {
				drive.uptime += peerReportDelay
				_, err := drive.purger.Step(t.Context())
				drive.must(err)
			}
			if s, _ := drive.view().Trash(); s.Blocks > 0 {
				t.Errorf("%d blocks have not given way", s.Blocks)
			}
		})
	}
}

// firstHeld returns the first held version of the only file that has one.
func (f *driveFixture) firstHeld() meta.HeldVersion {
	f.t.Helper()
	saves, err := f.view().FailedSaves()
	if err != nil || len(saves) != 1 {
		f.t.Fatalf("the failed saves are %+v (%v)", saves, err)
	}
	return saves[0].Versions[0]
}

func (f *driveFixture) saveOfSize(p string, size int64) {
	f.beginSave(p)
	f.endSave(p, size, meta.SaveClosed)
}

func TestShorterSavesKeepAHold(t *testing.T) {
	drive := newTrashWithHeldText(t)
	original := drive.firstHeld().Key

	for _, size := range []int64{100, 200, 300, 0, 8*mib - 1} {
		drive.saveOfSize("/d/doc", size)
		drive.emptyAs(0, "/d")
		drive.causeShortage(4)
		drive.checkPurgeLeaves("/d/doc")

		if held := drive.firstHeld().Key; held != original {
			t.Fatalf("after a save of %d bytes, %v is held instead of %v", size, held, original)
		}
	}
}

func TestShorterSaveEndsHoldAtOlderFormatLevel(t *testing.T) {
	drive := newDriveFixtureAtLevel(t, level.WayBack)
	drive.createWithSize("/doc", 8)
	drive.failSave("/doc", 0)

	drive.saveOfSize("/doc", 100)

	if saves, err := drive.view().FailedSaves(); err != nil || len(saves) > 0 {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestHoldEndsOnlyWithSaveAsLongAsLongestText(t *testing.T) {
	drive := newTrashWithHeldText(t)
	for _, fragment := range []int64{100, 200, 9 * mib, 300, 400, 0} {
		drive.failSave("/d/doc", fragment)
	}

	drive.saveOfSize("/d/doc", 8*mib)
	drive.firstHeld()

	drive.saveOfSize("/d/doc", 9*mib)
	if saves, err := drive.view().FailedSaves(); err != nil || len(saves) > 0 {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestFreeSpaceEstimateDoesNotReadEveryHold(t *testing.T) {
	const holds = 100
	drive := newPurgerFixture(t)
	for i := range holds {
		drive.createWithSize(fmt.Sprint("/", i), 1)
		drive.failSave(fmt.Sprint("/", i), 0)
	}
	drive.leaveRoom(0, 0, 0)

	countJob := drive.purger.Size.Job(drive.purger.View, func() meta.SafetySummary { return meta.SafetySummary{} })
	recount := func() {
		_, err := countJob.Step(t.Context())
		drive.must(err)
	}
	freeRoom := func() int64 {
		drive.reads = 0
		v, err := drive.purger.View()
		drive.must(err)
		defer v.Close()
		members := drive.purger.Size.UpToDate(t.Context(), v).AsFree(drive.members, v)
		return placement.Room(members.Find(drive.Peers()[0]))
	}

	drive.createAndRemove(4, "/film")
	recount()

	drive.createAndRemove(2, "/photo")
	if got := freeRoom(); got != 6*mib || drive.reads >= holds {
		t.Errorf("%d bytes are shown as free, after reading %d keys", got, drive.reads)
	}

	drive.emptyAs(0, "/0")
	recount()
	if got := freeRoom(); got != 6*mib {
		t.Errorf("after the end of a hold, %d bytes are shown as free", got)
	}
}

func TestFurtherFailedSavesKeepTheFirstText(t *testing.T) {
	drive := newTrashWithHeldText(t)
	first := drive.entriesAt("/d/doc")[0].Key
	for range 6 {
		drive.write("/d/doc", 1)
		drive.failSave("/d/doc", 0)
	}

	drive.write("/d/doc", 1)
	drive.beginSave("/d/doc")
	drive.endSave("/d/doc", 0, meta.SaveDoubtful) // its daemon has crashed
	drive.emptyAs(0, "/d")

	saves, err := drive.view().FailedSaves()
	if err != nil || len(saves) != 1 || saves[0].Versions[0].Key != first {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestEmptyingAFolderKeepsAHeldText(t *testing.T) {
	drive := newTrashWithHeldText(t)
	drive.createAndRemove(1, "/d/film")
	drive.move("/d/doc", "/doc")
	drive.remove("/d")

	plan, err := drive.trashOf(root).PlanEmpty(t.Context(), "/")
	if err != nil || len(plan.Held) != 1 || plan.Left != 1 {
		t.Errorf("%+v, %v", plan, err)
	}

	drive.emptyAs(0, "/")
	drive.checkTrashPaths(root, "/", "/d /d/doc")
	drive.emptyAs(0, "/doc")
	drive.checkTrashPaths(root, "/", "/d")
}

// The trash is on the first two peers. The third is drained, so the first must take a copy of a present file.
func TestHeldTextIsEvictedLastForMissingCopies(t *testing.T) {
	fromOlderPeer := func(t *testing.T) *purgerFixture { // it reports only the end of the save
		drive := newPurgerFixture(t)
		drive.create(0, 0o755, "/d/")
		drive.createWithSize("/d/doc", 8)
		drive.beginSave("/d/doc")
		drive.endSave("/d/doc", 0, meta.SaveFailed)
		drive.checkTrashAfter(time.Hour, "/d/doc")
		return drive
	}
	for _, newFixture := range []func(*testing.T) *purgerFixture{newTrashWithHeldText, fromOlderPeer} {
		for room, want := range map[int64]string{21: "/d/doc /film", 17: "/d/doc", 10: "", 2: "/d/doc /film"} {
			drive := newFixture(t)
			drive.createAndRemove(4, "/film")

			drive.create(0, 0o644, "/present")
			op := meta.Commit{Ino: drive.stat("/present").Ino, End: 16 * mib, Synced: true}
			for i := range int64(16) {
				op.Extents = append(op.Extents, extent.Extent{
					Off:      i * mib,
					Span:     blockstore.Span{Extent: blockstore.ID{200, byte(i)}, Count: 2048},
					Location: placement.ExtentLocation{Data: 1, Peers: drive.Peers()[1:]},
				})
			}
			drive.mustApply(op)

			drive.peer(2).State = cluster.Draining
			drive.stuck = true
			drive.leaveRoom(room, 200, 200)
			drive.checkPurgeLeaves(want)
		}
	}
}

func TestWholeTextIsHeldBeforeFragmentOfKilledSave(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/d/")
	drive.createWithSize("/d/doc", 8)
	drive.beginSave("/d/doc")
	drive.endSave("/d/doc", mib, meta.SaveClosed)
	wholeText := drive.entriesAt("/d/doc")[0].Key
	drive.failSave("/d/doc", 0)

	saves, err := drive.view().FailedSaves()
	if err != nil || len(saves) != 1 || len(saves[0].Versions) != 2 || saves[0].Versions[0].Key != wholeText {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestFirstTextStaysHeldWhenLaterOneIsDropped(t *testing.T) {
	drive := newTrashWithHeldText(t)
	first := drive.entriesAt("/d/doc")[0].Key
	drive.write("/d/doc", 1)
	drive.failSave("/d/doc", 0)
	saves, err := drive.view().FailedSaves()
	drive.must(err)

	fragment := saves[0].Versions[1].TrashEntry
	drive.must(ProposeFunc(drive.Apply).Drop(t.Context(), []meta.TrashEntry{fragment}, meta.Emptied, drive.metaTime()))
	saves, err = drive.view().FailedSaves()
	if err != nil || len(saves) != 1 || len(saves[0].Versions) != 1 || saves[0].Versions[0].Key != first {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestQuotaLimitsItsHeldTexts(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/d/")
	drive.mustApply(meta.SetQuota{Dir: drive.stat("/d").Ino, MaxBytes: 10 * mib, MaxFiles: meta.NoLimit})
	for _, p := range []string{"/d/a", "/d/b", "/d/c", "/d/e"} {
		drive.createWithSize(p, 8)
		drive.beginSave(p)
		drive.reportSave(p, meta.SaveRefused)
		drive.endSave(p, 0, meta.SaveFailed)
	}

	drive.causeShortage(12)
	drive.checkPurgeLeaves("/d/a /d/b")
}

func TestHeldTextIsNotEvictedForItsOwnMissingCopy(t *testing.T) {
	drive := newTrashWithHeldText(t)
	drive.createAndRemove(4, "/film")
	drive.createWithSize("/present", 16)
	drive.peer(1).State = cluster.Draining
	drive.stuck = true
	drive.leaveRoom(200, 200, 22)
	drive.checkPurgeLeaves("/d/doc /film")
}

func TestAlarmCountsFailedSavesWithoutPaths(t *testing.T) {
	drive := newTrashWithHeldText(t)
	var events []string
	alarm := SpaceAlarm{Event: func(kind, text string, _ ...any) { events = append(events, kind+": "+text) }}
	reportFailedSaves := func() {
		drive.now = drive.now.Add(failedSaveInterval)
		drive.must(alarm.reportFailedSaves(drive.view(), drive.now))
	}

	reportFailedSaves()
	reportFailedSaves()
	drive.createWithSize("/other", 1)
	drive.failSave("/other", 0)
	reportFailedSaves()
	if len(events) != 2 || !strings.Contains(events[1], "2 files") || strings.Contains(events[1], "/") {
		t.Errorf("%q", events)
	}
}

func TestOnlyReadersGetThePathOfAHeldText(t *testing.T) {
	for mode, want := range map[uint32]string{0o777: "/d/in/doc", 0o755: "", 0o733: "", 0o700: ""} {
		drive := newTrashWithHeldText(t)
		drive.create(0, mode, "/d/in/")
		drive.createWithSize("/d/in/doc", 1)
		drive.failSave("/d/in/doc", 0)
		saves, err := drive.view().FailedSaves()
		drive.must(err)
		got, _ := HeldTextPath(t.Context(), drive.view(), user(2), saves[1].Versions[0])
		if got != want {
			t.Errorf("with the mode %o, another user gets %q", mode, got)
		}
	}
}
