package trash

import (
	"fmt"
	"path"
	"reflect"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

const mib = 1 << 20

// purgerFixture is a driveFixture with a Purger, and three peers of 400 MiB. So the drive has some 600 MiB.
type purgerFixture struct {
	*driveFixture
	purger         *Purger
	members        cluster.View
	uptime         time.Duration
	cramped, stuck bool
	open           map[meta.Ino]bool
	events         int
	reads          int // keys that the Purger has read
}

func newPurgerFixture(t *testing.T) *purgerFixture {
	drive := &purgerFixture{driveFixture: newDriveFixture(t)}
	for _, id := range drive.Peers() {
		drive.members.Peers = append(drive.members.Peers, cluster.Peer{
			Seen:   cluster.Alive,
			Member: cluster.Member{ID: id, State: cluster.Alive, Capacity: 400 * mib},
		})
	}

	drive.members = cluster.NewView(cluster.PeerID{}, 0, drive.members.Peers)
	drive.purger = &Purger{
		View: func() (*meta.StateView, error) {
			return metatest.CountingView(drive.Machine(), &drive.reads), nil
		},
		Propose: drive.Apply,
		Changes: &LateWriteCandidates{},
		Size:    &SizeEstimator{},
		Members: func() cluster.View { return drive.members },
		Now:     func() time.Time { return drive.now },
		Stuck:   func() bool { return drive.stuck },
		Cramped: func() bool { return drive.cramped },
		Open:    func() map[meta.Ino]bool { return drive.open },
		Running: func() time.Duration { return drive.uptime },
		Event:   func(string, string, ...any) { drive.events++ },
	}

	drive.Machine().Subscribe(drive.purger.Changes)
	return drive
}

// checkTrashAfter lets d pass, runs the Purger until it drops nothing more, and checks the paths that are left.
func (f *purgerFixture) checkTrashAfter(d time.Duration, want string) {
	f.t.Helper()
	f.now = f.now.Add(d)
	f.uptime += d
	for dropped := true; dropped; {
		var err error
		dropped, err = f.purger.Step(f.t.Context())
		f.must(err)
	}
	f.checkTrashPaths(root, "/", want)
}

// leaveRoom sets the room of each peer, in MiB.
func (f *purgerFixture) leaveRoom(rooms ...int64) {
	for i, room := range rooms {
		f.peer(i).Stored = f.peer(i).Capacity - room*mib
	}
}

// causeShortage requests room for a write, and makes the first two peers lack so many MiB for it. It resets the streak.
func (f *purgerFixture) causeShortage(mibs int64) {
	f.purger.batchStreak = 0
	f.now = f.now.Add(1)
	f.leaveRoom(4-mibs, 4-mibs, 0)
	f.requestEviction(2, 4)
}

// peer returns a member. The first two have the files.
func (f *purgerFixture) peer(i int) *cluster.Peer { return f.members.Find(f.Peers()[i]) }

// checkPurgeLeaves runs the Purger several times, and checks the paths that are left in the trash.
func (f *purgerFixture) checkPurgeLeaves(want string) {
	f.t.Helper()
	for range 4 {
		f.now = f.now.Add(peerReportDelay)
		f.uptime += peerReportDelay
		_, err := f.purger.Step(f.t.Context())
		f.must(err)
	}
	f.checkTrashPaths(root, "/", want)
}

func (f *purgerFixture) reapOrphans() {
	orphans, err := f.view().Orphans(0, 100)
	f.must(err)
	f.mustApply(meta.ReapOrphans{Inos: orphans})
	for _, id := range f.Peers() {
		f.mustApply(meta.ConfirmFreed{Peer: id, Index: f.Index()})
	}
}

func TestEntriesExpireByRetentionOfTheirDirectory(t *testing.T) {
	const day = 24 * time.Hour
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/old", "/ahead", "/a/", "/a/long/", "/a/long/f", "/off/", "/off/f")
	drive.mustApply(meta.SetTrashRetention{
		Dir:  drive.stat("/a/long").Ino,
		Keep: meta.TrashRetention(30 * day / time.Second),
	})
	drive.mustApply(meta.SetTrashRetention{Dir: drive.stat("/off").Ino})
	drive.now = drive.now.Add(400 * day)
	drive.remove("/ahead")
	drive.now = drive.now.Add(time.Minute - 400*day)
	drive.create(0, 0o644, "/brief")
	drive.remove("/old", "/a", "/brief", "/off/f")

	drive.checkTrashAfter(10*time.Minute-3*time.Second, "/a /a/long /a/long/f /ahead /brief /old")
	drive.checkTrashAfter(3*time.Second, "/a /a/long /a/long/f /ahead /old")
	drive.checkTrashAfter(7*day-11*time.Minute, "/a /a/long /a/long/f /ahead /old")
	drive.checkTrashAfter(time.Minute, "/a /a/long /a/long/f /ahead")
	drive.checkTrashAfter(23*day, "/ahead")
}

func TestTrashCountsAsFree(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createWithSize("/stays", 30)
	drive.createWithSize("/goes", 30)
	drive.leaveRoom(360, 360, 360)
	before := placement.SpaceOf(new(SizeEstimator).AsFree(drive.members, drive.view()), placement.Layout{})
	drive.remove("/goes")
	after := placement.SpaceOf(new(SizeEstimator).AsFree(drive.members, drive.view()), placement.Layout{})
	if gain := after.Free - before.Free; gain < 29*mib || gain > 30*mib || after.Total-after.Free != 30*mib {
		t.Errorf("%+v became %+v", before, after)
	}
}

// growFile appends so many MiB to a file.
func (f *purgerFixture) growFile(ino meta.Ino, mibs int) {
	f.t.Helper()
	for range mibs {
		st, err := f.view().Stat(ino)
		f.must(err)
		id := blockstore.ID{}
		copy(id[:], fmt.Sprint(f.Index()))
		f.mustApply(meta.Commit{Ino: ino, End: st.Size + mib, Synced: true, Extents: []extent.Extent{{
			Off:      st.Size,
			Span:     blockstore.Span{Extent: id, Count: 2048},
			Location: placement.ExtentLocation{Data: 1, Peers: f.Peers()[:2]},
		}}})
	}
}

func TestFullTrashIsNotReadAgain(t *testing.T) {
	const entries = 1000
	drive := newPurgerFixture(t)
	addToTrash := func(mibs int) {
		drive.create(0, 0o644, "/f")
		drive.growFile(drive.stat("/f").Ino, mibs)
		drive.remove("/f")
	}

	for range 60 {
		addToTrash(1)
	}
	for range entries {
		addToTrash(0)
	}

	drive.causeShortage(1)
	_, err := drive.purger.Step(t.Context())
	drive.must(err)
	for i := range int64(5) {
		addToTrash(1)
		drive.causeShortage(1 + i)
		drive.reads = 0
		drive.uptime += peerReportDelay
		dropped, err := drive.purger.Step(t.Context())
		if err != nil || !dropped || drive.reads > 2*pageSize {
			t.Errorf("step %d has read %d keys, dropped: %v, %v", i, drive.reads, dropped, err)
		}
	}
}

// After random changes of files and names, a Purger knows the same priority entries as a new one.
func TestIncrementalSearchFindsAllPriorityEntries(t *testing.T) {
	drive := newPurgerFixture(t)
	rng := testenv.Rand(t)
	drive.create(0, 0o755, "/short/")
	drive.mustApply(meta.SetTrashRetention{Dir: drive.stat("/short").Ino, Keep: 60})
	for range 100 { // so that the trash has more entries than changes
		drive.create(0, 0o644, "/empty")
		drive.remove("/empty")
	}

	names := map[meta.Ino][]string{}
	files := []meta.Ino{}
	for i := range 1000 {
		name := fmt.Sprint([]string{"/", "/short/"}[rng.IntN(2)], i)
		if i%20 == 0 {
			drive.create(0, 0o644, name)
			files = append(files, drive.stat(name).Ino)
			names[drive.stat(name).Ino] = []string{name}
			continue
		}

		ino := files[max(0, len(files)-1-rng.IntN(6))]
		var entry *meta.TrashEntry
		drive.must(forEachOldestFirst(t.Context(), drive.view(), 0, func(e meta.TrashEntry) (bool, error) {
			if e.Ino == ino && entry == nil {
				entry = &e
			}
			return true, nil
		}))

		switch n := rng.IntN(16); {
		case n < 3:
			drive.growFile(ino, 1)
		case n < 6 && len(names[ino]) > 0:
			drive.mustApply(meta.Link{Ino: ino, Dir: drive.stat(path.Dir(name)).Ino, Name: path.Base(name)})
			names[ino] = append(names[ino], name)
		case n < 12 && len(names[ino]) > 0:
			drive.remove(names[ino][0])
			names[ino] = names[ino][1:]
		case n == 12 && entry != nil:
			to := meta.NameInDir{Dir: meta.Root, Name: fmt.Sprint(i)}
			drive.mustApply(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: entry.Key, To: to}}})
			names[ino] = append(names[ino], "/"+to.Name)
		case n == 13 && entry != nil:
			drive.mustApply(meta.DropTrash{Keys: []meta.TrashKey{entry.Key}})
		}

		if rng.IntN(3) > 0 {
			continue
		}
		priorityEntries := func(purger *Purger) any {
			order, err := purger.openOrder(t.Context(), 100)
			drive.must(err)
			order.view.Close()
			return order.priorityEntries
		}
		got, want := priorityEntries(drive.purger),
			priorityEntries(&Purger{View: drive.purger.View, Changes: &LateWriteCandidates{}})
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: the intruders are %v, want %v", i, got, want)
		}
	}
}

func TestWrongClocksExpireNothing(t *testing.T) {
	const day = 24 * time.Hour
	drive := newPurgerFixture(t)
	drive.create(0, 0o644, "/first", "/thesis")
	drive.checkTrashAfter(day, "")
	drive.remove("/first")
	drive.checkTrashAfter(3*day, "/first")
	// The remover's clock is behind.
	drive.mustApply(meta.Unlink{Dir: meta.Root, Name: "thesis", Time: drive.metaTime() - meta.Time(8*day)})
	drive.checkTrashAfter(3*time.Second, "/first /thesis")

	drive.now = drive.now.Add(400 * day) // the leader's clock jumps
	drive.checkTrashAfter(time.Hour, "/first /thesis")
	drive.purger.Begin() // a new leader is as far ahead
	drive.checkTrashAfter(3*day, "/first /thesis")
	drive.checkTrashAfter(day, "/thesis")
	drive.checkTrashAfter(3*day, "")
}
