package trash

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/testenv"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

const mib = 1 << 20

// kept is a rig with a Keeper, and three peers of 400 MiB. So the drive has some 600 MiB.
type kept struct {
	*rig
	k       *Keeper
	members cluster.View
	running time.Duration
	cramped bool
	events  int
	reads   int // keys that the Keeper has read
}

func newKept(t *testing.T) *kept {
	r := &kept{rig: newRig(t)}
	for _, id := range r.Peers() {
		r.members.Peers = append(r.members.Peers, cluster.Peer{Seen: cluster.Alive,
			Member: cluster.Member{ID: id, State: cluster.Alive, Capacity: 400 * mib}})
	}
	r.k = &Keeper{View: func() (*meta.Image, error) { return metatest.Counting(r.Machine(), &r.reads), nil },
		Propose: r.Apply, Changes: &Changes{},
		Members: func() cluster.View { return r.members }, Now: func() time.Time { return r.now },
		Stuck: func() bool { return false }, Cramped: func() bool { return r.cramped },
		Running: func() time.Duration { return r.running },
		Event:   func(string, string, ...any) { r.events++ }}
	r.Machine().Subscribe(r.k.Changes)
	return r
}

// after lets time pass and the Keeper work, and checks what is left.
func (r *kept) after(d time.Duration, want string) {
	r.t.Helper()
	r.now = r.now.Add(d)
	r.running += d
	for dropped := true; dropped; {
		var err error
		dropped, err = r.k.Step(r.t.Context())
		r.must(err)
	}
	r.lists(root, "/", want)
}

// leaveRoom sets the room of each peer, in MiB.
func (r *kept) leaveRoom(rooms ...int64) {
	for i, room := range rooms {
		r.members.Peers[i].Stored = r.members.Peers[i].Capacity - room*mib
	}
}

func (r *kept) reap() {
	orphans, err := r.view().Orphans(0, 100)
	r.must(err)
	r.do(meta.Reap{Inos: orphans})
}

func TestExpiry(t *testing.T) {
	const day = 24 * time.Hour
	r := newKept(t)
	r.make(0, 0o755, "/old", "/ahead", "/a/", "/a/long/", "/a/long/f", "/off/", "/off/f")
	r.do(meta.SetTrash{Dir: r.stat("/a/long").Ino, Keep: meta.Keep(30 * day / time.Second)})
	r.do(meta.SetTrash{Dir: r.stat("/off").Ino})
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

func TestTrashTakesATenth(t *testing.T) {
	r := newKept(t)
	for _, name := range []string{"/1", "/2", "/3"} {
		r.fill(name, 25)
	}
	r.fill("/huge", 100)
	r.remove("/1", "/2", "/huge")
	r.after(0, "/1 /2")

	r.k.Begin()
	r.members.Peers[0].Seen, r.members.Peers[1].Capacity = cluster.Dead, 0
	r.remove("/3")
	r.after(0, "/1 /2 /3") // the size of the drive is unknown
	r.members.Peers[0].Seen, r.members.Peers[1].Capacity = cluster.Alive, 400*mib
	r.after(0, "/2 /3")
	if s, _ := r.view().Trash(); s.OverLimitAt == 0 || s.GaveWayAt != 0 {
		t.Errorf("%+v", s)
	}
}

func TestTrashGivesWay(t *testing.T) {
	r := newKept(t)
	for _, name := range []string{"/1", "/2", "/3", "/4", "/5"} {
		r.fill(name, 10)
		r.remove(name)
	}
	r.leaveRoom(18, 100, 100)
	r.after(0, "/1 /2 /3 /4 /5") // two copies still fit
	r.leaveRoom(18, 18, 100)
	r.after(0, "/2 /3 /4 /5")
	r.after(10*time.Second, "/2 /3 /4 /5") // the first is not freed yet
	r.reap()
	r.after(time.Second, "/2 /3 /4 /5") // nor is its room reported
	r.after(reportedAfter, "/3 /4 /5")

	r.reap()
	r.leaveRoom(18, 100, 100)
	r.after(time.Second, "/3 /4 /5")
	r.after(time.Minute, "/3 /4 /5")
	r.do(meta.WantRoom{Layout: placement.Layout{Copies: 3}, Time: r.time()})
	r.after(0, "/4 /5")
	r.reap()
	r.after(wantedFor, "/4 /5")
	r.cramped = true
	r.after(reportedAfter, "/5")
	if s, _ := r.view().Trash(); s.GaveWayAt == 0 || r.events != 1 {
		t.Errorf("%+v, with %d events", s, r.events)
	}
}

func TestTrashCountsAsFree(t *testing.T) {
	r := newKept(t)
	r.fill("/stays", 30)
	r.fill("/goes", 30)
	r.leaveRoom(360, 360, 360)
	before := placement.SpaceOf(AsFree(r.members, r.view()), placement.Layout{})
	r.remove("/goes")
	after := placement.SpaceOf(AsFree(r.members, r.view()), placement.Layout{})
	if gain := after.Free - before.Free; gain < 29*mib || gain > 30*mib || after.Total-after.Free != 30*mib {
		t.Errorf("%+v became %+v", before, after)
	}
}

func TestGrowingRemovedFileGoesFirst(t *testing.T) {
	r := newKept(t)
	r.fill("/thesis", 5)
	r.now = r.now.Add(time.Hour)
	r.remove("/thesis")
	r.make(0, 0o600, "/scratch")
	ino := r.stat("/scratch").Ino
	r.remove("/scratch") // still open
	for range 70 {
		r.grow(ino, 1)
		_, err := r.k.Step(t.Context())
		r.must(err)
	}
	r.after(0, "/thesis")
}

func TestHugeFileGoesAloneBehindHardLinks(t *testing.T) {
	r := newKept(t)
	r.fill("/thesis", 5)
	r.fill("/a", 20)
	r.do(meta.Link{Ino: r.stat("/a").Ino, Dir: meta.Root, Name: "b"})
	r.fill("/huge", 70)
	r.remove("/thesis", "/a", "/b", "/huge")
	r.after(0, "/a /b /thesis")
}

// A search has a newer view than its step. An intruder that leaves in between takes its excess with it.
func TestIntruderRestoredDuringAStepCostsNoEntries(t *testing.T) {
	r := newKept(t)
	r.fill("/thesis", 1)
	r.fill("/huge", 100)
	r.remove("/thesis", "/huge")
	var newest meta.TrashKey
	r.must(oldestFirst(t.Context(), r.view(), 0, func(e meta.Trashed) (bool, error) {
		newest = e.Key
		return true, nil
	}))
	view := r.k.View
	r.k.View = func() (*meta.Image, error) {
		v, err := view()
		r.k.View = view
		r.do(meta.Restore{Names: []meta.Restored{{Key: newest, To: meta.Entry{Dir: meta.Root, Name: "huge"}}}})
		return v, err
	}
	r.after(0, "/thesis")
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
			Location: placement.Location{Data: 1, Peers: r.Peers()[:2]}}}})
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
	for i := range 5 {
		add(1)
		r.reads, r.now = 0, r.now.Add(time.Second)
		dropped, err := r.k.Step(t.Context())
		if err != nil || !dropped || i > 0 && r.reads > 2*page {
			t.Errorf("step %d has read %d keys, dropped: %v, %v", i, r.reads, dropped, err)
		}
	}
}

// After random changes of files, names and the limit, a Keeper knows the same intruders as a new one.
func TestSearchesFindAllIntruders(t *testing.T) {
	r, rng := newKept(t), testenv.Rand(t)
	r.make(0, 0o755, "/short/")
	r.do(meta.SetTrash{Dir: r.stat("/short").Ino, Keep: 60})
	for range 100 { // so that the trash has more entries than changes
		r.make(0, 0o644, "/empty")
		r.remove("/empty")
	}
	names := map[meta.Ino][]string{}
	files := []meta.Ino{}
	r.k.limit = 4 * mib
	for i := range 1000 {
		name := fmt.Sprint([]string{"/", "/short/"}[rng.IntN(2)], i)
		if i%20 == 0 {
			r.make(0, 0o644, name)
			files, names[r.stat(name).Ino] = append(files, r.stat(name).Ino), []string{name}
			continue
		}
		ino := files[max(0, len(files)-1-rng.IntN(6))]
		var entry *meta.Trashed
		r.must(oldestFirst(t.Context(), r.view(), 0, func(e meta.Trashed) (bool, error) {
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
			to := meta.Entry{Dir: meta.Root, Name: fmt.Sprint(i)}
			r.do(meta.Restore{Names: []meta.Restored{{Key: entry.Key, To: to}}})
			names[ino] = append(names[ino], "/"+to.Name)
		case n == 13 && entry != nil:
			r.do(meta.DropTrash{Keys: []meta.TrashKey{entry.Key}})
		case n == 14:
			r.k.limit = (2 + rng.Int64N(5)) * mib
		}
		if rng.IntN(3) > 0 {
			continue
		}
		fresh := Keeper{View: r.k.View, Changes: &Changes{}, memory: memory{limit: r.k.limit}}
		r.must(errors.Join(r.k.search(t.Context(), 100), fresh.search(t.Context(), 100)))
		got, want := r.k.suspects.intruders(1<<40, r.k.limit), fresh.suspects.intruders(1<<40, r.k.limit)
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: the intruders are %v, want %v", i, got, want)
		}
	}
}

func TestHardLinksCountOnce(t *testing.T) {
	r := newKept(t)
	r.fill("/a", 20)
	r.do(meta.Link{Ino: r.stat("/a").Ino, Dir: meta.Root, Name: "b"})
	r.fill("/c", 20)
	r.remove("/a", "/b", "/c")
	due, freed, err := oldest(t.Context(), r.view(), 30*mib)
	if err != nil || len(due) != 3 || freed != 40*mib+3*entryBytes {
		t.Errorf("%d entries free %d bytes: %v", len(due), freed, err)
	}
}

func TestOneShortageCostsOnce(t *testing.T) {
	r := newKept(t)
	r.do(meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 3}})
	for _, name := range []string{"/1", "/2", "/3", "/4", "/5"} {
		r.fill(name, 10)
	}
	r.now = r.now.Add(time.Hour)
	r.remove("/1", "/2", "/3", "/4", "/5")
	r.members.Peers[2].Seen = cluster.Dead // the reaper waits for it
	r.leaveRoom(18, 100, 100)              // 2 MiB are lacking
	for range 5 {
		r.now = r.now.Add(time.Minute)
		_, err := r.k.Step(t.Context())
		r.must(err)
	}
	r.k.Begin()
	r.after(time.Minute, "/2 /3 /4 /5")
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
	r.k.Begin() // a new leader is as far ahead
	r.after(3*day, "/first /thesis")
	r.after(day, "/thesis")
	r.after(3*day, "")
}
