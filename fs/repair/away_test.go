package repair_test

import (
	"slices"
	"sync"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// setMemberState sets the state of a member, in the log and in the rig's view.
func (r *repairRig) setMemberState(id cluster.PeerID, s cluster.State) {
	r.t.Helper()
	r.applyFact(state.SetMember{ID: id, Mask: state.SetState, State: s})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[slices.Index(r.ids, id)].State = s
}

func TestDeadMemberIsReplacedAndSurplusDroppedOnReturn(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", twoCopies)
	data := testBlocks(30, 2)
	r.mustWrite(ino, 0, data)

	lost := r.extents(ino)[0].Location.Peers[0]
	r.setAway(true, lost)
	r.setMemberState(lost, cluster.Dead)
	if r.extentsBelowTarget() != 1 {
		t.Fatalf("%d below", r.extentsBelowTarget())
	}

	if raised, left := r.restoreCopies(); raised != 1 || left != 0 || r.extentsBelowTarget() != 0 {
		t.Fatalf("raised %d, left %d, below %d", raised, left, r.extentsBelowTarget())
	}
	r.requireContent(ino, data)

	r.setAway(false, lost)
	r.setMemberState(lost, cluster.Alive)
	if n := len(r.extents(ino)[0].Location.Peers); n != 3 {
		t.Fatalf("%d replicas count", n)
	}

	if n, err := r.DropSurplus(t.Context()); err != nil || n != 1 {
		t.Fatalf("%d, %v", n, err)
	}
	if n := len(r.extents(ino)[0].Location.Peers); n != 2 {
		t.Fatalf("%d replicas remain", n)
	}
	if n, err := r.DropSurplus(t.Context()); err != nil || n != 0 {
		t.Fatalf("again: %d, %v", n, err)
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
	r.requireContent(ino, data)
}

func TestSurplusReplicaStaysWhileHoldersAreAway(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(3, 2))
	on := r.extents(ino)[0].Location.Peers

	r.setMemberState(on[0], cluster.Dead)
	r.restoreCopies()
	r.setMemberState(on[0], cluster.Alive)
	r.setAway(true, on[0], on[1])
	if n, err := r.DropSurplus(t.Context()); err != nil || n != 0 || len(r.extents(ino)[0].Location.Peers) != 3 {
		t.Fatalf("%d, %v", n, err)
	}
}

// While a member is dead, a drained one keeps its replica if only one other would remain.
func TestDrainKeepsSecondCopyWhileMemberIsDead(t *testing.T) {
	r := newRig(t, 3)
	r.setAway(true, r.ids[2])
	ino := r.createFile("f", placement.Layout{})
	r.mustWrite(ino, 0, testBlocks(3, 1))
	r.setMemberState(r.ids[2], cluster.Dead)
	r.setMemberState(r.ids[1], cluster.Draining)
	if n, err := r.EmptyDrained(ctx); n != 0 || err != nil {
		t.Fatalf("thinned %d down to one copy: %v", n, err)
	}

	r.addMember()
	r.restoreCopies()
	if n, err := r.EmptyDrained(ctx); n != 1 || err != nil ||
		slices.Contains(r.extents(ino)[0].Location.Peers, r.ids[1]) {
		t.Fatalf("thinned %d, %v: %v", n, err, r.extents(ino))
	}
}

// Blocks that were freed while a member was dead are deleted there once it is back.
func TestReturningMemberDeletesFreedBlocks(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(5, 1))
	r.runUntilIdle()

	r.setMemberState(r.ids[1], cluster.Dead)
	r.mustWrite(ino, 0, testBlocks(5, 2))
	r.setMemberState(r.ids[1], cluster.Alive)
	r.restoreCopies()
	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
}

func TestRepairCopiesMostEndangeredExtentFirst(t *testing.T) {
	r := newRig(t, 5)
	three := placement.Layout{Copies: 3}
	safe := r.createFile("a", three)
	r.mustWrite(safe, 0, testBlocks(3, 1))
	on := r.extents(safe)[0].Location.Peers
	r.setAway(true, slices.DeleteFunc(slices.Clone(r.ids), func(id cluster.PeerID) bool { return id == on[0] })...)
	risky := r.createFile("b", three)
	r.mustWrite(risky, 0, testBlocks(3, 1))
	r.setAway(false, r.ids...)

	r.setMemberState(on[1], cluster.Dead)
	v := r.metaView()
	s, err := v.Safety()
	v.Close()
	if err != nil || !slices.Equal(s.Spares, []int{0, 1}) {
		t.Fatalf("%v, %v", s.Spares, err)
	}

	order := &repairOrderRecorder{}
	r.machine.Subscribe(order)
	if raised, left := r.restoreCopies(); raised != 2 || left != 0 {
		t.Fatalf("raised %d, left %d", raised, left)
	}
	if !slices.Equal(order.inos, []meta.Ino{risky, risky, safe}) && !slices.Equal(order.inos, []meta.Ino{risky, safe}) {
		t.Errorf("copied in the order %v, and %d had one copy", order.inos, risky)
	}
}

// A second member dies during a repair. The extent that has one copy left does not wait for the rest of the walk.
func TestSecondFailureReordersRunningRepair(t *testing.T) {
	r := newRig(t, 6)
	setPresentPeers := func(peers ...int) {
		r.setAway(true, r.ids...)
		for _, i := range peers {
			r.setAway(false, r.ids[i])
		}
	}

	three := placement.Layout{Copies: 3, UnitBlocks: 1}
	setPresentPeers(0, 1, 3)
	many := r.createFile("many", three)
	r.mustWrite(many, 0, testBlocks(1100, 1)) // more than a batch
	setPresentPeers(0, 1, 2)
	risky := r.createFile("risky", three)
	r.mustWrite(risky, 0, testBlocks(1, 2))

	setPresentPeers(0, 2, 3, 4, 5)
	r.setMemberState(r.ids[1], cluster.Dead)
	r.beforeOp = func() func(meta.Op) {
		var once sync.Once
		return func(meta.Op) { once.Do(func() { r.setMemberState(r.ids[2], cluster.Dead) }) }
	}()

	order := &repairOrderRecorder{}
	r.machine.Subscribe(order)
	r.restoreCopies()
	if at := slices.Index(order.inos, risky); at != 1024 {
		t.Errorf("it was copied as number %d of %d, not after the first batch", at, len(order.inos))
	}
}

// repairOrderRecorder records the order in which files get new extent records.
type repairOrderRecorder struct{ inos []meta.Ino }

func (o *repairOrderRecorder) Reset(uint64) {}
func (o *repairOrderRecorder) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if ch, ok := c.What.(*meta.Change); ok {
			for _, k := range ch.Added {
				o.inos = append(o.inos, k.Ino)
			}
		}
	}
}

// Peers keep a tenth of their capacity free when they take over the replicas of a dead member.
func TestReplacingDeadMemberLeavesTenthOfCapacityFree(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", twoCopies)
	r.mustWrite(ino, 0, testBlocks(30, 2))
	on := r.extents(ino)[0].Location.Peers
	third := slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(on, id) })

	r.setMemberState(on[0], cluster.Dead)
	r.setAway(true, on[0])
	r.mu.Lock()
	r.members[third].Capacity = 32 * blockstore.Size
	r.mu.Unlock()
	if raised, left := r.restoreCopies(); raised != 0 || left != 1 {
		t.Fatalf("30 blocks of 32: raised %d, left %d", raised, left)
	}

	r.mu.Lock()
	r.members[third].Capacity = 34 * blockstore.Size
	r.mu.Unlock()
	if raised, left := r.restoreCopies(); raised != 1 || left != 0 {
		t.Fatalf("30 blocks of 34: raised %d, left %d", raised, left)
	}
}

func TestObstacleWithoutExplainsBlockedRepair(t *testing.T) {
	for _, c := range []struct {
		layout placement.Layout
		peers  int
		full   bool
		want   meta.RepairObstacle
	}{
		{twoCopies, 3, false, meta.NoObstacle},
		{twoCopies, 3, true, meta.NoRoom},
		{placement.Layout{}, 2, false, meta.FewMembers},
		{placement.Layout{Copies: 3}, 3, false, meta.FewMembers},
		{placement.Layout{Copies: 1}, 3, false, meta.NoSource},
		{placement.Layout{Data: 2, Parity: 1}, 3, false, meta.NoObstacle},
		{placement.Layout{Data: 2, Parity: 1}, 4, true, meta.NoRoom},
	} {
		r := newRig(t, c.peers)
		ino := r.createFile("f", c.layout)
		r.mustWrite(ino, 0, testBlocks(2048, 2))
		if c.layout.IsStriped() {
			r.convert(ino)
		}
		r.runUntilIdle()

		lost := r.extents(ino)[0].Location.Peers[0]
		r.setMemberState(lost, cluster.Dead)
		stay := slices.DeleteFunc(slices.Clone(r.ids), func(id cluster.PeerID) bool { return id == lost })
		var full []cluster.PeerID
		if c.full {
			full = stay
		}

		v := r.metaView()
		if got, err := v.ObstacleWithout(lost, stay, full); got != c.want || err != nil {
			t.Errorf("%+v: %v, %v", c, got, err)
		}
		v.Close()
	}
}
