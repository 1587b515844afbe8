package repair_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// unpluggableStore is a store whose disk can go offline.
type unpluggableStore struct {
	repair.HealableStore
	away atomic.Bool
}

func (u *unpluggableStore) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	if u.away.Load() {
		return blockstore.ExtentHealth{}, nil
	}
	return u.HealableStore.Examine(ctx, id)
}

func (u *unpluggableStore) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	c, err := u.Examine(ctx, id)
	return c.Live, err
}

func TestRotIsRememberedWhileItsDiskIsAway(t *testing.T) {
	healer, largeFile := newHealerWithLargeFile(t)
	disk := &unpluggableStore{HealableStore: healer.store.HealableStore}
	healer.store.HealableStore = disk
	healer.rig.setAway(true, healer.rig.ids[1])
	for _, e := range healer.rig.extents(largeFile) {
		healer.rig.stores[0].Rot(e.Span.Extent, 0)
		healer.Suspect(e.Span.Extent, largeFile)
	}

	for step, away := range []bool{false, true, false} {
		disk.away.Store(away)
		for range 10 {
			healer.advanceUntilIdle(time.Hour)
		}
		if stats := healer.Stats(); stats.Waiting != manyExtents {
			t.Fatalf("step %d: %+v", step, stats)
		}
	}

	healer.rig.setAway(false, healer.rig.ids[1])
	healer.requireDamaged(0)
	healer.requireReadable(largeFile)
}

// A lost parity shard counts as unreadable data only if the holder of a data shard is offline.
func TestLostParityDoesNotCountAsUnreadableData(t *testing.T) {
	r, inos, _ := newStripedRig(t, 6)
	v := r.metaView()
	s, _, err := v.Stripe(r.extents(inos[0])[0].Span.Extent)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}

	for _, i := range []int{0, 4, 5} {
		r.stores[slices.Index(r.ids, s.Peers[i])].Lose(s.Shard(i).Span.Extent)
	}
	unreadableBytes := func(i int) int64 {
		healer := newHealer(r, slices.Index(r.ids, s.Peers[i]))
		healer.Suspect(s.Shard(i).Span.Extent, 0)
		healer.advanceUntilIdle(0)
		return healer.Stats().UnreadableBytes
	}

	if data, parity := unreadableBytes(0), unreadableBytes(4); data != s.Shard(0).Span.Bytes() || parity != 0 {
		t.Errorf("%d bytes of data, %d of parity", data, parity)
	}
	r.removeMember(s.Peers[0])
	if unreadableBytes(4) == 0 {
		t.Error("nobody counts the shard of a removed peer")
	}
}

func TestLossCountsInFullWhileTheOtherHolderIsOff(t *testing.T) {
	healer, largeFile := newHealerWithLargeFile(t)
	healer.rig.setAway(true, healer.rig.ids[1])
	var lost int64
	for _, e := range healer.rig.extents(largeFile) {
		healer.rig.stores[0].Lose(e.Span.Extent)
		healer.SuspectMissing(meta.InodeExtentPair{Ino: largeFile, Extent: e})
		lost += e.Span.Bytes()
	}
	// The two suspects in the table count after their first try.
	if stats := healer.Stats(); stats.UnreadableBytes < lost-2*lost/manyExtents || stats.UnreadableBytes > lost {
		t.Errorf("%d bytes are lost: %+v", lost, stats)
	}
}

// rottenHeaderStore is a store whose extent headers are unreadable, so their files are unknown.
type rottenHeaderStore struct{ repair.HealableStore }

func (r rottenHeaderStore) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	health, err := r.HealableStore.Examine(ctx, id)
	health.Note = blockstore.ExtentOwner{}
	health.Noted = false
	return health, err
}

func TestRotCountsBeforeItsFileIsKnown(t *testing.T) {
	healer, largeFile := newHealerWithLargeFile(t)
	healer.store.HealableStore = rottenHeaderStore{healer.store.HealableStore}

	for _, e := range healer.rig.extents(largeFile)[:2] { // the second has to wait for the next walk
		healer.rig.stores[0].Rot(e.Span.Extent, 0)
		healer.Suspect(e.Span.Extent, 0)
		healer.advanceUntilIdle(0)
	}

	if stats := healer.Stats(); stats.Healed != 1 || stats.Waiting != 1 {
		t.Errorf("%+v, want one healed replica and one that waits", stats)
	}
	healer.requireDamaged(0)
	healer.requireReadable(largeFile)
}

func TestRotThatAReadHasFoundCountsBeforeItsCheck(t *testing.T) {
	healer, largeFile := newHealerWithLargeFile(t)
	healer.rig.setAway(true, healer.rig.ids[1])

	for _, e := range healer.rig.extents(largeFile) {
		healer.rig.stores[0].Rot(e.Span.Extent, 0)
		healer.SuspectRotten(e.Span.Extent, 0)
	}

	if stats := healer.Stats(); stats.Waiting != manyExtents {
		t.Errorf("%d replicas count as bad, want %d", stats.Waiting, manyExtents)
	}
	healer.rig.setAway(false, healer.rig.ids[1])
	healer.requireDamaged(0)
	if stats := healer.Stats(); stats.Rotten != manyExtents || stats.Healed != manyExtents {
		t.Errorf("%+v, want each replica reported and healed once", stats)
	}
}
