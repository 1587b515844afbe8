package trash

import (
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

func TestSpaceAlarmFiresEarlyAndIsRateLimited(t *testing.T) {
	clocktest.RunFor(t, 7*clock.Day, func(t *testing.T) {
		drive := newDriveFixture(t)
		events := 0
		peer := cluster.Peer{
			Member: cluster.Member{ID: drive.Peers()[0], State: cluster.Alive, Capacity: 100 << 20},
			Seen:   cluster.Alive,
		}
		alarm := (&SpaceAlarm{
			View: func() (*meta.StateView, error) {
				return meta.NewView(drive.Machine().At(0)), nil
			},
			Members: func() cluster.View { return cluster.View{Peers: []cluster.Peer{peer}} },
			Cramped: func() bool { return false },
			Size:    &SizeEstimator{},
			Event:   func(string, string, ...any) { events++ },
		}).Job()

		expectEvents := func(percent int64, minutes, want int) {
			t.Helper()
			peer.Stored = percent << 20
			events = 0
			for range minutes {
				time.Sleep(time.Minute)
				_, err := alarm.Step(t.Context())
				drive.must(err)
			}
			if events != want {
				t.Errorf("%d events at %d %%, want %d", events, percent, want)
			}
		}

		expectEvents(99, 1, 0) // one outdated report
		expectEvents(89, 5, 0)
		expectEvents(91, 5, 1)
		expectEvents(89, 5, 0)
		expectEvents(91, 60, 0)
		expectEvents(91, 24*60, 1)
		expectEvents(50, 15, 0)
		expectEvents(91, 5, 1)

		drive.createWithSize("/f", 50)
		drive.remove("/f")
		expectEvents(99, 25*60, 0) // the trash can be evicted
	})
}

func TestShortageNoteCoversLayoutsOfSnapshotSchedules(t *testing.T) {
	drive := newDriveFixture(t)
	var members cluster.View
	for i, id := range drive.Peers() { // only the last is nearly full
		members.Peers = append(members.Peers, cluster.Peer{
			Seen:   cluster.Alive,
			Stored: int64(i) * 48 << 20,
			Member: cluster.Member{ID: id, State: cluster.Alive, Capacity: 100 << 20},
		})
	}

	drive.create(0, 0o755, "/photos/")
	dir := drive.stat("/photos").Ino
	drive.mustApply(meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 2}})
	drive.mustApply(meta.SetAttr{Ino: dir, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 3}})

	before := new(SizeEstimator).ShortageNote(drive.view(), members, false)
	drive.mustApply(meta.SnapshotSchedule{Dir: dir, Keep: meta.SnapshotRetention{1}})
	if after := new(SizeEstimator).ShortageNote(drive.view(), members, false); before != "" || after == "" {
		t.Errorf("the notes are %q and %q", before, after)
	}
}
