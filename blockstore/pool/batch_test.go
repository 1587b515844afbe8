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
	fx := &batchFixture{data: randomBlocks(100, 1)}
	fx.poolFixture = newFixture(3, 1, func(opts *Options) {
		opts.Store = func(id cluster.PeerID) blockstore.Store { return &fx.stores[slices.Index(fx.ids, id)] }
		opts.Keys = newKeyRing(generations)
	})
	for i := range fx.stores {
		fx.stores[i].Store = mem.New()
	}

	pieces, err := fx.Write(t.Context(), fx.data, blockstore.ExtentOwner{}, placement.Layout{Copies: 3, UnitBlocks: 1})
	if err != nil {
		t.Fatal(err)
	}

	fx.got = make([]byte, len(fx.data))
	for _, piece := range pieces {
		piece.Location.Peers = nil
		for _, i := range holders {
			piece.Location.Peers = append(piece.Location.Peers, fx.ids[i])
		}
		fx.reads = append(fx.reads, SpanRead{piece.Span, piece.Location, fx.got[piece.Off:][:blockstore.Size]})
	}
	return fx
}

func (fx *batchFixture) extentID(block int) blockstore.ID { return fx.reads[block].Span.Extent }

// checkReadBatch reads the batch, and checks that it fills all blocks but the given ones.
func (fx *batchFixture) checkReadBatch(t *testing.T, unfilled ...int) {
	t.Helper()
	for i, filled := range fx.ReadBatch(t.Context(), fx.reads) {
		if filled == slices.Contains(unfilled, i) {
			t.Errorf("block %d is filled: %t", i, filled)
		}
		if filled && !bytes.Equal(fx.reads[i].Dst, fx.data[i*blockstore.Size:][:blockstore.Size]) {
			t.Errorf("block %d has other bytes", i)
		}
	}
}

func (fx *batchFixture) checkBatchCounts(t *testing.T, want ...int32) {
	t.Helper()
	for i := range fx.stores {
		if got := fx.stores[i].batches.Load(); got != want[i] {
			t.Errorf("peer %d got %d requests, want %d", i, got, want[i])
		}
	}
}

func TestBatchReadsBadAndMissingBlocksFromOtherHolders(t *testing.T) {
	for generations := range uint32(2) {
		clocktest.Run(t, func(t *testing.T) {
			fx := newBatchFixture(t, generations, 1, 0, 2)
			fx.checkReadBatch(t)
			fx.checkBatchCounts(t, 1, 0, 0)

			fx.stores[0].Rot(fx.extentID(3), 0)
			fx.stores[0].Lose(fx.extentID(4))
			fx.stores[1].Rot(fx.extentID(4), 0)
			for i := range fx.stores {
				fx.stores[i].Lose(fx.extentID(5))
			}
			clear(fx.got)
			fx.checkReadBatch(t, 5)

			fx.checkBatchCounts(t, 2, 1, 1)
			want := fmt.Sprintf("[0 %[1]v 0 %[2]v 0 %[2]v 1 %[1]v 1 %[2]v 2 %[2]v]", fault.Corrupt, fault.NotExist)
			if got := fmt.Sprint(fx.badReports); got != want {
				t.Errorf("reported %s, want %s", got, want)
			}
		})
	}
}

func TestBatchRejectsReplicaWithForgedSums(t *testing.T) {
	fx := newBatchFixture(t, 1, 0, 1)
	forged := make([]byte, blockstore.SealedBytes(1))
	fx.stores[0].Lose(fx.extentID(3))
	err := fx.stores[0].Put(t.Context(), blockstore.Extent{
		ID:   fx.extentID(3),
		Data: forged,
		Sums: blockstore.SumsOf(forged, 1, true),
		Key:  fx.reads[3].Location.Key,
	})
	if err != nil {
		t.Fatal(err)
	}

	fx.checkReadBatch(t)
}

func TestBatchTakesTheFirstOfTwoAnswers(t *testing.T) {
	for _, c := range []struct{ first, second, want time.Duration }{
		{time.Hour, 0, hedgeDelayMin},
		{2 * hedgeDelayMin, time.Hour, 2 * hedgeDelayMin},
		{2 * hedgeDelayMin, hedgeDelayMin, 2 * hedgeDelayMin},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newBatchFixture(t, 1, 1, 2)
			fx.stores[1].delay = c.first
			fx.stores[2].delay = c.second
			start := time.Now()

			fx.checkReadBatch(t)

			if took := time.Since(start); took != c.want {
				t.Errorf("%+v: the read took %v", c, took)
			}
			fx.checkBatchCounts(t, 0, 1, 1)
		})
	}
}

func TestBatchSkipsSilentPeer(t *testing.T) {
	fx := newBatchFixture(t, 1, 1, 2)
	fx.reads[9].Location.Peers = fx.ids[1:2]
	fx.silent.Store(true)

	fx.checkReadBatch(t, 9)

	fx.checkBatchCounts(t, 0, 0, 1)
}
