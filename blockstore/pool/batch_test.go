package pool

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// batchStore counts its batches, and answers each after a delay.
type batchStore struct {
	*mem.Store
	batches atomic.Int32
	delay   time.Duration
}

func (s *batchStore) LendBatch(ctx context.Context, spans []blockstore.StoredSpan, use blockstore.BatchFunc) error {
	s.batches.Add(1)
	select {
	case <-time.After(s.delay):
	case <-ctx.Done():
	}
	return blockstore.LendEach(ctx, s.Store, spans, use)
}

// batchFixture has 100 single blocks on three peers. Their locations name only the given holders.
type batchFixture struct {
	*poolFixture
	stores [3]batchStore
	data   []byte
	got    []byte
	reads  []SpanRead
}

func newBatchFixture(t *testing.T, generations uint32, holders ...int) *batchFixture {
	r := &batchFixture{data: randomBlocks(100, 1)}
	r.poolFixture = newFixture(3, 1, func(opts *Options) {
		opts.Store = func(id cluster.PeerID) blockstore.Store { return &r.stores[slices.Index(r.ids, id)] }
		opts.Keys = newKeyRing(generations)
	})
	for i := range r.stores {
		r.stores[i].Store = mem.New()
	}

	pieces, err := r.Write(t.Context(), r.data, blockstore.ExtentOwner{}, placement.Layout{Copies: 3, UnitBlocks: 1})
	if err != nil {
		t.Fatal(err)
	}

	r.got = make([]byte, len(r.data))
	for _, piece := range pieces {
		piece.Location.Peers = nil
		for _, i := range holders {
			piece.Location.Peers = append(piece.Location.Peers, r.ids[i])
		}
		r.reads = append(r.reads, SpanRead{piece.Span, piece.Location, r.got[piece.Off:][:blockstore.Size]})
	}
	return r
}

func (r *batchFixture) extentID(block int) blockstore.ID { return r.reads[block].Span.Extent }

// checkReadBatch reads the batch, and checks that it fills all blocks but the given ones.
func (r *batchFixture) checkReadBatch(t *testing.T, unfilled ...int) {
	t.Helper()
	for i, filled := range r.ReadBatch(t.Context(), r.reads) {
		if filled == slices.Contains(unfilled, i) {
			t.Errorf("block %d is filled: %t", i, filled)
		}
		if filled && !bytes.Equal(r.reads[i].Dst, r.data[i*blockstore.Size:][:blockstore.Size]) {
			t.Errorf("block %d has other bytes", i)
		}
	}
}

func (r *batchFixture) checkBatchCounts(t *testing.T, want ...int32) {
	t.Helper()
	for i := range r.stores {
		if got := r.stores[i].batches.Load(); got != want[i] {
			t.Errorf("peer %d got %d requests, want %d", i, got, want[i])
		}
	}
}

func TestBatchReadsBadAndMissingBlocksFromOtherHolders(t *testing.T) {
	for generations := range uint32(2) {
		clocktest.Run(t, func(t *testing.T) {
			r := newBatchFixture(t, generations, 1, 0, 2)
			r.checkReadBatch(t)
			r.checkBatchCounts(t, 1, 0, 0)

			r.stores[0].Rot(r.extentID(3), 0)
			r.stores[0].Lose(r.extentID(4))
			r.stores[1].Rot(r.extentID(4), 0)
			for i := range r.stores {
				r.stores[i].Lose(r.extentID(5))
			}
			clear(r.got)
			r.checkReadBatch(t, 5)

			r.checkBatchCounts(t, 2, 1, 1)
			want := fmt.Sprintf("[0 %[1]v 0 %[2]v 0 %[2]v 1 %[1]v 1 %[2]v 2 %[2]v]", fault.Corrupt, fault.NotExist)
			if got := fmt.Sprint(r.badReports); got != want {
				t.Errorf("reported %s, want %s", got, want)
			}
		})
	}
}

func TestBatchRejectsReplicaWithForgedSums(t *testing.T) {
	r := newBatchFixture(t, 1, 0, 1)
	forged := make([]byte, blockstore.SealedBytes(1))
	r.stores[0].Lose(r.extentID(3))
	err := r.stores[0].Put(t.Context(), blockstore.Extent{
		ID:   r.extentID(3),
		Data: forged,
		Sums: blockstore.SumsOf(forged, 1, true),
		Key:  r.reads[3].Location.Key,
	})
	if err != nil {
		t.Fatal(err)
	}

	r.checkReadBatch(t)
}

func TestBatchTakesTheFirstOfTwoAnswers(t *testing.T) {
	for _, c := range []struct{ first, second, want time.Duration }{
		{time.Hour, 0, hedgeDelayMin},
		{2 * hedgeDelayMin, time.Hour, 2 * hedgeDelayMin},
		{2 * hedgeDelayMin, hedgeDelayMin, 2 * hedgeDelayMin},
	} {
		clocktest.Run(t, func(t *testing.T) {
			r := newBatchFixture(t, 1, 1, 2)
			r.stores[1].delay = c.first
			r.stores[2].delay = c.second
			began := time.Now()

			r.checkReadBatch(t)

			if took := time.Since(began); took != c.want {
				t.Errorf("%+v: the read took %v", c, took)
			}
			r.checkBatchCounts(t, 0, 1, 1)
		})
	}
}

func TestBatchSkipsSilentPeer(t *testing.T) {
	r := newBatchFixture(t, 1, 1, 2)
	r.reads[9].Location.Peers = r.ids[1:2]
	r.silent.Store(true)

	r.checkReadBatch(t, 9)

	r.checkBatchCounts(t, 0, 0, 1)
}
