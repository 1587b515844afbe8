package repair_test

import (
	"slices"
	"sync"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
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

	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 0 || r.extentsBelowTarget() != 0 {
		t.Fatalf("raised %d, left %d, below %d", restored, remaining, r.extentsBelowTarget())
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
	holders := r.extents(ino)[0].Location.Peers

	r.setMemberState(holders[0], cluster.Dead)
	r.restoreCopies()
	r.setMemberState(holders[0], cluster.Alive)
	r.setAway(true, holders[0], holders[1])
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
	if n, err := r.DropFromDrained(ctx); n != 0 || err != nil {
		t.Fatalf("thinned %d down to one copy: %v", n, err)
	}

	r.addMember()
	r.restoreCopies()
	if n, err := r.DropFromDrained(ctx); n != 1 || err != nil ||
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
	threeCopies := placement.Layout{Copies: 3}
	saferFile := r.createFile("a", threeCopies)
	r.mustWrite(saferFile, 0, testBlocks(3, 1))
	holders := r.extents(saferFile)[0].Location.Peers
	r.setAway(true, slices.DeleteFunc(slices.Clone(r.ids), func(id cluster.PeerID) bool { return id == holders[0] })...)
	riskyFile := r.createFile("b", threeCopies)
	r.mustWrite(riskyFile, 0, testBlocks(3, 1))
	r.setAway(false, r.ids...)

	r.setMemberState(holders[1], cluster.Dead)
	v := r.metaView()
	s, err := v.Safety()
	v.Close()
	if err != nil || !slices.Equal(s.Spares, []int{0, 1}) {
		t.Fatalf("%v, %v", s.Spares, err)
	}

	order := &repairOrderRecorder{}
	r.machine.Subscribe(order)
	if restored, remaining := r.restoreCopies(); restored != 2 || remaining != 0 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}
	if !slices.Equal(order.inos, []meta.Ino{riskyFile, riskyFile, saferFile}) &&
		!slices.Equal(order.inos, []meta.Ino{riskyFile, saferFile}) {
		t.Errorf("copied in the order %v, and %d had one copy", order.inos, riskyFile)
	}
}

// A second member dies during a repair. The extent with one replica left is repaired ahead of the rest of the scan.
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
	largeFile := r.createFile("many", three)
	r.mustWrite(largeFile, 0, testBlocks(2*repair.BatchExtents, 1)) // without a restart, both batches come first
	setPresentPeers(0, 1, 2)
	riskyFile := r.createFile("risky", three)
	r.mustWrite(riskyFile, 0, testBlocks(1, 2))

	setPresentPeers(0, 2, 3, 4, 5)
	r.setMemberState(r.ids[1], cluster.Dead)
	r.beforeOp = func() func(meta.Op) {
		var once sync.Once
		return func(meta.Op) { once.Do(func() { r.setMemberState(r.ids[2], cluster.Dead) }) }
	}()

	order := &repairOrderRecorder{}
	r.machine.Subscribe(order)
	r.restoreCopies()
	if position := slices.Index(order.inos, riskyFile); position != repair.BatchExtents {
		t.Errorf("it was copied as number %d of %d, not after the first batch", position, len(order.inos))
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
	holders := r.extents(ino)[0].Location.Peers
	third := slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(holders, id) })

	r.setMemberState(holders[0], cluster.Dead)
	r.setAway(true, holders[0])
	r.mu.Lock()
	r.members[third].Capacity = 32 * blockstore.Size
	r.mu.Unlock()
	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 1 {
		t.Fatalf("30 blocks of 32: raised %d, left %d", restored, remaining)
	}

	r.mu.Lock()
	r.members[third].Capacity = 34 * blockstore.Size
	r.mu.Unlock()
	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 0 {
		t.Fatalf("30 blocks of 34: raised %d, left %d", restored, remaining)
	}
}

func TestObstacleWithoutExplainsBlockedRepair(t *testing.T) {
	for _, tc := range []struct {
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
		r := newRig(t, tc.peers)
		ino := r.createFile("f", tc.layout)
		r.mustWrite(ino, 0, testBlocks(2048, 2))
		if tc.layout.IsStriped() {
			r.convert(ino)
		}
		r.runUntilIdle()

		lost := r.extents(ino)[0].Location.Peers[0]
		r.setMemberState(lost, cluster.Dead)
		survivors := slices.DeleteFunc(slices.Clone(r.ids), func(id cluster.PeerID) bool { return id == lost })
		var full []cluster.PeerID
		if tc.full {
			full = survivors
		}

		v := r.metaView()
		if got, err := v.ObstacleWithout(lost, survivors, full); got != tc.want || err != nil {
			t.Errorf("%+v: %v, %v", tc, got, err)
		}
		v.Close()
	}
}
