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
	rng       *rand.Rand
	now       time.Duration
	commit    uint64
	table     *HolderTable
	oldTables []*HolderTable // tables of the last two leaders, which do not know that they were replaced
	termStart uint64         // index of the first entry of the leader's term
	holders   []*Holder
	seen      []LogIndexSet // indexes that each kernel has acknowledged
	stuck     []bool
	inFlight  []func()

	longLeases bool          // the lengths of leases vary
	limit      time.Duration // in the log
	cutOff     []bool        // holders that are cut off
}

// sendUnreliably queues fn to run at some time, or drops it.
func (sim *simulation) sendUnreliably(fn func()) {
	if sim.rng.IntN(10) > 0 {
		sim.inFlight = append(sim.inFlight, fn)
	}
}

func (sim *simulation) electLeader(removedLately bool) {
	var members []cluster.PeerID
	for i := range sim.holders {
		members = append(members, peerID(byte(i)))
	}

	if sim.table != nil {
		sim.oldTables = append(sim.oldTables[max(0, len(sim.oldTables)-1):], sim.table)
	}
	sim.table = NewHolderTable(sim.now, members, removedLately)
	sim.termStart = sim.commit + 1
	if !sim.longLeases {
		sim.table.LimitApplied(sim.now, Length)
	}
	for i, h := range sim.holders {
		if !sim.cutOff[i] {
			h.LeaderChanged()
		}
	}
}

// varyLeaseLengths changes the lengths that holders need, cuts holders off, and lets the log follow the limit.
func (sim *simulation) varyLeaseLengths() {
	tab := sim.table
	i := sim.rng.IntN(len(sim.holders))
	switch n := sim.rng.IntN(100); {
	case n < 5:
		tab.SetNeededLength(peerID(byte(i)), time.Duration(sim.rng.Int64N(int64(LengthMax))*sim.rng.Int64N(2)))
	case n < 8:
		sim.cutOff[i] = !sim.cutOff[i]
		if !sim.cutOff[i] {
			sim.holders[i].LeaderChanged()
		}
	case n < 50 && tab.limit == 0:
		tab.LimitApplied(sim.now, sim.limit)
	case n < 50 && tab.proposedLimit == sim.limit:
		tab.LimitApplied(sim.now, sim.limit)
	case n < 50 && tab.proposedLimit != 0:
		sim.limit = tab.proposedLimit // committed, and not applied yet
	}
	if limit, wanted := tab.NextLimit(sim.now); wanted {
		tab.LimitProposed(limit)
	}
}

func (sim *simulation) step() {
	sim.now += time.Duration(sim.rng.IntN(150)) * time.Millisecond
	tab := sim.table
	switch sim.rng.IntN(150) {
	case 0:
		sim.electLeader(false)
		return
	case 1:
		i := sim.rng.IntN(len(sim.holders))
		sim.stuck[i] = !sim.stuck[i]
	case 2:
		i := sim.rng.IntN(len(sim.holders))
		sim.holders[i].SnapshotInstalled(sim.commit)
		sim.seen[i] = NewLogIndexSet(sim.commit, nil)
	}
	if sim.longLeases {
		sim.varyLeaseLengths()
	}

	sim.commit += uint64(sim.rng.IntN(3))
	if sim.commit >= sim.termStart {
		tab.Committed(sim.now, sim.commit, sim.termStart)
	}

	for i, h := range sim.holders {
		if h.State(sim.now) == Lost && sim.rng.IntN(4) == 0 {
			sim.seen[i] = NewLogIndexSet(sim.commit, nil) // the caches are dropped
			h.SetAcked(sim.seen[i], nil)
			h.Rejoin()
		}
		if !sim.stuck[i] && !sim.cutOff[i] && sim.rng.IntN(2) == 0 && sim.seen[i].Prefix < sim.commit {
			sim.ackNextChange(i)
			h.SetAcked(sim.seen[i], nil)
		}
		if r, due := h.NextReport(sim.now); due && !sim.cutOff[i] {
			sim.sendUnreliably(func() {
				if sim.table == tab {
					tab.HandleReport(sim.now, peerID(byte(i)), r)
				}
			})
		}
	}

	if n, wanted := tab.NextRound(sim.now); wanted {
		at := sim.commit
		sim.sendUnreliably(func() {
			if sim.table == tab {
				tab.RoundConfirmed(sim.now, n, at)
			}
		})
	}

	for _, l := range tab.TakeGrants() {
		h := sim.holders[l.To[0]]
		sim.sendUnreliably(func() { h.HandleGrant(sim.now, l.Grant) })
	}
	released, _ := tab.Released()
	for _, h := range sim.holders {
		sim.sendUnreliably(func() { h.HandleRelease(AllAckedChangesNotice{released}) })
	}

	for range len(sim.inFlight)*2/3 + 1 {
		if len(sim.inFlight) > 0 {
			k := sim.rng.IntN(len(sim.inFlight))
			fn := sim.inFlight[k]
			sim.inFlight = append(sim.inFlight[:k], sim.inFlight[k+1:]...)
			fn()
		}
	}

	tab.Tick(sim.now)
	for _, old := range sim.oldTables {
		old.Tick(sim.now)
	}
}

// ackNextChange makes kernel i acknowledge the next change, or one beyond it.
func (sim *simulation) ackNextChange(i int) {
	s := sim.seen[i]
	next := s.Prefix + 1
	if sim.rng.IntN(3) == 0 && next+1 <= sim.commit {
		next++
	}
	sim.seen[i] = s.union(LogIndexSet{Above: []uint64{next}})
}

// No change is released before every mount with a running lease has acknowledged it, and every change is released in
// the end.
func TestRandomHistoriesReleaseOnlyAckedChanges(t *testing.T) {
	held := 0
	for seed := range testenv.Seeds(t, 160) {
		sim := &simulation{rng: rand.New(rand.NewPCG(seed, 5)), commit: 1, limit: Length, longLeases: seed%160 >= 80}
		sim.cutOff = make([]bool, 3)
		for i := range 3 {
			sim.holders = append(sim.holders, NewHolder(true, uint64(i+1)*1000))
			sim.seen = append(sim.seen, LogIndexSet{})
			sim.stuck = append(sim.stuck, false)
		}
		sim.electLeader(false)

		for k := range 600 {
			sim.step()
			released, _ := sim.table.Released()
			for _, old := range sim.oldTables {
				more, _ := old.Released()
				released = released.union(more)
			}
			for i, h := range sim.holders {
				if h.State(sim.now) != Held {
					continue
				}
				held++
				if got := sim.seen[i].union(released); !reflect.DeepEqual(got, sim.seen[i]) {
					t.Fatalf("seed %d, step %d: released %+v, but mount %d has seen %+v and answers until %v at %v",
						seed, k, released, i, sim.seen[i], h.Until(), sim.now)
				}
			}
		}

		for range 3 { // every kernel is stuck for good: after one lease no change waits for them
			sim.now += LeaderWait(Length)
			if sim.longLeases {
				sim.now += LeaderWait(LengthMax)
			}
			sim.table.Committed(sim.now, max(sim.commit, sim.termStart), sim.termStart)
			advanceLeader(sim.table, sim.now, sim.commit)
		}
		if r, _ := sim.table.Released(); r.Prefix != max(sim.commit, sim.termStart) {
			t.Fatalf("seed %d: %+v of %d is released", seed, r, sim.commit)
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
