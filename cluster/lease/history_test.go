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
	acked     []LogIndexSet // indexes that each kernel has acknowledged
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

func (sim *simulation) electLeader(recentRemoval bool) {
	var members []cluster.PeerID
	for i := range sim.holders {
		members = append(members, peerID(byte(i)))
	}

	if sim.table != nil {
		sim.oldTables = append(sim.oldTables[max(0, len(sim.oldTables)-1):], sim.table)
	}
	sim.table = NewHolderTable(sim.now, members, recentRemoval)
	sim.termStart = sim.commit + 1
	if !sim.longLeases {
		sim.table.LimitApplied(sim.now, Length)
	}
	for i, holder := range sim.holders {
		if !sim.cutOff[i] {
			holder.LeaderChanged()
		}
	}
}

// varyLeaseLengths changes the lengths that holders need, cuts holders off, and lets the log follow the limit.
func (sim *simulation) varyLeaseLengths() {
	table := sim.table
	i := sim.rng.IntN(len(sim.holders))
	switch n := sim.rng.IntN(100); {
	case n < 5:
		table.SetNeededLength(peerID(byte(i)), time.Duration(sim.rng.Int64N(int64(LengthMax))*sim.rng.Int64N(2)))
	case n < 8:
		sim.cutOff[i] = !sim.cutOff[i]
		if !sim.cutOff[i] {
			sim.holders[i].LeaderChanged()
		}
	case n < 50 && table.limit == 0:
		table.LimitApplied(sim.now, sim.limit)
	case n < 50 && table.proposedLimit == sim.limit:
		table.LimitApplied(sim.now, sim.limit)
	case n < 50 && table.proposedLimit != 0:
		sim.limit = table.proposedLimit // committed, and not applied yet
	}
	if limit, wanted := table.NextLimit(sim.now); wanted {
		table.LimitProposed(limit)
	}
}

func (sim *simulation) step() {
	sim.now += time.Duration(sim.rng.IntN(150)) * time.Millisecond
	table := sim.table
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
		sim.acked[i] = NewLogIndexSet(sim.commit, nil)
	}
	if sim.longLeases {
		sim.varyLeaseLengths()
	}

	sim.commit += uint64(sim.rng.IntN(3))
	if sim.commit >= sim.termStart {
		table.Committed(sim.now, sim.commit, sim.termStart)
	}

	for i, holder := range sim.holders {
		if holder.State(sim.now) == Lost && sim.rng.IntN(4) == 0 {
			sim.acked[i] = NewLogIndexSet(sim.commit, nil) // the caches are dropped
			holder.SetAcked(sim.acked[i], nil)
			holder.Rejoin()
		}
		if !sim.stuck[i] && !sim.cutOff[i] && sim.rng.IntN(2) == 0 && sim.acked[i].Prefix < sim.commit {
			sim.ackNextChange(i)
			holder.SetAcked(sim.acked[i], nil)
		}
		if report, due := holder.NextReport(sim.now); due && !sim.cutOff[i] {
			sim.sendUnreliably(func() {
				if sim.table == table {
					table.HandleReport(sim.now, peerID(byte(i)), report)
				}
			})
		}
	}

	if round, wanted := table.NextRound(sim.now); wanted {
		commit := sim.commit
		sim.sendUnreliably(func() {
			if sim.table == table {
				table.RoundConfirmed(sim.now, round, commit)
			}
		})
	}

	for _, outgoing := range table.TakeGrants() {
		holder := sim.holders[outgoing.To[0]]
		sim.sendUnreliably(func() { holder.HandleGrant(sim.now, outgoing.Grant) })
	}
	released, _ := table.Released()
	for _, holder := range sim.holders {
		sim.sendUnreliably(func() { holder.HandleRelease(AllAckedChangesNotice{released}) })
	}

	for range len(sim.inFlight)*2/3 + 1 {
		if len(sim.inFlight) > 0 {
			k := sim.rng.IntN(len(sim.inFlight))
			fn := sim.inFlight[k]
			sim.inFlight = append(sim.inFlight[:k], sim.inFlight[k+1:]...)
			fn()
		}
	}

	table.Tick(sim.now)
	for _, old := range sim.oldTables {
		old.Tick(sim.now)
	}
}

// ackNextChange makes kernel i acknowledge the next change, or one beyond it.
func (sim *simulation) ackNextChange(i int) {
	s := sim.acked[i]
	next := s.Prefix + 1
	if sim.rng.IntN(3) == 0 && next+1 <= sim.commit {
		next++
	}
	sim.acked[i] = s.union(LogIndexSet{Above: []uint64{next}})
}

// No change is released before every mount with a running lease has acknowledged it, and every change is released in
// the end.
func TestRandomHistoriesReleaseOnlyAckedChanges(t *testing.T) {
	heldSteps := 0
	for seed := range testenv.Seeds(t, 160) {
		sim := &simulation{rng: rand.New(rand.NewPCG(seed, 5)), commit: 1, limit: Length, longLeases: seed%160 >= 80}
		sim.cutOff = make([]bool, 3)
		for i := range 3 {
			sim.holders = append(sim.holders, NewHolder(true, uint64(i+1)*1000))
			sim.acked = append(sim.acked, LogIndexSet{})
			sim.stuck = append(sim.stuck, false)
		}
		sim.electLeader(false)

		for step := range 600 {
			sim.step()
			released, _ := sim.table.Released()
			for _, old := range sim.oldTables {
				releasedByOld, _ := old.Released()
				released = released.union(releasedByOld)
			}
			for i, holder := range sim.holders {
				if holder.State(sim.now) != Held {
					continue
				}
				heldSteps++
				if got := sim.acked[i].union(released); !reflect.DeepEqual(got, sim.acked[i]) {
					t.Fatalf("seed %d, step %d: released %+v, but mount %d has seen %+v and answers until %v at %v",
						seed, step, released, i, sim.acked[i], holder.Until(), sim.now)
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
		if released, _ := sim.table.Released(); released.Prefix != max(sim.commit, sim.termStart) {
			t.Fatalf("seed %d: %+v of %d is released", seed, released, sim.commit)
		}
	}

	if heldSteps < 5_000 {
		t.Fatalf("leases were held in %d steps only", heldSteps)
	}
}

func FuzzGrant(f *testing.F) {
	f.Add((&Grant{Lease: 3, Seq: 9, Refused: true, Released: LogIndexSet{5, []uint64{9}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var g, decoded Grant
		if g.Decode(b) != nil {
			return
		}
		if err := decoded.Decode(g.Append(nil)); err != nil || !reflect.DeepEqual(decoded, g) {
			t.Fatalf("%+v became %+v, %v", g, decoded, err)
		}
	})
}

func FuzzRelease(f *testing.F) {
	f.Add((&AllAckedChangesNotice{LogIndexSet{5, []uint64{9, 1 << 40}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, decoded AllAckedChangesNotice
		if m.Decode(b) != nil {
			return
		}
		if err := decoded.Decode(m.Append(nil)); err != nil || !reflect.DeepEqual(decoded, m) {
			t.Fatalf("%+v became %+v, %v", m, decoded, err)
		}
	})
}
