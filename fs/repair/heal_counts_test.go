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

// unplugged is a store whose disk can be away.
type unplugged struct {
	repair.HealableStore
	away atomic.Bool
}

func (u *unplugged) Examine(ctx context.Context, id blockstore.ID) (blockstore.ExtentHealth, error) {
	if u.away.Load() {
		return blockstore.ExtentHealth{}, nil
	}
	return u.HealableStore.Examine(ctx, id)
}

func (u *unplugged) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	c, err := u.Examine(ctx, id)
	return c.Live, err
}

func TestRotIsRememberedWhileItsDiskIsAway(t *testing.T) {
	w, film := wardWithFilm(t)
	disk := &unplugged{HealableStore: w.store.HealableStore}
	w.store.HealableStore = disk
	w.rig.setAway(true, w.rig.ids[1])
	for _, e := range w.rig.extents(film) {
		w.rig.stores[0].Rot(e.Span.Extent, 0)
		w.Suspect(e.Span.Extent, film)
	}

	for step, away := range []bool{false, true, false} {
		disk.away.Store(away)
		for range 10 {
			w.rest(time.Hour)
		}
		if h := w.Stats(); h.Waiting != manyExtents {
			t.Fatalf("step %d: %+v", step, h)
		}
	}

	w.rig.setAway(false, w.rig.ids[1])
	w.wantDamaged(0)
	w.good(film)
}

// Lost parity counts only in place of a data shard whose peer cannot count it.
func TestLostParityIsNoUnreadableData(t *testing.T) {
	r, inos, _ := stripes(t, 6)
	v := r.image()
	s, _, err := v.Stripe(r.extents(inos[0])[0].Span.Extent)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}

	for _, i := range []int{0, 4, 5} {
		r.stores[slices.Index(r.ids, s.Peers[i])].Lose(s.Shard(i).Span.Extent)
	}
	unreadable := func(i int) int64 {
		w := newWard(r, slices.Index(r.ids, s.Peers[i]))
		w.Suspect(s.Shard(i).Span.Extent, 0)
		w.rest(0)
		return w.Stats().UnreadableBytes
	}

	if data, parity := unreadable(0), unreadable(4); data != s.Shard(0).Span.Bytes() || parity != 0 {
		t.Errorf("%d bytes of data, %d of parity", data, parity)
	}
	r.remove(s.Peers[0])
	if unreadable(4) == 0 {
		t.Error("nobody counts the shard of a removed peer")
	}
}

func TestLossCountsInFullWhileTheOtherHolderIsOff(t *testing.T) {
	w, film := wardWithFilm(t)
	w.rig.setAway(true, w.rig.ids[1])
	var lost int64
	for _, e := range w.rig.extents(film) {
		w.rig.stores[0].Lose(e.Span.Extent)
		w.SuspectMissing(meta.InodeExtentPair{Ino: film, Extent: e})
		lost += e.Span.Bytes()
	}
	// The two suspects in the table count after their first try.
	if h := w.Stats(); h.UnreadableBytes < lost-2*lost/manyExtents || h.UnreadableBytes > lost {
		t.Errorf("%d bytes are lost: %+v", lost, h)
	}
}
