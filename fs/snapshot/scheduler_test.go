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
	day    = 24 * time.Hour
	needed = 4 << 20 // by the write that waits in the rig
)

func (r *rig) want(names string) {
	r.Helper()
	if got := r.names(); !slices.Equal(got, strings.Fields(names)) {
		r.Fatalf("at %v:\n%q, want\n%q", r.now, got, strings.Fields(names))
	}
}

func TestScheduleOverMonths(t *testing.T) {
	testenv.NeedAll(t, "it plays four months")
	r := newRig(t)
	r.do(meta.TakeSnapshot{Dir: meta.Root, Name: "named"})
	r.schedule(meta.Root, "hourly=3,daily=2,weekly=2,monthly=3")
	r.run(time.Second, time.Second)
	r.want("named 2026-01-14T10-20-01Z")

	r.now = time.Date(2026, 1, 14, 10, 30, 0, 0, time.UTC)
	for range 120 {
		r.run(day, 30*time.Minute)
		r.begin()
		if len(r.names()) > 1+3+2+2+3 { // a new leader every day
			t.Fatalf("at %v: %q", r.now, r.names())
		}
	}
	r.want(`named 2026-03-01T00-00-00Z 2026-04-01T00-00-00Z 2026-05-01T00-00-00Z 2026-05-04T00-00-00Z
		2026-05-11T00-00-00Z 2026-05-13T00-00-00Z 2026-05-14T00-00-00Z
		2026-05-14T08-00-00Z 2026-05-14T09-00-00Z 2026-05-14T10-00-00Z`)

	r.schedule(meta.Root, "monthly=1")
	r.run(time.Hour, time.Hour)
	r.want("named 2026-05-01T00-00-00Z 2026-05-14T10-00-00Z")

	r.schedule(meta.Root, "off")
	r.run(60*day, day)
	r.want("named 2026-05-01T00-00-00Z 2026-05-14T10-00-00Z")
	if len(r.events) > 0 {
		t.Errorf("events: %q", r.events)
	}
}

func TestScheduleWithAClockThatJumps(t *testing.T) {
	r := newRig(t)
	r.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	r.schedule(meta.Root, "daily=4")
	r.run(4*day, day)
	const days = "2026-03-04T00-00-00Z 2026-03-05T00-00-00Z "
	r.want("2026-03-02T00-00-00Z 2026-03-03T00-00-00Z " + days)

	r.now = r.now.Add(-time.Minute) // a new leader is still in the day before
	r.run(time.Minute, 10*time.Second)
	r.want("2026-03-02T00-00-00Z 2026-03-03T00-00-00Z " + days)

	r.now = r.now.AddDate(10, 0, 0) // ten years cost one snapshot
	r.run(time.Hour, time.Hour)
	r.want("2026-03-03T00-00-00Z " + days + "2036-03-05T01-00-00Z")

	for range 20 { // two leaders disagree, and take turns
		for _, years := range []int{-10, 10} {
			r.now = r.now.AddDate(years, 0, 0)
			r.run(time.Minute, time.Minute)
		}
	}
	if names := r.names(); len(names) > 8 || names[0] != "2026-03-03T00-00-00Z" {
		t.Fatalf("after many jumps: %q", names)
	}

	r.now = time.Date(2026, 3, 6, 0, 0, 0, 0, time.UTC) // the future does not stay, and holds nothing up
	r.run(4*day, day)
	r.want("2026-03-07T00-00-00Z 2026-03-08T00-00-00Z 2026-03-09T00-00-00Z 2026-03-10T00-00-00Z")

	r.now = r.now.Add(-2*day + time.Hour) // days that come again get snapshots again
	r.run(day, day)
	if names := r.names(); names[len(names)-1] != "2026-03-09T01-00-00Z" {
		t.Fatalf("after a jump back: %q", names)
	}
}

func TestScheduleThatCannotBeKept(t *testing.T) {
	r := newRig(t)
	dir := r.create(meta.Root, "d", meta.Dir)
	r.schedule(dir, "hourly=1")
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
	r.do(meta.Rename{OldDir: meta.Root, OldName: "d", NewDir: meta.Root, NewName: "e"})
	r.run(time.Minute, time.Minute)
	taken := r.snapshots()
	if len(taken) != 1 || taken[0].Path != "/e" || r.totals().Overdue != 0 {
		t.Errorf("%+v, %+v", taken, r.totals())
	}

	r.do(meta.Rmdir{Dir: meta.Root, Name: "e"})
	r.run(day, time.Hour)
	if got := r.totals(); !slices.Equal(r.snapshots(), taken) || got.Resting != 1 || got.Overdue != 0 {
		t.Errorf("after the directory was removed: %q, %+v", r.names(), got)
	}
}

func TestDropSparesASnapshotThatHasTakenTheName(t *testing.T) {
	r := newRig(t)
	r.do(meta.TakeSnapshot{Dir: meta.Root, Name: "s", Scheduled: true})
	listed := r.snapshots()
	r.do(meta.TakeSnapshot{Dir: meta.Root, Name: "s", Replace: true})
	r.must(r.drop(t.Context(), listed))
	r.want("s")
	r.must(r.drop(t.Context(), r.snapshots()))
	r.want("")
}

// prune frees what no snapshot needs, as the leader and the peer would.
func (r *rig) prune() {
	var p meta.HistoryPruner
	for done := false; !done; {
		var op meta.PruneHistory
		r.must(r.Taker.withView(func(v *meta.MaintenanceQueryView) (err error) {
			op, done, err = p.Next(v)
			return err
		}))
		r.do(op)
	}
	r.do(meta.ConfirmFreed{Peer: r.log.Peers()[0], Index: r.log.Index()})
}

func TestANearlyFullDriveDropsItsOldestScheduledSnapshots(t *testing.T) {
	r := newRig(t)
	r.now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	file := r.create(meta.Root, "f", meta.File)
	r.write(file)
	r.do(meta.TakeSnapshot{Dir: meta.Root, Name: "named"})
	r.schedule(meta.Root, "daily=9,when-full=delete")
	for range 4 {
		r.write(file)
		r.run(day, day)
	}

	r.do(meta.SetTrashRetention{Dir: meta.Root, Keep: 1 << 20})
	trashed := r.create(meta.Root, "trashed", meta.File)
	r.write(trashed)
	r.do(meta.Unlink{Dir: meta.Root, Name: "trashed", Time: meta.Time(r.now.UnixNano())})
	all := strings.Join(r.names(), " ")

	r.free = needed - 3<<20
	r.waits = true
	r.run(time.Hour, time.Minute)
	r.want(all) // the trash goes first
	r.do(meta.ReapOrphans{Inos: []meta.Ino{trashed}})
	r.prune()

	r.free = needed + 1<<20
	r.run(5*time.Second, time.Second)
	r.free = needed - 6<<20
	r.run(5*time.Second, time.Second)
	const rest = "named 2026-03-04T00-00-00Z 2026-03-05T00-00-00Z"
	r.want(rest)
	r.run(time.Hour, time.Minute)
	r.want(rest) // enough is being freed
	if !slices.Equal(r.events, []string{"trash", "snapshots dropped"}) {
		t.Errorf("events: %q", r.events)
	}

	r.prune()
	r.free = needed
	r.waits = false
	r.run(time.Minute, time.Second)
	r.free = 0
	r.run(time.Minute, time.Second)
	r.want(rest) // nothing waits

	r.waits = true
	r.run(time.Minute, time.Second)
	r.prune()
	r.run(time.Hour, time.Minute)
	r.want("named 2026-03-05T00-00-00Z") // the newest stays
}

// overwritten makes a directory with so many files, and takes scheduled snapshots that each hold all of them.
// They may give way.
func (r *rig) overwritten(name string, files, snapshots int) meta.Ino {
	dir := r.create(meta.Root, name, meta.Dir)
	r.schedule(dir, "daily=9,when-full=delete")
	var all []meta.Ino
	for i := range files {
		all = append(all, r.create(dir, fmt.Sprint(i), meta.File))
	}

	for i := 0; i <= snapshots; i++ {
		for _, file := range all {
			r.write(file)
		}
		if i < snapshots {
			at := meta.Time(r.now.AddDate(0, 0, i+1-snapshots).UnixNano())
			r.do(meta.TakeSnapshot{Dir: dir, Name: fmt.Sprint(name, i), Time: at, Scheduled: true})
		}
	}
	r.prune()
	return dir
}

func TestOnlySchedulesThatSaySoGiveWay(t *testing.T) {
	r := newRig(t)
	r.schedule(r.overwritten("usual", 1, 2), "daily=9")
	r.schedule(r.overwritten("ended", 1, 2), "off")
	r.overwritten("yields", 1, 2)
	r.free = needed - 3<<20
	r.waits = true
	for range 3 {
		r.run(time.Minute, time.Second)
		r.prune()
		r.want("usual0 usual1 ended0 ended1 yields1")
	}
}

func TestOnlySnapshotsThatHelpGiveWay(t *testing.T) {
	r := newRig(t)
	r.overwritten("thesis", 0, 3)
	r.overwritten("video", 1, 3)
	r.free = needed - 3<<20
	r.waits = true
	r.run(time.Minute, time.Second)
	r.want("thesis0 thesis1 thesis2 video1 video2")
	r.prune()
	r.free = 0
	r.run(time.Minute, time.Second)
	r.prune()
	r.run(time.Minute, time.Second)
	r.want("thesis0 thesis1 thesis2 video2")
}

func TestSnapshotsStayForSpaceThatIsAboutToBeFreed(t *testing.T) {
	r := newRig(t)
	r.overwritten("s", 1, 3)
	r.do(meta.SetTrashRetention{Dir: meta.Root, Keep: 1 << 20})
	file := r.create(meta.Root, "f", meta.File)
	r.write(file)
	r.do(meta.Unlink{Dir: meta.Root, Name: "f", Time: meta.Time(r.now.UnixNano())})
	r.emptyTrash(1 << 20)

	r.free = needed - 3<<20
	r.waits = true
	r.run(time.Hour, time.Minute)
	r.want("s0 s1 s2") // the orphan waits

	r.do(meta.ReapOrphans{Inos: []meta.Ino{file}})
	r.run(time.Hour, time.Minute)
	r.want("s0 s1 s2") // the peer has not confirmed its deletion

	r.free = needed - 7<<20
	r.run(time.Hour, time.Minute)
	r.want("s1 s2") // one makes up for the rest
}

func TestChoiceOfSnapshots(t *testing.T) {
	for lacking, want := range map[int64]string{
		3:  "small1 large0 large1 large2",
		30: "small0 small1 large2",
		50: "small0 small1 large0 large1 large2",
	} {
		r := newRig(t)
		r.overwritten("small", 1, 2)
		r.overwritten("large", 5, 3)
		r.free = needed - lacking<<20
		r.waits = true
		r.run(time.Minute, time.Second)
		r.want(want)
	}
}

func (r *rig) emptyTrash(keep meta.TrashRetention) {
	var entries []meta.TrashEntry
	r.must(r.Taker.withView(func(v *meta.MaintenanceQueryView) (err error) {
		entries, err = v.TrashAfter(meta.TrashKey{Keep: keep}, 1)
		return err
	}))
	r.do(meta.DropTrash{Keys: []meta.TrashKey{entries[0].Key}, Cause: meta.GaveWay})
}

func TestAPeerThatIsAwayIsNotExpected(t *testing.T) {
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
	r.schedule(meta.Root, "daily=7,monthly=2")
	r.run(time.Second, time.Second)
	r.must(r.Taker.Remove(r.Context(), r.snapshots()[0], r.now))
	r.begin() // a new leader
	r.run(13*time.Hour, time.Hour)
	r.want("")
	if r.totals().Overdue > 0 {
		t.Error("the schedule is overdue")
	}
	r.run(time.Hour, time.Hour)
	r.want("2026-01-15T00-20-01Z")

	r.now = r.now.Add(day) // the removal of an older one delays nothing
	r.must(r.Taker.Remove(r.Context(), r.snapshots()[0], r.now))
	r.run(time.Second, time.Second)
	r.want("2026-01-16T00-20-02Z")
}
