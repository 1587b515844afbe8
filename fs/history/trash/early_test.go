package trash

import (
	"fmt"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/datadir"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

const fivePaths = "/1 /2 /3 /4 /5"

// newTrashWithFiveFiles puts five files of 10 MiB in the trash. The first batch of each peer is 4 MiB.
func newTrashWithFiveFiles(t *testing.T) *purgerFixture {
	drive := newPurgerFixture(t)
	drive.createAndRemove(10, "/1", "/2", "/3", "/4", "/5")
	return drive
}

func (f *purgerFixture) createAndRemove(mibs int, paths ...string) {
	for _, p := range paths {
		f.createWithSize(p, mibs)
		f.remove(p)
	}
}

// requestEviction reports that a write of so many MiB waits for room.
func (f *purgerFixture) requestEviction(copies uint8, mibs uint32) {
	f.mustApply(meta.RequestTrashEviction{
		Layout: placement.Layout{Copies: copies, UnitBlocks: mibs % 4 * 2048},
		Time:   f.metaTime(),
	})
}

func (f *purgerFixture) clone(from string, to ...string) {
	for _, p := range to {
		f.create(0, 0o644, p)
		f.mustApply(meta.CloneRange{Src: f.stat(from).Ino, Dst: f.stat(p).Ino, N: f.stat(from).Size})
	}
}

func TestOldestEntryIsEvictedForWaitingWrite(t *testing.T) {
	drive := newTrashWithFiveFiles(t)
	drive.leaveRoom(-20, 0, 0)
	drive.checkPurgeLeaves(fivePaths) // nothing waits
	drive.leaveRoom(-20, 1, 1)
	drive.requestEviction(2, 1)
	drive.checkPurgeLeaves(fivePaths) // two copies still fit

	drive.causeShortage(4)
	drive.checkTrashAfter(0, fivePaths) // the reports may be outdated
	drive.checkPurgeLeaves("/2 /3 /4 /5")

	drive.purger.Begin()
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/2 /3 /4 /5") // the first is not freed yet

	drive.reapOrphans()
	drive.causeShortage(4)
	drive.checkTrashAfter(peerReportDelay, "/2 /3 /4 /5") // nor is its room reported
	drive.checkPurgeLeaves("/3 /4 /5")
	if s, _ := drive.view().Trash(); s.GaveWayAt == 0 || drive.events != 1 {
		t.Errorf("%+v, with %d events", s, drive.events)
	}
}

func TestAllUnconfirmedDeletionsCountAsRoom(t *testing.T) {
	caps.Shrink(t)
	drive := newTrashWithFiveFiles(t)
	drive.causeShortage(14)
	drive.checkPurgeLeaves("/3 /4 /5")

	orphans, err := drive.view().Orphans(0, 100)
	drive.must(err)
	for _, ino := range orphans {
		drive.mustApply(meta.ReapOrphans{Inos: []meta.Ino{ino}})
	}

	drive.purger.Begin()
	drive.causeShortage(14)
	drive.checkPurgeLeaves("/3 /4 /5")
}

func TestEvictionBatchesGrowWhileWritesUseThem(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(4, "/1", "/2", "/3", "/4", "/5", "/6", "/7", "/8", "/9")
	drive.leaveRoom(0, 0, 0)
	evictBatch := func(want string) {
		drive.requestEviction(2, 1)
		drive.checkPurgeLeaves(want)
		drive.reapOrphans()
	}

	evictBatch("/2 /3 /4 /5 /6 /7 /8 /9")
	evictBatch("/4 /5 /6 /7 /8 /9")
	evictBatch("/8 /9")
	drive.uptime += streakWindow
	evictBatch("/9")
}

func TestEvictionStopsIfDeletionsFreeNoRoom(t *testing.T) {
	for name, c := range map[string]struct {
		useRoom func(*cluster.Peer)
		want    string
		events  int
	}{
		"writes use the room": {func(p *cluster.Peer) { p.Stored += 40 * mib }, "/3", 1},
		"no compaction yet":   {func(p *cluster.Peer) { p.Reserve += 40 * mib }, "/3", 1},
		"the disk keeps it":   {func(p *cluster.Peer) { p.Capacity -= 40 * mib }, "/2 /3", 2},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newPurgerFixture(t)
			drive.createAndRemove(40, "/1", "/2", "/3")
			drive.causeShortage(4)
			drive.checkPurgeLeaves("/2 /3")
			drive.reapOrphans()

			drive.leaveRoom(40, 40)
			c.useRoom(drive.peer(0))
			drive.uptime += yieldWindow
			drive.requestEviction(2, 4)
			drive.checkPurgeLeaves(c.want)
			if drive.events != c.events {
				t.Errorf("%d events", drive.events)
			}

			drive.peer(0).Capacity = 400 * mib
			drive.peer(0).Reserve = 0
			drive.causeShortage(4)
			drive.checkPurgeLeaves("/3")
		})
	}
}

func TestLateCountOfWritesIsNoLossOfRoom(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(40, "/1", "/2", "/3")
	drive.checkPurgeLeaves("/1 /2 /3")
	drive.peer(0).Capacity += 40 * mib
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/2 /3")

	drive.reapOrphans()
	drive.peer(0).Capacity -= 40 * mib
	drive.causeShortage(4)
	drive.checkPurgeLeaves("/3")
}

func TestAbsentCapacityCausesNoEviction(t *testing.T) {
	for name, makeAbsent := range map[string]func(*cluster.Peer){
		"disk":    func(p *cluster.Peer) { p.DiskAway = true },
		"store":   func(p *cluster.Peer) { p.Trouble = "its block store has stopped" },
		"peer":    func(p *cluster.Peer) { p.Seen = cluster.Dead },
		"stalled": func(p *cluster.Peer) { p.Stalled = true },
	} {
		t.Run(name, func(t *testing.T) {
			drive := newTrashWithFiveFiles(t)
			drive.leaveRoom(0, 100, 0)
			makeAbsent(drive.peer(0))
			drive.requestEviction(2, 1)
			drive.checkPurgeLeaves(fivePaths)

			drive.uptime += evictionRequestTTL
			drive.leaveRoom(0, 0, 0)
			drive.checkPurgeLeaves(fivePaths)
			drive.requestEviction(2, 1) // for a peer that is really full
			drive.checkPurgeLeaves("/2 /3 /4 /5")
		})
	}
}

func TestEvictionHappensOnlyIfItFreesEnough(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(1, "/a", "/b")
	drive.leaveRoom(100, 100, 0)
	drive.requestEviction(3, 1)
	drive.checkPurgeLeaves("/a /b") // the full peer has no part of them

	drive.uptime += evictionRequestTTL
	drive.leaveRoom(0, 0, 0)
	drive.requestEviction(2, 3)
	drive.checkPurgeLeaves("/a /b")
	drive.requestEviction(2, 2)
	drive.checkPurgeLeaves("")
}

func TestTrashIsEvictedForDrainOnlyIfItThenFits(t *testing.T) {
	for room, want := range map[int64]string{200: fivePaths, 125: "/4 /5", 90: fivePaths, 0: fivePaths} {
		drive := newTrashWithFiveFiles(t)
		drive.createWithSize("/film", 100)
		drive.clone("/film", "/copy")
		drive.peer(1).State = cluster.Draining
		drive.stuck = true
		drive.leaveRoom(200, 200, room)
		drive.requestEviction(0, 1)
		drive.checkPurgeLeaves(want)
	}
}

func TestOnlyFilesThatFreeBlocksAreEvicted(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/dir/", "/empty")
	drive.createWithSize("/seen", 10)
	drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "named"})
	for _, p := range []string{"/film", "/open", "/a", "/b", "/c"} {
		drive.createWithSize(p, 10)
	}

	drive.clone("/film", "/copy")
	drive.clone("/a", "/a2")
	drive.mustApply(meta.Link{Ino: drive.stat("/b").Ino, Dir: meta.Root, Name: "b2"})
	drive.open = map[meta.Ino]bool{drive.stat("/open").Ino: true}
	drive.remove("/dir", "/empty", "/seen", "/copy", "/open", "/a", "/a2", "/b", "/b2", "/c")
	drive.causeShortage(15)

	var size SizeEstimator
	drive.must(size.recount(t.Context(), drive.view(), meta.DataAmount{}))
	state, _ := drive.view().Trash()
	members := size.AsFree(drive.members, drive.view())
	if bytes, room := size.Bytes(state), placement.Room(members.Find(drive.Peers()[0])); bytes != 60*mib ||
		room != 29*mib {
		t.Errorf("%d bytes are in the trash, and %d are shown as free", bytes, room)
	}
	drive.checkPurgeLeaves("/c /copy /dir /empty /open /seen")
}

func TestFileIsEvictedWithItsScheduledSnapshot(t *testing.T) {
	drive := newPurgerFixture(t)
	takeSnapshot := func(name string) {
		drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: name, Scheduled: true})
	}
	drive.mustApply(meta.SnapshotSchedule{Dir: meta.Root, Keep: meta.SnapshotRetention{9}, Yields: true})
	takeSnapshot("before")
	drive.createWithSize("/f", 10)
	takeSnapshot("with")
	drive.remove("/f")

	drive.causeShortage(5)
	drive.checkPurgeLeaves("/f")

	takeSnapshot("after")
	drive.causeShortage(5)
	drive.checkPurgeLeaves("")
	if snapshots, _ := drive.view().Snapshots(); len(snapshots) != 2 ||
		snapshots[0].Name != "before" || snapshots[1].Name != "after" {
		t.Errorf("%+v", snapshots)
	}
}

func TestStripeIsEvictedOnlyWithItsLastFile(t *testing.T) {
	drive := newPurgerFixture(t)
	op := meta.MakeStripe{Stripe: meta.Stripe{
		ID:     blockstore.ID{99},
		Data:   2,
		Parity: 1,
		Blocks: 2048,
		Peers:  drive.Peers(),
	}}
	for i, p := range []string{"/a", "/b"} {
		drive.createWithSize(p, 1)
		op.Pieces = append(op.Pieces, meta.PackedPiece{
			Ino:  drive.stat(p).Ino,
			At:   uint32(i) * 2048,
			Span: blockstore.Span{Extent: blockstore.ID{drive.lastExtentID}, Count: 2048},
		})
	}
	drive.mustApply(op)
	drive.reapOrphans()

	drive.causeShortage(1)
	drive.remove("/a")
	drive.checkPurgeLeaves("/a")
	drive.remove("/b")
	drive.causeShortage(1)
	drive.checkPurgeLeaves("")
}

func TestEvictionTakesScratchAndOverQuotaFilesFirst(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/q/", "/scratch")
	drive.mustApply(meta.SetQuota{Dir: drive.stat("/q").Ino, MaxBytes: 5 * mib, MaxFiles: meta.NoLimit})
	drive.createWithSize("/q/stays", 2)
	drive.createAndRemove(2, "/thesis", "/q/1", "/q/2", "/q/3")
	ino := drive.stat("/scratch").Ino
	drive.remove("/scratch")
	drive.growFile(ino, 2)

	for i, want := range []string{
		"/q/1 /q/2 /q/3 /scratch /thesis", "/q/1 /q/2 /q/3 /thesis", "/q/2 /q/3 /thesis", "/q/3 /thesis", "/q/3",
	} {
		drive.causeShortage(2 * int64(i))
		drive.checkPurgeLeaves(want)
	}
}

func TestOldestEntriesAreDroppedAtEntryLimit(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.purger.entriesMax = 3
	drive.createAndRemove(0, "/1", "/2", "/3", "/4", "/5")
	drive.checkPurgeLeaves("/3 /4 /5")
	if s, _ := drive.view().Trash(); s.OverLimitAt == 0 || s.GaveWayAt != 0 {
		t.Errorf("%+v", s)
	}
}

func TestTrashIsEvictedForMetadataRoom(t *testing.T) {
	for _, c := range []struct {
		shortage, room int64
		want           string
	}{{15 * mib, 0, "/3 /4 /5"}, {60 * mib, 0, fivePaths}, {15 * mib, 100, fivePaths}, {100, 100, "/2 /3 /4 /5"}} {
		t.Run(fmt.Sprint(c.shortage, c.room), func(t *testing.T) {
			drive := newTrashWithFiveFiles(t)
			drive.cramped = true
			drive.peer(0).Voter = true
			drive.peer(0).StateFree = datadir.GrowReserve + metadataSlackBytes - c.shortage
			drive.leaveRoom(c.room)
			drive.checkPurgeLeaves(fivePaths)
			drive.peer(2).Waits = cluster.MetadataWaits
			drive.checkPurgeLeaves(c.want)
			drive.reapOrphans()
			drive.checkPurgeLeaves(c.want) // the disk shows the room later
		})
	}
}

func TestFailedEvictionIsCachedForSimilarWrites(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		drive := newTrashWithFiveFiles(t)
		cache := &FailedEvictionCache{}
		waitsFullTimeout := func(bytes int) bool {
			start := time.Now()
			waiter := RoomWaiter{View: drive.purger.View, Propose: drive.Apply, Refusal: cache, Bytes: bytes}
			for waiter.Await(t.Context()) {
			}
			return time.Since(start) >= awaitIdleTimeout
		}

		if first, similar, smaller := waitsFullTimeout(4*mib), waitsFullTimeout(5*mib),
			waitsFullTimeout(600); !first || similar || !smaller {
			t.Error(first, similar, smaller)
		}
		if s, _ := drive.view().Trash(); s.Wanted.Unit() != 2 {
			t.Errorf("%+v", s)
		}

		drive.createAndRemove(1, "/more")
		if !waitsFullTimeout(600) {
			t.Error("it does not wait for new trash")
		}
	})
}

func TestUserSnapshotsStayWhileScheduledOnesYield(t *testing.T) {
	for shortage, want := range map[int64]string{
		0:  "a b user named idle newest ",
		5:  "b user named idle newest ",
		15: "user named idle newest ",
		25: "a b user named idle newest ", // only the user's would make that enough
	} {
		drive := newPurgerFixture(t)
		off, err := ParseRetention("off")
		drive.must(err)
		drive.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: off})
		drive.create(1000, 0o755, "/ann/")
		dir := drive.stat("/ann").Ino
		drive.mustApply(meta.SnapshotSchedule{Dir: dir, Keep: meta.SnapshotRetention{9}, Yields: true})

		for _, op := range []meta.TakeSnapshot{
			{Name: "a", Scheduled: true},
			{Name: "b", Scheduled: true},
			{Name: "user", Owner: 1000},
			{Name: "named"},
		} {
			drive.createWithSize("/ann/f", 10)
			op.Dir = dir
			drive.mustApply(op)
			drive.remove("/ann/f")
			drive.reapOrphans()
		}
		drive.mustApply(meta.TakeSnapshot{Dir: dir, Name: "idle", Owner: 1000}) // it would free nothing
		drive.mustApply(meta.TakeSnapshot{Dir: dir, Name: "newest", Scheduled: true})

		drive.causeShortage(shortage)
		drive.checkPurgeLeaves("")

		snapshots, err := drive.view().Snapshots()
		got := ""
		for _, s := range snapshots {
			got += s.Name + " "
		}
		drive.must(err)
		if got != want {
			t.Errorf("with %d MiB too little, %q are left, want %q", shortage, got, want)
		}
	}
}

func TestNewNamesDoNotWaitForAnEarlierShortage(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*purgerFixture)
		want   string
	}{
		"nothing": {func(*purgerFixture) {}, "/2 /3 /4 /5"},
		"snapshot": {func(drive *purgerFixture) {
			drive.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: "s"})
		}, "/3 /4 /5"},
		"removal": {func(drive *purgerFixture) { drive.createAndRemove(10, "/6") }, "/3 /4 /5 /6"},
		"it had ended": {func(drive *purgerFixture) {
			drive.cramped = false
			drive.checkPurgeLeaves("/2 /3 /4 /5")
			drive.cramped = true
		}, "/3 /4 /5"},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newTrashWithFiveFiles(t)
			drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})

			drive.cramped = true
			drive.peer(0).Voter = true
			drive.peer(0).StateFree = datadir.GrowReserve + metadataSlackBytes - 5*mib
			drive.peer(2).Waits = cluster.MetadataWaits
			drive.leaveRoom(0)
			drive.checkPurgeLeaves("/2 /3 /4 /5")
			drive.reapOrphans()

			var pruner meta.HistoryPruner
			for done := false; !done; {
				op, last, err := pruner.Next(drive.view())
				drive.must(err)
				drive.mustApply(op)
				done = last
			}
			drive.reapOrphans()

			c.change(drive)
			drive.checkPurgeLeaves(c.want)
		})
	}
}
