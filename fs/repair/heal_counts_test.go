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

// unpluggableStore is a store whose disk can be away.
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
	healer, film := newHealerWithLargeFile(t)
	disk := &unpluggableStore{HealableStore: healer.store.HealableStore}
	healer.store.HealableStore = disk
	healer.rig.setAway(true, healer.rig.ids[1])
	for _, e := range healer.rig.extents(film) {
		healer.rig.stores[0].Rot(e.Span.Extent, 0)
		healer.Suspect(e.Span.Extent, film)
	}

	for step, away := range []bool{false, true, false} {
		disk.away.Store(away)
		for range 10 {
			healer.advanceUntilIdle(time.Hour)
		}
		if h := healer.Stats(); h.Waiting != manyExtents {
			t.Fatalf("step %d: %+v", step, h)
		}
	}

	healer.rig.setAway(false, healer.rig.ids[1])
	healer.requireDamaged(0)
	healer.requireReadable(film)
}

// Lost parity counts only in place of a data shard whose peer cannot count it.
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
	unreadable := func(i int) int64 {
		healer := newHealer(r, slices.Index(r.ids, s.Peers[i]))
		healer.Suspect(s.Shard(i).Span.Extent, 0)
		healer.advanceUntilIdle(0)
		return healer.Stats().UnreadableBytes
	}

	if data, parity := unreadable(0), unreadable(4); data != s.Shard(0).Span.Bytes() || parity != 0 {
		t.Errorf("%d bytes of data, %d of parity", data, parity)
	}
	r.removeMember(s.Peers[0])
	if unreadable(4) == 0 {
		t.Error("nobody counts the shard of a removed peer")
	}
}

func TestLossCountsInFullWhileTheOtherHolderIsOff(t *testing.T) {
	healer, film := newHealerWithLargeFile(t)
	healer.rig.setAway(true, healer.rig.ids[1])
	var lost int64
	for _, e := range healer.rig.extents(film) {
		healer.rig.stores[0].Lose(e.Span.Extent)
		healer.SuspectMissing(meta.InodeExtentPair{Ino: film, Extent: e})
		lost += e.Span.Bytes()
	}
	// The two suspects in the table count after their first try.
	if h := healer.Stats(); h.UnreadableBytes < lost-2*lost/manyExtents || h.UnreadableBytes > lost {
		t.Errorf("%d bytes are lost: %+v", lost, h)
	}
}
