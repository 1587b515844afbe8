package lease

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/testenv"
)

// simulation runs a leader and some holders whose messages are late, lost and out of order.
type simulation struct {
	rng     *rand.Rand
	now     time.Duration
	commit  uint64
	tab     *HolderTable
	past    []*HolderTable // tables of the last two leaders, which do not know that they were replaced
	own     uint64         // index of the first entry of the leader's term
	holders []*Holder
	seen    []LogIndexSet // indexes that each kernel has acknowledged
	stuck   []bool
	mail    []func()

	long  bool          // the lengths of leases vary
	limit time.Duration // in the log
	deaf  []bool        // holders that are cut off
}

// later queues fn to run at some time, or drops it.
func (w *simulation) later(fn func()) {
	if w.rng.IntN(10) > 0 {
		w.mail = append(w.mail, fn)
	}
}

func (w *simulation) elect(removedLately bool) {
	var members []cluster.PeerID
	for i := range w.holders {
		members = append(members, id(byte(i)))
	}

	if w.tab != nil {
		w.past = append(w.past[max(0, len(w.past)-1):], w.tab)
	}
	w.tab = NewHolderTable(w.now, members, removedLately)
	w.own = w.commit + 1
	if !w.long {
		w.tab.LimitApplied(w.now, Length)
	}
	for i, h := range w.holders {
		if !w.deaf[i] {
			h.LeaderChanged()
		}
	}
}

// vary changes the lengths that holders need, cuts holders off, and lets the log follow the limit.
func (w *simulation) vary() {
	tab := w.tab
	i := w.rng.IntN(len(w.holders))
	switch n := w.rng.IntN(100); {
	case n < 5:
		tab.SetNeededLength(id(byte(i)), time.Duration(w.rng.Int64N(int64(LengthMax))*w.rng.Int64N(2)))
	case n < 8:
		w.deaf[i] = !w.deaf[i]
		if !w.deaf[i] {
			w.holders[i].LeaderChanged()
		}
	case n < 50 && tab.limit == 0:
		tab.LimitApplied(w.now, w.limit)
	case n < 50 && tab.proposedLimit == w.limit:
		tab.LimitApplied(w.now, w.limit)
	case n < 50 && tab.proposedLimit != 0:
		w.limit = tab.proposedLimit // committed, and not applied yet
	}
	if limit, wanted := tab.NextLimit(w.now); wanted {
		tab.LimitProposed(limit)
	}
}

func (w *simulation) step() {
	w.now += time.Duration(w.rng.IntN(150)) * time.Millisecond
	tab := w.tab
	switch w.rng.IntN(150) {
	case 0:
		w.elect(false)
		return
	case 1:
		i := w.rng.IntN(len(w.holders))
		w.stuck[i] = !w.stuck[i]
	case 2:
		i := w.rng.IntN(len(w.holders))
		w.holders[i].SnapshotInstalled(w.commit)
		w.seen[i] = NewLogIndexSet(w.commit, nil)
	}
	if w.long {
		w.vary()
	}

	w.commit += uint64(w.rng.IntN(3))
	if w.commit >= w.own {
		tab.Committed(w.now, w.commit, w.own)
	}

	for i, h := range w.holders {
		if h.State(w.now) == Lost && w.rng.IntN(4) == 0 {
			w.seen[i] = NewLogIndexSet(w.commit, nil) // the caches are dropped
			h.SetAcked(w.seen[i], nil)
			h.Rejoin()
		}
		if !w.stuck[i] && !w.deaf[i] && w.rng.IntN(2) == 0 && w.seen[i].Prefix < w.commit {
			w.take(i)
			h.SetAcked(w.seen[i], nil)
		}
		if r, due := h.NextReport(w.now); due && !w.deaf[i] {
			w.later(func() {
				if w.tab == tab {
					tab.HandleReport(w.now, id(byte(i)), r)
				}
			})
		}
	}

	if n, wanted := tab.NextRound(w.now); wanted {
		at := w.commit
		w.later(func() {
			if w.tab == tab {
				tab.RoundConfirmed(w.now, n, at)
			}
		})
	}

	for _, l := range tab.TakeGrants() {
		h := w.holders[l.To[0]]
		w.later(func() { h.HandleGrant(w.now, l.Grant) })
	}
	released, _ := tab.Released()
	for _, h := range w.holders {
		w.later(func() { h.HandleRelease(AllAckedChangesNotice{released}) })
	}

	for range len(w.mail)*2/3 + 1 {
		if len(w.mail) > 0 {
			k := w.rng.IntN(len(w.mail))
			fn := w.mail[k]
			w.mail = append(w.mail[:k], w.mail[k+1:]...)
			fn()
		}
	}

	tab.Tick(w.now)
	for _, old := range w.past {
		old.Tick(w.now)
	}
}

// take makes kernel i acknowledge the next change, or one beyond it.
func (w *simulation) take(i int) {
	s := w.seen[i]
	next := s.Prefix + 1
	if w.rng.IntN(3) == 0 && next+1 <= w.commit {
		next++
	}
	w.seen[i] = s.union(LogIndexSet{Above: []uint64{next}})
}

// No change is released before every mount with a running lease has acknowledged it, and every change is released in
// the end.
func TestHistories(t *testing.T) {
	held := 0
	for seed := range testenv.Seeds(t, 160) {
		w := &simulation{rng: rand.New(rand.NewPCG(seed, 5)), commit: 1, limit: Length, long: seed%160 >= 80}
		w.deaf = make([]bool, 3)
		for i := range 3 {
			w.holders = append(w.holders, NewHolder(true, uint64(i+1)*1000))
			w.seen = append(w.seen, LogIndexSet{})
			w.stuck = append(w.stuck, false)
		}
		w.elect(false)

		for k := range 600 {
			w.step()
			released, _ := w.tab.Released()
			for _, old := range w.past {
				more, _ := old.Released()
				released = released.union(more)
			}
			for i, h := range w.holders {
				if h.State(w.now) != Held {
					continue
				}
				held++
				if got := w.seen[i].union(released); !reflect.DeepEqual(got, w.seen[i]) {
					t.Fatalf("seed %d, step %d: released %+v, but mount %d has seen %+v and answers until %v at %v",
						seed, k, released, i, w.seen[i], h.Until(), w.now)
				}
			}
		}

		for range 3 { // every kernel is stuck for good: after one lease no change waits for them
			w.now += LeaderWait(Length)
			if w.long {
				w.now += LeaderWait(LengthMax)
			}
			w.tab.Committed(w.now, max(w.commit, w.own), w.own)
			pass(w.tab, w.now, w.commit)
		}
		if r, _ := w.tab.Released(); r.Prefix != max(w.commit, w.own) {
			t.Fatalf("seed %d: %+v of %d is released", seed, r, w.commit)
		}
	}

	if held < 5_000 {
		t.Fatalf("leases were held in %d steps only", held)
	}
}

func FuzzGrant(f *testing.F) {
	f.Add((&Grant{Lease: 3, Seq: 9, Refused: true, Released: LogIndexSet{5, []uint64{9}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var g, again Grant
		if g.Decode(b) != nil {
			return
		}
		if err := again.Decode(g.Append(nil)); err != nil || !reflect.DeepEqual(again, g) {
			t.Fatalf("%+v became %+v, %v", g, again, err)
		}
	})
}

func FuzzRelease(f *testing.F) {
	f.Add((&AllAckedChangesNotice{LogIndexSet{5, []uint64{9, 1 << 40}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, again AllAckedChangesNotice
		if m.Decode(b) != nil {
			return
		}
		if err := again.Decode(m.Append(nil)); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}
