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
func (r *driveFixture) failSave(p string, size int64) {
	r.beginSave(p)
	r.reportSave(p, meta.SaveRefused)
	r.endSave(p, size, meta.SaveDoubtful)
}

// newTrashWithHeldText returns a trash whose oldest entry is the 8 MiB text of /d/doc, held after a failed save.
func newTrashWithHeldText(t *testing.T) *purgerFixture {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/d/")
	r.createWithSize("/d/doc", 8)
	r.failSave("/d/doc", 0)
	r.checkTrashAfter(time.Hour, "/d/doc")
	return r
}

func TestHeldTextIsNotEvictedForWrites(t *testing.T) {
	r := newTrashWithHeldText(t)
	r.createAndRemove(8, "/film")
	r.causeShortage(4)
	r.checkPurgeLeaves("/d/doc")
	r.reapOrphans()
	r.purger.Begin()
	r.causeShortage(4)
	r.checkPurgeLeaves("/d/doc")

	r.createAndRemove(0, "/1", "/2")
	r.purger.entriesMax = 1
	r.checkPurgeLeaves("/d/doc")
}

func TestHeldTextCountsAsUsed(t *testing.T) {
	r := newTrashWithHeldText(t)
	r.createAndRemove(4, "/film")
	r.leaveRoom(0, 0, 0)
	room := func() int64 {
		r.must(r.purger.Size.recount(t.Context(), r.view(), meta.DataAmount{}))
		then := r.purger.Size.AsFree(r.members, r.view())
		return placement.Room(then.Find(r.Peers()[0]))
	}

	if got := room(); got != 4*mib {
		t.Errorf("%d bytes are shown as free", got)
	}
	r.remove("/d/doc")
	if got := room(); got != 12*mib {
		t.Errorf("after the removal, %d bytes are shown as free", got)
	}
}

func TestHoldEndsOnRemovalFullSaveEmptyingOrExpiry(t *testing.T) {
	save := func(size int64) func(*purgerFixture) {
		return func(r *purgerFixture) { r.saveOfSize("/d/doc", size) }
	}
	for name, end := range map[string]func(*purgerFixture){
		"removal":   func(r *purgerFixture) { r.remove("/d/doc") },
		"save":      save(9 * mib),
		"same size": save(8 * mib),
		"own path":  func(r *purgerFixture) { r.emptyAs(0, "/d/doc") },
		"time":      func(r *purgerFixture) { r.checkTrashAfter(DefaultRetention.Duration(), "") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newTrashWithHeldText(t)
			end(r)
			if saves, err := r.view().FailedSaves(); err != nil || len(saves) > 0 {
				t.Errorf("%+v, %v", saves, err)
			}

			r.now = r.now.Add(time.Minute)
			r.causeShortage(8)
			for range 3 {
				r.running += peerReportDelay
				_, err := r.purger.Step(t.Context())
				r.must(err)
			}
			if s, _ := r.view().Trash(); s.Blocks > 0 {
				t.Errorf("%d blocks have not given way", s.Blocks)
			}
		})
	}
}

// firstHeld returns the first held text of the only file that has one.
func (r *driveFixture) firstHeld() meta.UnevictableTrashVersion {
	r.t.Helper()
	saves, err := r.view().FailedSaves()
	if err != nil || len(saves) != 1 {
		r.t.Fatalf("the failed saves are %+v (%v)", saves, err)
	}
	return saves[0].Texts[0]
}

func (r *driveFixture) saveOfSize(p string, size int64) {
	r.beginSave(p)
	r.endSave(p, size, meta.SaveClosed)
}

func TestShorterSavesKeepAHold(t *testing.T) {
	r := newTrashWithHeldText(t)
	original := r.firstHeld().Key

	for _, size := range []int64{100, 200, 300, 0, 8*mib - 1} {
		r.saveOfSize("/d/doc", size)
		r.emptyAs(0, "/d")
		r.causeShortage(4)
		r.checkPurgeLeaves("/d/doc")

		if held := r.firstHeld().Key; held != original {
			t.Fatalf("after a save of %d bytes, %v is held instead of %v", size, held, original)
		}
	}
}

func TestShorterSaveEndsHoldAtOlderFormatLevel(t *testing.T) {
	r := newDriveFixtureAtLevel(t, level.WayBack)
	r.createWithSize("/doc", 8)
	r.failSave("/doc", 0)

	r.saveOfSize("/doc", 100)

	if saves, err := r.view().FailedSaves(); err != nil || len(saves) > 0 {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestHoldEndsOnlyWithSaveAsLongAsLongestText(t *testing.T) {
	r := newTrashWithHeldText(t)
	for _, fragment := range []int64{100, 200, 9 * mib, 300, 400, 0} {
		r.failSave("/d/doc", fragment)
	}

	r.saveOfSize("/d/doc", 8*mib)
	r.firstHeld()

	r.saveOfSize("/d/doc", 9*mib)
	if saves, err := r.view().FailedSaves(); err != nil || len(saves) > 0 {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestFreeSpaceEstimateDoesNotReadEveryHold(t *testing.T) {
	const holds = 100
	r := newPurgerFixture(t)
	for i := range holds {
		r.createWithSize(fmt.Sprint("/", i), 1)
		r.failSave(fmt.Sprint("/", i), 0)
	}
	r.leaveRoom(0, 0, 0)

	counting := r.purger.Size.Job(r.purger.View, func() meta.SafetySummary { return meta.SafetySummary{} })
	count := func() {
		_, err := counting.Step(t.Context())
		r.must(err)
	}
	room := func() int64 {
		r.reads = 0
		v, err := r.purger.View()
		r.must(err)
		defer v.Close()
		members := r.purger.Size.UpToDate(t.Context(), v).AsFree(r.members, v)
		return placement.Room(members.Find(r.Peers()[0]))
	}

	r.createAndRemove(4, "/film")
	count()

	r.createAndRemove(2, "/photo")
	if got := room(); got != 6*mib || r.reads >= holds {
		t.Errorf("%d bytes are shown as free, after reading %d keys", got, r.reads)
	}

	r.emptyAs(0, "/0")
	count()
	if got := room(); got != 6*mib {
		t.Errorf("after the end of a hold, %d bytes are shown as free", got)
	}
}

func TestFurtherFailedSavesKeepTheFirstText(t *testing.T) {
	r := newTrashWithHeldText(t)
	first := r.entriesAt("/d/doc")[0].Key
	for range 6 {
		r.write("/d/doc", 1)
		r.failSave("/d/doc", 0)
	}

	r.write("/d/doc", 1)
	r.beginSave("/d/doc")
	r.endSave("/d/doc", 0, meta.SaveDoubtful) // its daemon has crashed
	r.emptyAs(0, "/d")

	saves, err := r.view().FailedSaves()
	if err != nil || len(saves) != 1 || saves[0].Texts[0].Key != first {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestEmptyingAFolderKeepsAHeldText(t *testing.T) {
	r := newTrashWithHeldText(t)
	r.createAndRemove(1, "/d/film")
	r.move("/d/doc", "/doc")
	r.remove("/d")

	plan, err := r.trashOf(root).PlanEmpty(t.Context(), "/")
	if err != nil || len(plan.Held) != 1 || plan.Left != 1 {
		t.Errorf("%+v, %v", plan, err)
	}

	r.emptyAs(0, "/")
	r.checkTrashPaths(root, "/", "/d /d/doc")
	r.emptyAs(0, "/doc")
	r.checkTrashPaths(root, "/", "/d")
}

// The trash is on the first two peers. The third is drained, so the first must take a copy of a present file.
func TestHeldTextIsEvictedLastForMissingCopies(t *testing.T) {
	fromOlderPeer := func(t *testing.T) *purgerFixture { // it reports only the end of the save
		r := newPurgerFixture(t)
		r.create(0, 0o755, "/d/")
		r.createWithSize("/d/doc", 8)
		r.beginSave("/d/doc")
		r.endSave("/d/doc", 0, meta.SaveFailed)
		r.checkTrashAfter(time.Hour, "/d/doc")
		return r
	}
	for _, newFixture := range []func(*testing.T) *purgerFixture{newTrashWithHeldText, fromOlderPeer} {
		for room, left := range map[int64]string{21: "/d/doc /film", 17: "/d/doc", 10: "", 2: "/d/doc /film"} {
			r := newFixture(t)
			r.createAndRemove(4, "/film")

			r.create(0, 0o644, "/present")
			op := meta.Commit{Ino: r.stat("/present").Ino, End: 16 * mib, Synced: true}
			for i := range int64(16) {
				op.Extents = append(op.Extents, extent.Extent{
					Off:      i * mib,
					Span:     blockstore.Span{Extent: blockstore.ID{200, byte(i)}, Count: 2048},
					Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()[1:]},
				})
			}
			r.mustApply(op)

			r.peer(2).State = cluster.Draining
			r.stuck = true
			r.leaveRoom(room, 200, 200)
			r.checkPurgeLeaves(left)
		}
	}
}

func TestWholeTextIsHeldBeforeFragmentOfKilledSave(t *testing.T) {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/d/")
	r.createWithSize("/d/doc", 8)
	r.beginSave("/d/doc")
	r.endSave("/d/doc", mib, meta.SaveClosed)
	whole := r.entriesAt("/d/doc")[0].Key
	r.failSave("/d/doc", 0)

	saves, err := r.view().FailedSaves()
	if err != nil || len(saves) != 1 || len(saves[0].Texts) != 2 || saves[0].Texts[0].Key != whole {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestFirstTextStaysHeldWhenLaterOneIsDropped(t *testing.T) {
	r := newTrashWithHeldText(t)
	first := r.entriesAt("/d/doc")[0].Key
	r.write("/d/doc", 1)
	r.failSave("/d/doc", 0)
	saves, err := r.view().FailedSaves()
	r.must(err)

	fragment := saves[0].Texts[1].TrashEntry
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), []meta.TrashEntry{fragment}, meta.Emptied, r.metaTime()))
	saves, err = r.view().FailedSaves()
	if err != nil || len(saves) != 1 || len(saves[0].Texts) != 1 || saves[0].Texts[0].Key != first {
		t.Errorf("%+v, %v", saves, err)
	}
}

func TestQuotaLimitsItsHeldTexts(t *testing.T) {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/d/")
	r.mustApply(meta.SetQuota{Dir: r.stat("/d").Ino, MaxBytes: 10 * mib, MaxFiles: meta.NoLimit})
	for _, p := range []string{"/d/a", "/d/b", "/d/c", "/d/e"} {
		r.createWithSize(p, 8)
		r.beginSave(p)
		r.reportSave(p, meta.SaveRefused)
		r.endSave(p, 0, meta.SaveFailed)
	}

	r.causeShortage(12)
	r.checkPurgeLeaves("/d/a /d/b")
}

func TestHeldTextIsNotEvictedForItsOwnMissingCopy(t *testing.T) {
	r := newTrashWithHeldText(t)
	r.createAndRemove(4, "/film")
	r.createWithSize("/present", 16)
	r.peer(1).State = cluster.Draining
	r.stuck = true
	r.leaveRoom(200, 200, 22)
	r.checkPurgeLeaves("/d/doc /film")
}

func TestAlarmCountsFailedSavesWithoutPaths(t *testing.T) {
	r := newTrashWithHeldText(t)
	var events []string
	a := SpaceAlarm{Event: func(kind, text string, _ ...any) { events = append(events, kind+": "+text) }}
	look := func() {
		r.now = r.now.Add(failedSaveInterval)
		r.must(a.reportFailedSaves(r.view(), r.now))
	}

	look()
	look()
	r.createWithSize("/other", 1)
	r.failSave("/other", 0)
	look()
	if len(events) != 2 || !strings.Contains(events[1], "2 files") || strings.Contains(events[1], "/") {
		t.Errorf("%q", events)
	}
}

func TestOnlyReadersGetThePathOfAHeldText(t *testing.T) {
	for mode, want := range map[uint32]string{0o777: "/d/in/doc", 0o755: "", 0o733: "", 0o700: ""} {
		r := newTrashWithHeldText(t)
		r.create(0, mode, "/d/in/")
		r.createWithSize("/d/in/doc", 1)
		r.failSave("/d/in/doc", 0)
		saves, err := r.view().FailedSaves()
		r.must(err)
		got, _ := HeldTextPath(t.Context(), r.view(), user(2), saves[1].Texts[0])
		if got != want {
			t.Errorf("with the mode %o, another user gets %q", mode, got)
		}
	}
}
