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
	r := newPurgerFixture(t)
	r.createAndRemove(10, "/1", "/2", "/3", "/4", "/5")
	return r
}

func (r *purgerFixture) createAndRemove(mibs int, paths ...string) {
	for _, p := range paths {
		r.createWithSize(p, mibs)
		r.remove(p)
	}
}

// requestEviction reports that a write of so many MiB waits for room.
func (r *purgerFixture) requestEviction(copies uint8, mibs uint32) {
	r.mustApply(meta.RequestTrashEviction{
		Layout: placement.Layout{Copies: copies, UnitBlocks: mibs % 4 * 2048},
		Time:   r.metaTime(),
	})
}

func (r *purgerFixture) clone(from string, to ...string) {
	for _, p := range to {
		r.create(0, 0o644, p)
		r.mustApply(meta.CloneRange{Src: r.stat(from).Ino, Dst: r.stat(p).Ino, N: r.stat(from).Size})
	}
}

func TestOldestEntryIsEvictedForWaitingWrite(t *testing.T) {
	r := newTrashWithFiveFiles(t)
	r.leaveRoom(-20, 0, 0)
	r.checkPurgeLeaves(fivePaths) // nothing waits
	r.leaveRoom(-20, 1, 1)
	r.requestEviction(2, 1)
	r.checkPurgeLeaves(fivePaths) // two copies still fit

	r.causeShortage(4)
	r.checkTrashAfter(0, fivePaths) // the reports may be outdated
	r.checkPurgeLeaves("/2 /3 /4 /5")

	r.purger.Begin()
	r.causeShortage(4)
	r.checkPurgeLeaves("/2 /3 /4 /5") // the first is not freed yet

	r.reapOrphans()
	r.causeShortage(4)
	r.checkTrashAfter(peerReportDelay, "/2 /3 /4 /5") // nor is its room reported
	r.checkPurgeLeaves("/3 /4 /5")
	if s, _ := r.view().Trash(); s.GaveWayAt == 0 || r.events != 1 {
		t.Errorf("%+v, with %d events", s, r.events)
	}
}

func TestAllUnconfirmedDeletionsCountAsRoom(t *testing.T) {
	caps.Shrink(t)
	r := newTrashWithFiveFiles(t)
	r.causeShortage(14)
	r.checkPurgeLeaves("/3 /4 /5")

	orphans, err := r.view().Orphans(0, 100)
	r.must(err)
	for _, ino := range orphans {
		r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{ino}})
	}

	r.purger.Begin()
	r.causeShortage(14)
	r.checkPurgeLeaves("/3 /4 /5")
}

func TestEvictionBatchesGrowWhileWritesUseThem(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(4, "/1", "/2", "/3", "/4", "/5", "/6", "/7", "/8", "/9")
	r.leaveRoom(0, 0, 0)
	round := func(want string) {
		r.requestEviction(2, 1)
		r.checkPurgeLeaves(want)
		r.reapOrphans()
	}

	round("/2 /3 /4 /5 /6 /7 /8 /9")
	round("/4 /5 /6 /7 /8 /9")
	round("/8 /9")
	r.running += streakWindow
	round("/9")
}

func TestEvictionStopsIfDeletionsFreeNoRoom(t *testing.T) {
	for name, c := range map[string]struct {
		then   func(*cluster.Peer)
		want   string
		events int
	}{
		"writes use the room": {func(p *cluster.Peer) { p.Stored += 40 * mib }, "/3", 1},
		"no compaction yet":   {func(p *cluster.Peer) { p.Reserve += 40 * mib }, "/3", 1},
		"the disk keeps it":   {func(p *cluster.Peer) { p.Capacity -= 40 * mib }, "/2 /3", 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPurgerFixture(t)
			r.createAndRemove(40, "/1", "/2", "/3")
			r.causeShortage(4)
			r.checkPurgeLeaves("/2 /3")
			r.reapOrphans()

			r.leaveRoom(40, 40)
			c.then(r.peer(0))
			r.running += yieldWindow
			r.requestEviction(2, 4)
			r.checkPurgeLeaves(c.want)
			if r.events != c.events {
				t.Errorf("%d events", r.events)
			}

			r.peer(0).Capacity = 400 * mib
			r.peer(0).Reserve = 0
			r.causeShortage(4)
			r.checkPurgeLeaves("/3")
		})
	}
}

func TestLateCountOfWritesIsNoLossOfRoom(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(40, "/1", "/2", "/3")
	r.checkPurgeLeaves("/1 /2 /3")
	r.peer(0).Capacity += 40 * mib
	r.causeShortage(4)
	r.checkPurgeLeaves("/2 /3")

	r.reapOrphans()
	r.peer(0).Capacity -= 40 * mib
	r.causeShortage(4)
	r.checkPurgeLeaves("/3")
}

func TestAbsentCapacityCausesNoEviction(t *testing.T) {
	for name, away := range map[string]func(*cluster.Peer){
		"disk":    func(p *cluster.Peer) { p.DiskAway = true },
		"store":   func(p *cluster.Peer) { p.Trouble = "its block store has stopped" },
		"peer":    func(p *cluster.Peer) { p.Seen = cluster.Dead },
		"stalled": func(p *cluster.Peer) { p.Stalled = true },
	} {
		t.Run(name, func(t *testing.T) {
			r := newTrashWithFiveFiles(t)
			r.leaveRoom(0, 100, 0)
			away(r.peer(0))
			r.requestEviction(2, 1)
			r.checkPurgeLeaves(fivePaths)

			r.running += evictionRequestTTL
			r.leaveRoom(0, 0, 0)
			r.checkPurgeLeaves(fivePaths)
			r.requestEviction(2, 1) // for a peer that is really full
			r.checkPurgeLeaves("/2 /3 /4 /5")
		})
	}
}

func TestEvictionHappensOnlyIfItFreesEnough(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(1, "/a", "/b")
	r.leaveRoom(100, 100, 0)
	r.requestEviction(3, 1)
	r.checkPurgeLeaves("/a /b") // the full peer has no part of them

	r.running += evictionRequestTTL
	r.leaveRoom(0, 0, 0)
	r.requestEviction(2, 3)
	r.checkPurgeLeaves("/a /b")
	r.requestEviction(2, 2)
	r.checkPurgeLeaves("")
}

func TestTrashIsEvictedForDrainOnlyIfItThenFits(t *testing.T) {
	for room, want := range map[int64]string{200: fivePaths, 125: "/4 /5", 90: fivePaths, 0: fivePaths} {
		r := newTrashWithFiveFiles(t)
		r.createWithSize("/film", 100)
		r.clone("/film", "/copy")
		r.peer(1).State = cluster.Draining
		r.stuck = true
		r.leaveRoom(200, 200, room)

		r.requestEviction(0, 1)
		r.checkPurgeLeaves(want)
	}
}

func TestOnlyFilesThatFreeBlocksAreEvicted(t *testing.T) {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/dir/", "/empty")
	r.createWithSize("/seen", 10)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "named"})
	for _, p := range []string{"/film", "/open", "/a", "/b", "/c"} {
		r.createWithSize(p, 10)
	}

	r.clone("/film", "/copy")
	r.clone("/a", "/a2")
	r.mustApply(meta.Link{Ino: r.stat("/b").Ino, Dir: meta.Root, Name: "b2"})
	r.open = map[meta.Ino]bool{r.stat("/open").Ino: true}
	r.remove("/dir", "/empty", "/seen", "/copy", "/open", "/a", "/a2", "/b", "/b2", "/c")
	r.causeShortage(15)

	var size SizeEstimator
	r.must(size.recount(t.Context(), r.view(), meta.DataAmount{}))
	state, _ := r.view().Trash()
	then := size.AsFree(r.members, r.view())
	if bytes, room := size.Bytes(state), placement.Room(then.Find(r.Peers()[0])); bytes != 60*mib || room != 29*mib {
		t.Errorf("%d bytes are in the trash, and %d are shown as free", bytes, room)
	}
	r.checkPurgeLeaves("/c /copy /dir /empty /open /seen")
}

func TestFileIsEvictedWithItsScheduledSnapshot(t *testing.T) {
	r := newPurgerFixture(t)
	take := func(name string) { r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: name, Scheduled: true}) }
	r.mustApply(meta.SnapshotSchedule{Dir: meta.Root, Keep: meta.SnapshotRetention{9}, Yields: true})
	take("before")
	r.createWithSize("/f", 10)
	take("with")
	r.remove("/f")

	r.causeShortage(5)
	r.checkPurgeLeaves("/f")

	take("after")

	r.causeShortage(5)
	r.checkPurgeLeaves("")
	if all, _ := r.view().Snapshots(); len(all) != 2 || all[0].Name != "before" || all[1].Name != "after" {
		t.Errorf("%+v", all)
	}
}

func TestStripeIsEvictedOnlyWithItsLastFile(t *testing.T) {
	r := newPurgerFixture(t)
	op := meta.MakeStripe{Stripe: meta.Stripe{
		ID:     blockstore.ID{99},
		Data:   2,
		Parity: 1,
		Blocks: 2048,
		Peers:  r.Peers(),
	}}
	for i, p := range []string{"/a", "/b"} {
		r.createWithSize(p, 1)
		op.Pieces = append(op.Pieces, meta.PackedPiece{
			Ino:  r.stat(p).Ino,
			At:   uint32(i) * 2048,
			Span: blockstore.Span{Extent: blockstore.ID{r.extents}, Count: 2048},
		})
	}
	r.mustApply(op)
	r.reapOrphans()

	r.causeShortage(1)
	r.remove("/a")
	r.checkPurgeLeaves("/a")
	r.remove("/b")
	r.causeShortage(1)
	r.checkPurgeLeaves("")
}

func TestEvictionTakesScratchAndOverQuotaFilesFirst(t *testing.T) {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/q/", "/scratch")
	r.mustApply(meta.SetQuota{Dir: r.stat("/q").Ino, MaxBytes: 5 * mib, MaxFiles: meta.NoLimit})
	r.createWithSize("/q/stays", 2)
	r.createAndRemove(2, "/thesis", "/q/1", "/q/2", "/q/3")
	ino := r.stat("/scratch").Ino
	r.remove("/scratch")
	r.growFile(ino, 2)

	for i, want := range []string{
		"/q/1 /q/2 /q/3 /scratch /thesis", "/q/1 /q/2 /q/3 /thesis", "/q/2 /q/3 /thesis", "/q/3 /thesis", "/q/3",
	} {
		r.causeShortage(2 * int64(i))
		r.checkPurgeLeaves(want)
	}
}

func TestOldestEntriesAreDroppedAtEntryLimit(t *testing.T) {
	r := newPurgerFixture(t)
	r.purger.entriesMax = 3
	r.createAndRemove(0, "/1", "/2", "/3", "/4", "/5")
	r.checkPurgeLeaves("/3 /4 /5")
	if s, _ := r.view().Trash(); s.OverLimitAt == 0 || s.GaveWayAt != 0 {
		t.Errorf("%+v", s)
	}
}

func TestTrashIsEvictedForMetadataRoom(t *testing.T) {
	for _, c := range []struct {
		lack, room int64
		want       string
	}{{15 * mib, 0, "/3 /4 /5"}, {60 * mib, 0, fivePaths}, {15 * mib, 100, fivePaths}, {100, 100, "/2 /3 /4 /5"}} {
		t.Run(fmt.Sprint(c.lack, c.room), func(t *testing.T) {
			r := newTrashWithFiveFiles(t)
			r.cramped = true
			r.peer(0).Voter = true
			r.peer(0).StateFree = datadir.GrowReserve + metadataSlackBytes - c.lack
			r.leaveRoom(c.room)
			r.checkPurgeLeaves(fivePaths)
			r.peer(2).Waits = cluster.MetadataWaits
			r.checkPurgeLeaves(c.want)
			r.reapOrphans()
			r.checkPurgeLeaves(c.want) // the disk shows the room later
		})
	}
}

func TestFailedEvictionIsCachedForSimilarWrites(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newTrashWithFiveFiles(t)
		refusal := &FailedEvictionCache{}
		waitsFullTimeout := func(bytes int) bool {
			began := time.Now()
			w := RoomWaiter{View: r.purger.View, Propose: r.Apply, Refusal: refusal, Bytes: bytes}
			for w.Await(t.Context()) {
			}
			return time.Since(began) >= awaitIdleTimeout
		}

		if first, like, smaller := waitsFullTimeout(4*mib), waitsFullTimeout(5*mib),
			waitsFullTimeout(600); !first || like || !smaller {
			t.Error(first, like, smaller)
		}
		if s, _ := r.view().Trash(); s.Wanted.Unit() != 2 {
			t.Errorf("%+v", s)
		}

		r.createAndRemove(1, "/more")
		if !waitsFullTimeout(600) {
			t.Error("it does not wait for new trash")
		}
	})
}

func TestUserSnapshotsAreEvictedBeforeScheduledOnes(t *testing.T) {
	for lack, want := range map[int64]string{
		0:  "a b user named idle newest ",
		5:  "a b named idle newest ",
		15: "b named idle newest ",
	} {
		r := newPurgerFixture(t)
		off, err := ParseRetention("off")
		r.must(err)
		r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: off})
		r.create(1000, 0o755, "/ann/")
		dir := r.stat("/ann").Ino
		r.mustApply(meta.SnapshotSchedule{Dir: dir, Keep: meta.SnapshotRetention{9}, Yields: true})

		for _, op := range []meta.TakeSnapshot{
			{Name: "a", Scheduled: true},
			{Name: "b", Scheduled: true},
			{Name: "user", Owner: 1000},
			{Name: "named"},
		} {
			r.createWithSize("/ann/f", 10)
			op.Dir = dir
			r.mustApply(op)
			r.remove("/ann/f")
			r.reapOrphans()
		}
		r.mustApply(meta.TakeSnapshot{Dir: dir, Name: "idle", Owner: 1000}) // it would free nothing
		r.mustApply(meta.TakeSnapshot{Dir: dir, Name: "newest", Scheduled: true})

		r.causeShortage(lack)
		r.checkPurgeLeaves("")

		all, err := r.view().Snapshots()
		got := ""
		for _, s := range all {
			got += s.Name + " "
		}
		r.must(err)
		if got != want {
			t.Errorf("with %d MiB too little, %q are left, want %q", lack, got, want)
		}
	}
}

func TestNewNamesDoNotWaitForAnEarlierShortage(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*purgerFixture)
		want string
	}{
		"nothing":  {func(*purgerFixture) {}, "/2 /3 /4 /5"},
		"snapshot": {func(r *purgerFixture) { r.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: "s"}) }, "/3 /4 /5"},
		"removal":  {func(r *purgerFixture) { r.createAndRemove(10, "/6") }, "/3 /4 /5 /6"},
		"it had ended": {func(r *purgerFixture) {
			r.cramped = false
			r.checkPurgeLeaves("/2 /3 /4 /5")
			r.cramped = true
		}, "/3 /4 /5"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTrashWithFiveFiles(t)
			r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})

			r.cramped = true
			r.peer(0).Voter = true
			r.peer(0).StateFree = datadir.GrowReserve + metadataSlackBytes - 5*mib
			r.peer(2).Waits = cluster.MetadataWaits
			r.leaveRoom(0)
			r.checkPurgeLeaves("/2 /3 /4 /5")
			r.reapOrphans()

			var pruner meta.HistoryPruner
			for done := false; !done; {
				op, last, err := pruner.Next(r.view())
				r.must(err)
				r.mustApply(op)
				done = last
			}
			r.reapOrphans()

			c.then(r)
			r.checkPurgeLeaves(c.want)
		})
	}
}
