package snapshot

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const (
	day         = 24 * time.Hour
	neededBytes = 4 << 20 // the space that the rig's waiting write needs
)

func (r *schedulerRig) requireSnapshots(names string) {
	r.Helper()
	if got := r.snapshotNames(); !slices.Equal(got, strings.Fields(names)) {
		r.Fatalf("at %v:\n%q, want\n%q", r.now, got, strings.Fields(names))
	}
}

func TestScheduleKeepsItsRetentionOverMonths(t *testing.T) {
	testenv.NeedAll(t, "it plays four months")
	r := newRig(t)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "named"})
	r.setSchedule(meta.Root, "hourly=3,daily=2,weekly=2,monthly=3")
	r.advance(time.Second, time.Second)
	r.requireSnapshots("named 2026-01-14T10-20-01Z")

	r.now = time.Date(2026, 1, 14, 10, 30, 0, 0, time.UTC)
	for range 120 {
		r.advance(day, 30*time.Minute)
		r.begin()
		if len(r.snapshotNames()) > 1+3+2+2+3 { // a new leader every day
			t.Fatalf("at %v: %q", r.now, r.snapshotNames())
		}
	}
	r.requireSnapshots(`named 2026-03-01T00-00-00Z 2026-04-01T00-00-00Z 2026-05-01T00-00-00Z 2026-05-04T00-00-00Z
		2026-05-11T00-00-00Z 2026-05-13T00-00-00Z 2026-05-14T00-00-00Z
		2026-05-14T08-00-00Z 2026-05-14T09-00-00Z 2026-05-14T10-00-00Z`)

	r.setSchedule(meta.Root, "monthly=1")
	r.advance(time.Hour, time.Hour)
	r.requireSnapshots("named 2026-05-01T00-00-00Z 2026-05-14T10-00-00Z")

	r.setSchedule(meta.Root, "off")
	r.advance(60*day, day)
	r.requireSnapshots("named 2026-05-01T00-00-00Z 2026-05-14T10-00-00Z")
	if len(r.events) > 0 {
		t.Errorf("events: %q", r.events)
	}
}

func TestScheduleToleratesClockJumps(t *testing.T) {
	r := newRig(t)
	r.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	r.setSchedule(meta.Root, "daily=4")
	r.advance(4*day, day)
	const days = "2026-03-04T00-00-00Z 2026-03-05T00-00-00Z "
	r.requireSnapshots("2026-03-02T00-00-00Z 2026-03-03T00-00-00Z " + days)

	r.now = r.now.Add(-time.Minute) // a new leader is still in the day before
	r.advance(time.Minute, 10*time.Second)
	r.requireSnapshots("2026-03-02T00-00-00Z 2026-03-03T00-00-00Z " + days)

	r.now = r.now.AddDate(10, 0, 0) // ten years cost one snapshot
	r.advance(time.Hour, time.Hour)
	r.requireSnapshots("2026-03-03T00-00-00Z " + days + "2036-03-05T01-00-00Z")

	for range 20 { // two leaders disagree, and take turns
		for _, years := range []int{-10, 10} {
			r.now = r.now.AddDate(years, 0, 0)
			r.advance(time.Minute, time.Minute)
		}
	}
	if names := r.snapshotNames(); len(names) > 8 || names[0] != "2026-03-03T00-00-00Z" {
		t.Fatalf("after many jumps: %q", names)
	}

	r.now = time.Date(2026, 3, 6, 0, 0, 0, 0, time.UTC) // the future does not stay, and holds nothing up
	r.advance(4*day, day)
	r.requireSnapshots("2026-03-07T00-00-00Z 2026-03-08T00-00-00Z 2026-03-09T00-00-00Z 2026-03-10T00-00-00Z")

	r.now = r.now.Add(-2*day + time.Hour) // days that come again get snapshots again
	r.advance(day, day)
	if names := r.snapshotNames(); names[len(names)-1] != "2026-03-09T01-00-00Z" {
		t.Fatalf("after a jump back: %q", names)
	}
}

func TestFailingScheduleIsReportedOnceAndRetried(t *testing.T) {
	r := newRig(t)
	dir := r.create(meta.Root, "d", meta.Dir)
	r.setSchedule(dir, "hourly=1")
	r.Taker.Apply = func(context.Context, meta.Op) (meta.Result, error) { return meta.Result{}, fault.NoSpace }

	failures := 0
	for range 15 * 60 {
		r.now = r.now.Add(time.Second)
		if _, err := r.step(t.Context()); err != nil {
			failures++
		}
	}
	if failures != 15 || !slices.Equal(r.events, []string{"snapshot failed"}) || r.totals().Overdue != 1 {
		t.Errorf("%d failures, events %q, %+v", failures, r.events, r.totals())
	}

	r.Taker.Apply = r.log.Apply
	r.mustApply(meta.Rename{OldDir: meta.Root, OldName: "d", NewDir: meta.Root, NewName: "e"})
	r.advance(time.Minute, time.Minute)
	taken := r.snapshots()
	if len(taken) != 1 || taken[0].Path != "/e" || r.totals().Overdue != 0 {
		t.Errorf("%+v, %+v", taken, r.totals())
	}

	r.mustApply(meta.Rmdir{Dir: meta.Root, Name: "e"})
	r.advance(day, time.Hour)
	if got := r.totals(); !slices.Equal(r.snapshots(), taken) || got.Resting != 1 || got.Overdue != 0 {
		t.Errorf("after the directory was removed: %q, %+v", r.snapshotNames(), got)
	}
}

func TestDropSparesNewerSnapshotOfSameName(t *testing.T) {
	r := newRig(t)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s", Scheduled: true})
	listed := r.snapshots()
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s", Replace: true})
	r.must(r.drop(t.Context(), listed))
	r.requireSnapshots("s")
	r.must(r.drop(t.Context(), r.snapshots()))
	r.requireSnapshots("")
}

// prune frees the blocks that no snapshot needs, as the leader and the peer would.
func (r *schedulerRig) prune() {
	var pruner meta.HistoryPruner
	for done := false; !done; {
		var op meta.PruneHistory
		r.must(r.Taker.withView(func(v *meta.StateView) (err error) {
			op, done, err = pruner.Next(v)
			return err
		}))
		r.mustApply(op)
	}
	r.mustApply(meta.ConfirmFreed{Peer: r.log.Peers()[0], Index: r.log.Index()})
}

func TestNearlyFullDriveDropsOldestScheduledSnapshots(t *testing.T) {
	r := newRig(t)
	r.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	file := r.create(meta.Root, "f", meta.File)
	r.write(file)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "named"})
	r.setSchedule(meta.Root, "daily=9,when-full=delete")
	for range 4 {
		r.write(file)
		r.advance(day, day)
	}

	r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: 1 << 20})
	trashed := r.create(meta.Root, "trashed", meta.File)
	r.write(trashed)
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "trashed", Time: meta.Time(r.now.UnixNano())})
	allNames := strings.Join(r.snapshotNames(), " ")

	r.free = neededBytes - 3<<20
	r.writeIsWaiting = true
	r.advance(time.Hour, time.Minute)
	r.requireSnapshots(allNames) // the trash goes first
	r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{trashed}})
	r.prune()

	r.free = neededBytes + 1<<20
	r.advance(5*time.Second, time.Second)
	r.free = neededBytes - 6<<20
	r.advance(5*time.Second, time.Second)
	const remainingNames = "named 2026-03-04T00-00-00Z 2026-03-05T00-00-00Z"
	r.requireSnapshots(remainingNames)
	r.advance(time.Hour, time.Minute)
	r.requireSnapshots(remainingNames) // enough is being freed
	if !slices.Equal(r.events, []string{"trash", "snapshots dropped"}) {
		t.Errorf("events: %q", r.events)
	}

	r.prune()
	r.free = neededBytes
	r.writeIsWaiting = false
	r.advance(time.Minute, time.Second)
	r.free = 0
	r.advance(time.Minute, time.Second)
	r.requireSnapshots(remainingNames) // nothing waits

	r.writeIsWaiting = true
	r.advance(time.Minute, time.Second)
	r.prune()
	r.advance(time.Hour, time.Minute)
	r.requireSnapshots("named 2026-03-05T00-00-00Z") // the newest stays
}

// createDirWithSnapshots creates a directory with files, and takes scheduled snapshots that each hold their own version
// of every file. The schedule lets a full drive drop them.
func (r *schedulerRig) createDirWithSnapshots(name string, files, snapshots int) meta.Ino {
	dir := r.create(meta.Root, name, meta.Dir)
	r.setSchedule(dir, "daily=9,when-full=delete")
	var inos []meta.Ino
	for i := range files {
		inos = append(inos, r.create(dir, fmt.Sprint(i), meta.File))
	}

	for i := 0; i <= snapshots; i++ {
		for _, file := range inos {
			r.write(file)
		}
		if i < snapshots {
			at := meta.Time(r.now.AddDate(0, 0, i+1-snapshots).UnixNano())
			r.mustApply(meta.TakeSnapshot{Dir: dir, Name: fmt.Sprint(name, i), Time: at, Scheduled: true})
		}
	}
	r.prune()
	return dir
}

func TestOnlyWhenFullDeleteSchedulesLoseSnapshots(t *testing.T) {
	r := newRig(t)
	r.setSchedule(r.createDirWithSnapshots("usual", 1, 2), "daily=9")
	r.setSchedule(r.createDirWithSnapshots("ended", 1, 2), "off")
	r.createDirWithSnapshots("yields", 1, 2)

	r.free = neededBytes - 3<<20
	r.writeIsWaiting = true
	for range 3 {
		r.advance(time.Minute, time.Second)
		r.prune()
		r.requireSnapshots("usual0 usual1 ended0 ended1 yields1")
	}
}

func TestFullDriveDropsOnlySnapshotsThatFreeSpace(t *testing.T) {
	r := newRig(t)
	r.createDirWithSnapshots("thesis", 0, 3)
	r.createDirWithSnapshots("video", 1, 3)
	r.free = neededBytes - 3<<20
	r.writeIsWaiting = true
	r.advance(time.Minute, time.Second)
	r.requireSnapshots("thesis0 thesis1 thesis2 video1 video2")

	r.prune()
	r.free = 0
	r.advance(time.Minute, time.Second)
	r.prune()
	r.advance(time.Minute, time.Second)
	r.requireSnapshots("thesis0 thesis1 thesis2 video2")
}

func TestSnapshotsStayForSpaceThatIsAboutToBeFreed(t *testing.T) {
	r := newRig(t)
	r.createDirWithSnapshots("s", 1, 3)
	r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: 1 << 20})
	file := r.create(meta.Root, "f", meta.File)
	r.write(file)
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f", Time: meta.Time(r.now.UnixNano())})
	r.emptyTrash(1 << 20)

	r.free = neededBytes - 3<<20
	r.writeIsWaiting = true
	r.advance(time.Hour, time.Minute)
	r.requireSnapshots("s0 s1 s2") // the orphan waits

	r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{file}})
	r.advance(time.Hour, time.Minute)
	r.requireSnapshots("s0 s1 s2") // the peer has not confirmed its deletion

	r.free = neededBytes - 7<<20
	r.advance(time.Hour, time.Minute)
	r.requireSnapshots("s1 s2") // one makes up for the rest
}

func TestDroppedSnapshotsMatchTheMissingSpace(t *testing.T) {
	for missingMiB, want := range map[int64]string{
		3:  "small1 large0 large1 large2",
		30: "small0 small1 large2",
		50: "small0 small1 large0 large1 large2",
	} {
		r := newRig(t)
		r.createDirWithSnapshots("small", 1, 2)
		r.createDirWithSnapshots("large", 5, 3)
		r.free = neededBytes - missingMiB<<20
		r.writeIsWaiting = true
		r.advance(time.Minute, time.Second)
		r.requireSnapshots(want)
	}
}

func (r *schedulerRig) emptyTrash(keep meta.TrashRetention) {
	var entries []meta.TrashEntry
	r.must(r.Taker.withView(func(v *meta.StateView) (err error) {
		entries, err = v.TrashAfter(meta.TrashKey{Keep: keep}, 1)
		return err
	}))
	r.mustApply(meta.DropTrash{Keys: []meta.TrashKey{entries[0].Key}, Cause: meta.GaveWay})
}

func TestExpectedPeersOmitsAbsentAndStorelessPeers(t *testing.T) {
	v := cluster.View{Peers: []cluster.Peer{
		{Member: cluster.Member{Name: "busy"}, Seen: cluster.Alive},
		{Member: cluster.Member{Name: "closing"}, Seen: cluster.Suspect},
		{Member: cluster.Member{Name: "closed"}, Seen: cluster.Dead},
		{Member: cluster.Member{Name: "optional", NoStore: true}, Seen: cluster.Alive},
	}}
	if got := ExpectedPeers(v, []string{"busy", "closing", "closed", "optional"}); !slices.Equal(got,
		[]string{"busy"}) {
		t.Errorf("an event names %q", got)
	}
}

func TestRemovedSnapshotIsNotReplacedInItsPeriod(t *testing.T) {
	r := newRig(t)
	r.setSchedule(meta.Root, "daily=7,monthly=2")
	r.advance(time.Second, time.Second)
	r.must(r.Taker.Remove(r.Context(), r.snapshots()[0], r.now))
	r.begin() // a new leader
	r.advance(13*time.Hour, time.Hour)
	r.requireSnapshots("")
	if r.totals().Overdue > 0 {
		t.Error("the schedule is overdue")
	}
	r.advance(time.Hour, time.Hour)
	r.requireSnapshots("2026-01-15T00-20-01Z")

	r.now = r.now.Add(day) // the removal of an older one delays nothing
	r.must(r.Taker.Remove(r.Context(), r.snapshots()[0], r.now))
	r.advance(time.Second, time.Second)
	r.requireSnapshots("2026-01-16T00-20-02Z")
}
