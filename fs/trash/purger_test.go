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

// kept is a rig with a Purger, and three peers of 400 MiB. So the drive has some 600 MiB.
type kept struct {
	*rig
	pg             *Purger
	members        cluster.View
	running        time.Duration
	cramped, stuck bool
	open           map[meta.Ino]bool
	events         int
	reads          int // keys that the Purger has read
}

func newKept(t *testing.T) *kept {
	r := &kept{rig: newRig(t)}
	for _, id := range r.Peers() {
		r.members.Peers = append(r.members.Peers, cluster.Peer{Seen: cluster.Alive,
			Member: cluster.Member{ID: id, State: cluster.Alive, Capacity: 400 * mib}})
	}
	r.members = cluster.NewView(cluster.PeerID{}, 0, r.members.Peers)
	r.pg = &Purger{View: func() (*meta.MaintenanceQueryView, error) {
		return metatest.CountingView(r.Machine(), &r.reads), nil
	},
		Propose: r.Apply, Changes: &LateWriteCandidates{}, Size: &SizeEstimator{},
		Members: func() cluster.View { return r.members }, Now: func() time.Time { return r.now },
		Stuck: func() bool { return r.stuck }, Cramped: func() bool { return r.cramped },
		Open:    func() map[meta.Ino]bool { return r.open },
		Running: func() time.Duration { return r.running },
		Event:   func(string, string, ...any) { r.events++ }}
	r.Machine().Subscribe(r.pg.Changes)
	return r
}

// after lets time pass and the Purger work, and checks what is left.
func (r *kept) after(d time.Duration, want string) {
	r.t.Helper()
	r.now = r.now.Add(d)
	r.running += d
	for dropped := true; dropped; {
		var err error
		dropped, err = r.pg.Step(r.t.Context())
		r.must(err)
	}
	r.lists(root, "/", want)
}

// leaveRoom sets the room of each peer, in MiB.
func (r *kept) leaveRoom(rooms ...int64) {
	for i, room := range rooms {
		r.peer(i).Stored = r.peer(i).Capacity - room*mib
	}
}

// lack lets a write wait, for which the two peers with the files lack so many MiB. It is no part of a streak.
func (r *kept) lack(mibs int64) {
	r.pg.batchStreak = 0
	r.now = r.now.Add(1)
	r.leaveRoom(4-mibs, 4-mibs, 0)
	r.waits(2, 4)
}

// peer returns a member. The first two have the files.
func (r *kept) peer(i int) *cluster.Peer { return r.members.Find(r.Peers()[i]) }

// leaves lets the Purger look several times, and checks what is left.
func (r *kept) leaves(want string) {
	r.t.Helper()
	for range 4 {
		r.now = r.now.Add(peerReportDelay)
		r.running += peerReportDelay
		_, err := r.pg.Step(r.t.Context())
		r.must(err)
	}
	r.lists(root, "/", want)
}

func (r *kept) reap() {
	orphans, err := r.view().Orphans(0, 100)
	r.must(err)
	r.do(meta.ReapOrphans{Inos: orphans})
	for _, id := range r.Peers() {
		r.do(meta.ConfirmFreed{Peer: id, Index: r.Index()})
	}
}

func TestExpiry(t *testing.T) {
	const day = 24 * time.Hour
	r := newKept(t)
	r.make(0, 0o755, "/old", "/ahead", "/a/", "/a/long/", "/a/long/f", "/off/", "/off/f")
	r.do(meta.SetTrashRetention{Dir: r.stat("/a/long").Ino, Keep: meta.TrashRetention(30 * day / time.Second)})
	r.do(meta.SetTrashRetention{Dir: r.stat("/off").Ino})
	r.now = r.now.Add(400 * day)
	r.remove("/ahead")
	r.now = r.now.Add(time.Minute - 400*day)
	r.make(0, 0o644, "/brief")
	r.remove("/old", "/a", "/brief", "/off/f")

	r.after(10*time.Minute-3*time.Second, "/a /a/long /a/long/f /ahead /brief /old")
	r.after(3*time.Second, "/a /a/long /a/long/f /ahead /old")
	r.after(7*day-11*time.Minute, "/a /a/long /a/long/f /ahead /old")
	r.after(time.Minute, "/a /a/long /a/long/f /ahead")
	r.after(23*day, "/ahead")
}

func TestTrashCountsAsFree(t *testing.T) {
	r := newKept(t)
	r.fill("/stays", 30)
	r.fill("/goes", 30)
	r.leaveRoom(360, 360, 360)
	before := placement.SpaceOf(new(SizeEstimator).AsFree(r.members, r.view()), placement.Layout{})
	r.remove("/goes")
	after := placement.SpaceOf(new(SizeEstimator).AsFree(r.members, r.view()), placement.Layout{})
	if gain := after.Free - before.Free; gain < 29*mib || gain > 30*mib || after.Total-after.Free != 30*mib {
		t.Errorf("%+v became %+v", before, after)
	}
}

// grow appends so many MiB to a file.
func (r *kept) grow(ino meta.Ino, mibs int) {
	r.t.Helper()
	for range mibs {
		st, err := r.view().Stat(ino)
		r.must(err)
		id := blockstore.ID{}
		copy(id[:], fmt.Sprint(r.Index()))
		r.do(meta.Commit{Ino: ino, End: st.Size + mib, Synced: true, Extents: []extent.Extent{{Off: st.Size,
			Span:     blockstore.Span{Extent: id, Count: 2048},
			Location: placement.ExtentLocation{Data: 1, Peers: r.Peers()[:2]}}}})
	}
}

func TestFullTrashIsNotReadAgain(t *testing.T) {
	const entries = 1000
	r := newKept(t)
	add := func(mibs int) {
		r.make(0, 0o644, "/f")
		r.grow(r.stat("/f").Ino, mibs)
		r.remove("/f")
	}

	for range 60 {
		add(1)
	}
	for range entries {
		add(0)
	}

	r.lack(1)
	_, err := r.pg.Step(t.Context())
	r.must(err)
	for i := range int64(5) {
		add(1)
		r.lack(1 + i)
		r.reads = 0
		r.running += peerReportDelay
		dropped, err := r.pg.Step(t.Context())
		if err != nil || !dropped || r.reads > 2*pageSize {
			t.Errorf("step %d has read %d keys, dropped: %v, %v", i, r.reads, dropped, err)
		}
	}
}

// After random changes of files and names, a Purger knows the same intruders as a new one.
func TestSearchesFindAllIntruders(t *testing.T) {
	r := newKept(t)
	rng := testenv.Rand(t)
	r.make(0, 0o755, "/short/")
	r.do(meta.SetTrashRetention{Dir: r.stat("/short").Ino, Keep: 60})
	for range 100 { // so that the trash has more entries than changes
		r.make(0, 0o644, "/empty")
		r.remove("/empty")
	}

	names := map[meta.Ino][]string{}
	files := []meta.Ino{}
	for i := range 1000 {
		name := fmt.Sprint([]string{"/", "/short/"}[rng.IntN(2)], i)
		if i%20 == 0 {
			r.make(0, 0o644, name)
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
			r.grow(ino, 1)
		case n < 6 && len(names[ino]) > 0:
			r.do(meta.Link{Ino: ino, Dir: r.stat(path.Dir(name)).Ino, Name: path.Base(name)})
			names[ino] = append(names[ino], name)
		case n < 12 && len(names[ino]) > 0:
			r.remove(names[ino][0])
			names[ino] = names[ino][1:]
		case n == 12 && entry != nil:
			to := meta.NameInDir{Dir: meta.Root, Name: fmt.Sprint(i)}
			r.do(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: entry.Key, To: to}}})
			names[ino] = append(names[ino], "/"+to.Name)
		case n == 13 && entry != nil:
			r.do(meta.DropTrash{Keys: []meta.TrashKey{entry.Key}})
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
		got, want := search(r.pg), search(&Purger{View: r.pg.View, Changes: &LateWriteCandidates{}})
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: the intruders are %v, want %v", i, got, want)
		}
	}
}

func TestWrongClocksExpireNothing(t *testing.T) {
	const day = 24 * time.Hour
	r := newKept(t)
	r.make(0, 0o644, "/first", "/thesis")
	r.after(day, "")
	r.remove("/first")
	r.after(3*day, "/first")
	r.do(meta.Unlink{Dir: meta.Root, Name: "thesis", Time: r.time() - meta.Time(8*day)}) // the remover is behind
	r.after(3*time.Second, "/first /thesis")

	r.now = r.now.Add(400 * day) // the leader's clock jumps
	r.after(time.Hour, "/first /thesis")
	r.pg.Begin() // a new leader is as far ahead
	r.after(3*day, "/first /thesis")
	r.after(day, "/thesis")
	r.after(3*day, "")
}
