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
	running        time.Duration
	cramped, stuck bool
	open           map[meta.Ino]bool
	events         int
	reads          int // keys that the Purger has read
}

func newPurgerFixture(t *testing.T) *purgerFixture {
	r := &purgerFixture{driveFixture: newDriveFixture(t)}
	for _, id := range r.Peers() {
		r.members.Peers = append(r.members.Peers, cluster.Peer{
			Seen:   cluster.Alive,
			Member: cluster.Member{ID: id, State: cluster.Alive, Capacity: 400 * mib},
		})
	}

	r.members = cluster.NewView(cluster.PeerID{}, 0, r.members.Peers)
	r.purger = &Purger{
		View: func() (*meta.MaintenanceQueryView, error) {
			return metatest.CountingView(r.Machine(), &r.reads), nil
		},
		Propose: r.Apply,
		Changes: &LateWriteCandidates{},
		Size:    &SizeEstimator{},
		Members: func() cluster.View { return r.members },
		Now:     func() time.Time { return r.now },
		Stuck:   func() bool { return r.stuck },
		Cramped: func() bool { return r.cramped },
		Open:    func() map[meta.Ino]bool { return r.open },
		Running: func() time.Duration { return r.running },
		Event:   func(string, string, ...any) { r.events++ },
	}

	r.Machine().Subscribe(r.purger.Changes)
	return r
}

// checkTrashAfter lets d pass, runs the Purger until it drops nothing more, and checks the paths that are left.
func (r *purgerFixture) checkTrashAfter(d time.Duration, want string) {
	r.t.Helper()
	r.now = r.now.Add(d)
	r.running += d
	for dropped := true; dropped; {
		var err error
		dropped, err = r.purger.Step(r.t.Context())
		r.must(err)
	}
	r.checkTrashPaths(root, "/", want)
}

// leaveRoom sets the room of each peer, in MiB.
func (r *purgerFixture) leaveRoom(rooms ...int64) {
	for i, room := range rooms {
		r.peer(i).Stored = r.peer(i).Capacity - room*mib
	}
}

// causeShortage requests room for a write, and makes the first two peers lack so many MiB for it. It resets the streak.
func (r *purgerFixture) causeShortage(mibs int64) {
	r.purger.batchStreak = 0
	r.now = r.now.Add(1)
	r.leaveRoom(4-mibs, 4-mibs, 0)
	r.requestEviction(2, 4)
}

// peer returns a member. The first two have the files.
func (r *purgerFixture) peer(i int) *cluster.Peer { return r.members.Find(r.Peers()[i]) }

// checkPurgeLeaves runs the Purger several times, and checks the paths that are left in the trash.
func (r *purgerFixture) checkPurgeLeaves(want string) {
	r.t.Helper()
	for range 4 {
		r.now = r.now.Add(peerReportDelay)
		r.running += peerReportDelay
		_, err := r.purger.Step(r.t.Context())
		r.must(err)
	}
	r.checkTrashPaths(root, "/", want)
}

func (r *purgerFixture) reapOrphans() {
	orphans, err := r.view().Orphans(0, 100)
	r.must(err)
	r.mustApply(meta.ReapOrphans{Inos: orphans})
	for _, id := range r.Peers() {
		r.mustApply(meta.ConfirmFreed{Peer: id, Index: r.Index()})
	}
}

func TestEntriesExpireByRetentionOfTheirDirectory(t *testing.T) {
	const day = 24 * time.Hour
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/old", "/ahead", "/a/", "/a/long/", "/a/long/f", "/off/", "/off/f")
	r.mustApply(meta.SetTrashRetention{Dir: r.stat("/a/long").Ino, Keep: meta.TrashRetention(30 * day / time.Second)})
	r.mustApply(meta.SetTrashRetention{Dir: r.stat("/off").Ino})
	r.now = r.now.Add(400 * day)
	r.remove("/ahead")
	r.now = r.now.Add(time.Minute - 400*day)
	r.create(0, 0o644, "/brief")
	r.remove("/old", "/a", "/brief", "/off/f")

	r.checkTrashAfter(10*time.Minute-3*time.Second, "/a /a/long /a/long/f /ahead /brief /old")
	r.checkTrashAfter(3*time.Second, "/a /a/long /a/long/f /ahead /old")
	r.checkTrashAfter(7*day-11*time.Minute, "/a /a/long /a/long/f /ahead /old")
	r.checkTrashAfter(time.Minute, "/a /a/long /a/long/f /ahead")
	r.checkTrashAfter(23*day, "/ahead")
}

func TestTrashCountsAsFree(t *testing.T) {
	r := newPurgerFixture(t)
	r.createWithSize("/stays", 30)
	r.createWithSize("/goes", 30)
	r.leaveRoom(360, 360, 360)
	before := placement.SpaceOf(new(SizeEstimator).AsFree(r.members, r.view()), placement.Layout{})
	r.remove("/goes")
	after := placement.SpaceOf(new(SizeEstimator).AsFree(r.members, r.view()), placement.Layout{})
	if gain := after.Free - before.Free; gain < 29*mib || gain > 30*mib || after.Total-after.Free != 30*mib {
		t.Errorf("%+v became %+v", before, after)
	}
}

// growFile appends so many MiB to a file.
func (r *purgerFixture) growFile(ino meta.Ino, mibs int) {
	r.t.Helper()
	for range mibs {
		st, err := r.view().Stat(ino)
		r.must(err)
		id := blockstore.ID{}
		copy(id[:], fmt.Sprint(r.Index()))
		r.mustApply(meta.Commit{Ino: ino, End: st.Size + mib, Synced: true, Extents: []extent.Extent{{
			Off:      st.Size,
			Span:     blockstore.Span{Extent: id, Count: 2048},
			Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()[:2]},
		}}})
	}
}

func TestFullTrashIsNotReadAgain(t *testing.T) {
	const entries = 1000
	r := newPurgerFixture(t)
	add := func(mibs int) {
		r.create(0, 0o644, "/f")
		r.growFile(r.stat("/f").Ino, mibs)
		r.remove("/f")
	}

	for range 60 {
		add(1)
	}
	for range entries {
		add(0)
	}

	r.causeShortage(1)
	_, err := r.purger.Step(t.Context())
	r.must(err)
	for i := range int64(5) {
		add(1)
		r.causeShortage(1 + i)
		r.reads = 0
		r.running += peerReportDelay
		dropped, err := r.purger.Step(t.Context())
		if err != nil || !dropped || r.reads > 2*pageSize {
			t.Errorf("step %d has read %d keys, dropped: %v, %v", i, r.reads, dropped, err)
		}
	}
}

// After random changes of files and names, a Purger knows the same priority entries as a new one.
func TestIncrementalSearchFindsAllPriorityEntries(t *testing.T) {
	r := newPurgerFixture(t)
	rng := testenv.Rand(t)
	r.create(0, 0o755, "/short/")
	r.mustApply(meta.SetTrashRetention{Dir: r.stat("/short").Ino, Keep: 60})
	for range 100 { // so that the trash has more entries than changes
		r.create(0, 0o644, "/empty")
		r.remove("/empty")
	}

	names := map[meta.Ino][]string{}
	files := []meta.Ino{}
	for i := range 1000 {
		name := fmt.Sprint([]string{"/", "/short/"}[rng.IntN(2)], i)
		if i%20 == 0 {
			r.create(0, 0o644, name)
			files = append(files, r.stat(name).Ino)
			names[r.stat(name).Ino] = []string{name}
			continue
		}

		ino := files[max(0, len(files)-1-rng.IntN(6))]
		var entry *meta.TrashEntry
		r.must(forEachOldestFirst(t.Context(), r.view(), 0, func(e meta.TrashEntry) (bool, error) {
			if e.Ino == ino && entry == nil {
				entry = &e
			}
			return true, nil
		}))

		switch n := rng.IntN(16); {
		case n < 3:
			r.growFile(ino, 1)
		case n < 6 && len(names[ino]) > 0:
			r.mustApply(meta.Link{Ino: ino, Dir: r.stat(path.Dir(name)).Ino, Name: path.Base(name)})
			names[ino] = append(names[ino], name)
		case n < 12 && len(names[ino]) > 0:
			r.remove(names[ino][0])
			names[ino] = names[ino][1:]
		case n == 12 && entry != nil:
			to := meta.NameInDir{Dir: meta.Root, Name: fmt.Sprint(i)}
			r.mustApply(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: entry.Key, To: to}}})
			names[ino] = append(names[ino], "/"+to.Name)
		case n == 13 && entry != nil:
			r.mustApply(meta.DropTrash{Keys: []meta.TrashKey{entry.Key}})
		}

		if rng.IntN(3) > 0 {
			continue
		}
		search := func(pg *Purger) any {
			o, err := pg.openOrder(t.Context(), 100)
			r.must(err)
			o.view.Close()
			return o.priorityEntries
		}
		got, want := search(r.purger), search(&Purger{View: r.purger.View, Changes: &LateWriteCandidates{}})
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: the intruders are %v, want %v", i, got, want)
		}
	}
}

func TestWrongClocksExpireNothing(t *testing.T) {
	const day = 24 * time.Hour
	r := newPurgerFixture(t)
	r.create(0, 0o644, "/first", "/thesis")
	r.checkTrashAfter(day, "")
	r.remove("/first")
	r.checkTrashAfter(3*day, "/first")
	// The remover's clock is behind.
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "thesis", Time: r.metaTime() - meta.Time(8*day)})
	r.checkTrashAfter(3*time.Second, "/first /thesis")

	r.now = r.now.Add(400 * day) // the leader's clock jumps
	r.checkTrashAfter(time.Hour, "/first /thesis")
	r.purger.Begin() // a new leader is as far ahead
	r.checkTrashAfter(3*day, "/first /thesis")
	r.checkTrashAfter(day, "/thesis")
	r.checkTrashAfter(3*day, "")
}
