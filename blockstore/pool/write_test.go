package pool

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func TestWriteCutsExtentsAtUnit(t *testing.T) {
	for _, c := range []struct{ blocks, unit, pieces int }{
		{1, 0, 1}, {8192, 0, 1}, {8193, 0, 2}, {7, 1, 7}, {8, 3, 3}, {9, 3, 3}, {1000, 1, 1000},
	} {
		fx := newFixture(3, 1)
		data := randomBlocks(c.blocks, 5)
		note := blockstore.ExtentOwner{Ino: 7, Off: 4096, Session: 9}
		pieces, err := fx.Write(t.Context(), data, note, placement.Layout{UnitBlocks: uint32(c.unit)})
		if err != nil || len(pieces) != c.pieces {
			t.Fatalf("%+v: %d pieces, %v", c, len(pieces), err)
		}
		if !bytes.Equal(fx.readAll(t, pieces), data) {
			t.Fatalf("%+v: other bytes", c)
		}

		for _, piece := range pieces {
			if piece.Degraded || len(piece.Location.Peers) != 2 || piece.Location.Data != 1 {
				t.Fatalf("%+v: %+v", c, piece)
			}
			if n := fx.storeOf(piece.Location.Peers[1]).notes[piece.Span.Extent]; n.Off != 4096+piece.Off ||
				n.Ino != 7 || n.Session != 9 {
				t.Fatalf("note %+v of the piece at %d", n, piece.Off)
			}
		}

		for i, s := range fx.stores {
			if n := s.callCount("put"); n > 1 {
				t.Errorf("%+v: %d requests to peer %d, want one at most", c, n, i)
			}
		}
	}
}

// WriteAll sends several buffers to each peer in one request. Each buffer gets extents of its own.
func TestWriteAllSendsOneRequestToEachPeer(t *testing.T) {
	fx := newFixture(3, 1)
	var data [][]byte
	var notes []blockstore.ExtentOwner
	for i := range 50 {
		data = append(data, randomBlocks(i%7+1, uint64(i)))
		notes = append(notes, blockstore.ExtentOwner{Ino: uint64(i), Off: 512})
	}

	all, err := fx.WriteAll(t.Context(), data, notes, placement.Layout{UnitBlocks: 3})
	if err != nil || len(all) != len(data) {
		t.Fatal(len(all), err)
	}
	for i, pieces := range all {
		if !bytes.Equal(fx.readAll(t, pieces), data[i]) {
			t.Fatalf("data %d: other bytes", i)
		}
		for _, piece := range pieces {
			if n := fx.storeOf(piece.Location.Peers[0]).notes[piece.Span.Extent]; n.Ino != uint64(i) ||
				n.Off != 512+piece.Off {
				t.Fatalf("note %+v of data %d at %d", n, i, piece.Off)
			}
		}
	}
	for i, s := range fx.stores {
		if n := s.callCount("put"); n != 1 {
			t.Errorf("%d requests to peer %d", n, i)
		}
	}

	data[20] = data[20][:100]
	if all, err := fx.WriteAll(t.Context(), data, notes, placement.Layout{}); all != nil ||
		!errors.Is(err, fault.Invalid) {
		t.Error(len(all), err)
	}
}

func TestWriteRefusesEmptyOrUnalignedData(t *testing.T) {
	fx := newFixture(1, 1)
	for n, kind := range map[int]fault.Kind{0: fault.Invalid, 511: fault.Invalid, 513: fault.Invalid} {
		_, err := fx.Write(t.Context(), make([]byte, n), blockstore.ExtentOwner{}, placement.Layout{})
		if !errors.Is(err, kind) {
			t.Error(n, err)
		}
	}
}

// Until data becomes a stripe, it survives as many failures as the stripe will.
func TestDataForStripeIsReplicatedFirst(t *testing.T) {
	fx := newFixture(5, 1)
	pieces, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{},
		placement.Layout{Data: 4, Parity: 2})
	if err != nil || pieces[0].Degraded || pieces[0].Location.IsStriped() || len(pieces[0].Location.Peers) != 3 {
		t.Fatalf("%+v %v", pieces, err)
	}
}

func TestWriteSucceedsInClusterOfOnePeer(t *testing.T) {
	fx := newFixture(1, 1)
	pieces, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
	if err != nil || pieces[0].Degraded {
		t.Error("one copy is all that auto means in a cluster of one:", pieces, err)
	}
	pieces, err = fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 3})
	if err != nil || !pieces[0].Degraded || len(pieces[0].Location.Peers) != 1 {
		t.Error("want a degraded piece:", pieces, err)
	}
}

func TestFailedPeerIsReplaced(t *testing.T) {
	fx := newFixture(3, 1)
	fx.stores[1].setHook(failOp("put", fault.Unreachable))
	for range 10 {
		pieces, err := fx.Write(t.Context(), randomBlocks(4, 1), blockstore.ExtentOwner{},
			placement.Layout{Copies: 2, UnitBlocks: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, piece := range pieces {
			if piece.Degraded || len(piece.Location.Peers) != 2 || slices.Contains(piece.Location.Peers, fx.ids[1]) {
				t.Fatalf("%+v", piece)
			}
		}
	}
	if s := fx.Stats(fx.ids[1]); s.Errors == 0 {
		t.Error("no errors counted")
	}
}

// The replica that a far writer keeps does not stand in for a near one that has failed.
func TestFarWriterReplacesAFailedPeer(t *testing.T) {
	for failing := 1; failing < 4; failing++ {
		fx := newFixture(4, 1)
		fx.peers[0].CopyLater = 1 << 20
		fx.stores[failing].setHook(failOp("put", fault.Unreachable))
		pieces, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
		if err != nil || len(pieces[0].Location.Peers) != 3 {
			t.Error(pieces, err)
		}
	}
}

func TestWriteIsDegradedWithoutSparePeer(t *testing.T) {
	fx := newFixture(2, 1)
	fx.stores[1].setHook(failOp("put", fault.NoSpace))
	pieces, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
	if err != nil || !pieces[0].Degraded || !slices.Equal(pieces[0].Location.Peers, fx.ids[:1]) {
		t.Error(pieces, err)
	}
}

func TestFailedWriteReportsKindOfPeerErrors(t *testing.T) {
	for _, c := range []struct{ each, want fault.Kind }{
		{fault.NoSpace, fault.NoSpace}, {fault.Unreachable, fault.Unreachable}, {fault.ReadOnly, fault.Unreachable},
		{fault.Exist, fault.Exist},
	} {
		fx := newFixture(3, 1)
		for _, s := range fx.stores {
			s.setHook(failOp("put", c.each))
		}
		pieces, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
		if pieces != nil || fault.KindOf(err) != c.want {
			t.Errorf("%v: %v, %v", c.each, pieces, err)
		}
	}

	fx := newFixture(2, 1)
	fx.peers[0].Capacity = 100
	fx.peers[1].State = cluster.Draining
	if _, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{},
		placement.Layout{}); !errors.Is(err, fault.NoSpace) {
		t.Error(err)
	}
}

func TestWriteRetriesFailedPeer(t *testing.T) {
	fx := newFixture(1, 1)
	failed := false
	fx.stores[0].setHook(func(context.Context, string) error {
		if failed {
			return nil
		}
		failed = true
		return fault.New("put", fault.Unreachable, "once")
	})

	if pieces, err := fx.Write(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{},
		placement.Layout{}); err != nil || len(pieces[0].Location.Peers) != 1 {
		t.Error(pieces, err)
	}
	if fx.pendingDeleteCount() != 0 {
		t.Error("a listed replica is queued for deletion")
	}
}

// A peer that does not answer in time is replaced and not listed. If it has stored
// the extent after all, the pool deletes it there.
func TestLatePutIsNotListedAndIsDeleted(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		var latePuts sync.WaitGroup
		fx.stores[1].setHook(func(ctx context.Context, op string) error {
			if op == "put" {
				<-ctx.Done()
				latePuts.Go(func() { // the request arrives after its sender gave up
					time.Sleep(time.Second)
					fx.stores[1].mu.Lock()
					defer fx.stores[1].mu.Unlock()
					fx.stores[2].mu.Lock()
					defer fx.stores[2].mu.Unlock()
					for id, data := range fx.stores[2].extents {
						fx.stores[1].extents[id] = data
					}
				})
				return fault.WrapKind("put", fault.Timeout, ctx.Err())
			}
			return nil
		})

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { fx.Run(ctx) })

		start := time.Now()
		pieces, err := fx.Write(ctx, randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 3})
		if err != nil || !pieces[0].Degraded || len(pieces[0].Location.Peers) != 2 ||
			slices.Contains(pieces[0].Location.Peers, fx.ids[1]) {
			t.Error(pieces, err)
		}
		if d := time.Since(start); d != copyIdleTimeout {
			t.Errorf("gave up after %v", d)
		}
		if fx.pendingDeleteCount() != 1 {
			t.Errorf("%d spans to forget", fx.pendingDeleteCount())
		}

		latePuts.Wait()
		if fx.stores[1].extentCount() != 1 {
			t.Error("the late put did not arrive")
		}

		time.Sleep(10 * time.Second)
		if fx.stores[1].extentCount() != 0 || fx.pendingDeleteCount() != 0 {
			t.Error("the stray replica was not deleted")
		}

		cancel()
		running.Wait()
	})
}

func TestDeleteLaterRetriesUntilExtentIsGone(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(2, 1, func(opts *Options) { opts.Tries = 1 })
		fx.peers[1].State = cluster.Draining
		calls := 0
		fx.stores[0].setHook(func(_ context.Context, op string) error {
			calls++
			if op == "delete" && calls < 4 {
				return fault.New("delete", fault.Unreachable, "at first")
			}
			return nil
		})

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { fx.Run(ctx) })
		pieces, err := fx.Write(ctx, randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
		if err != nil {
			t.Fatal(err)
		}

		fx.DeleteLater(pieces[0].Span, pieces[0].Location.Peers...)
		time.Sleep(2 * time.Minute)
		if fx.stores[0].extentCount() != 0 || fx.pendingDeleteCount() != 0 {
			t.Error("still there after retries")
		}

		cancel()
		running.Wait()
	})
}

func TestCallerDeadlineDoesNotCountAsPeerError(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(2, 1)
		fx.stores[0].setHook(hangOp("put"))
		fx.stores[1].setHook(hangOp("put"))
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()

		_, err := fx.Write(ctx, randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
		if !errors.Is(err, fault.Timeout) {
			t.Error(err)
		}
		if s := fx.Stats(fx.ids[0]); s.Errors != 0 {
			t.Error("the caller's deadline counted as an error of the peer")
		}
	})
}

// TestWritesBeyondMemoryLimitWait: writes beyond the limit wait for earlier ones.
func TestWritesBeyondMemoryLimitWait(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(1, 1, func(opts *Options) { opts.Bytes = 10 * blockstore.Size })
		fx.stores[0].setHook(delayOp("put", 100*time.Millisecond))

		start := time.Now()
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if _, err := fx.Write(t.Context(), randomBlocks(5, 1), blockstore.ExtentOwner{},
					placement.Layout{}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if d := time.Since(start); d != 200*time.Millisecond {
			t.Errorf("4 writes, two at a time: %v", d)
		}

		if _, err := fx.Write(t.Context(), randomBlocks(50, 1), blockstore.ExtentOwner{},
			placement.Layout{}); err != nil {
			t.Error("a write larger than the bound goes alone:", err)
		}
	})
}

// Forty writers use all peers evenly, though no report arrives meanwhile.
func TestConcurrentWritersSpreadOverAllPeers(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(4, 1)
		for _, s := range fx.stores {
			s.setHook(delayOp("put", 10*time.Millisecond))
		}

		var wg sync.WaitGroup
		for i := range 40 {
			time.Sleep(time.Millisecond)
			wg.Go(func() {
				if _, err := fx.Write(t.Context(), randomBlocks(8, uint64(i)), blockstore.ExtentOwner{},
					placement.Layout{Copies: 1, Policy: placement.LeastStored}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()

		for i, s := range fx.stores {
			if n := s.extentCount(); n < 6 || n > 14 {
				t.Errorf("%d of 40 extents on peer %d of 4", n, i)
			}
		}
	})
}

func TestBytesStayInFlightUntilReportOrTimeout(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(1, 1)
		inFlight := func() int64 { return fx.Stats(fx.ids[0]).InFlight }
		fx.RecordReport(fx.ids[0], 1000)
		if _, err := fx.Write(t.Context(), randomBlocks(2, 1), blockstore.ExtentOwner{},
			placement.Layout{}); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct{ report, want int64 }{{1000, 1024}, {1500, 1024}, {1500, 1024}, {2024, 0}} {
			fx.RecordReport(fx.ids[0], c.report)
			if inFlight() != c.want {
				t.Errorf("report %d: %d in flight, want %d", c.report, inFlight(), c.want)
			}
		}

		if _, err := fx.Write(t.Context(), randomBlocks(2, 2), blockstore.ExtentOwner{},
			placement.Layout{}); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			time.Sleep(reportTimeout + 1)
			inFlight()
		}
		if inFlight() != 0 {
			t.Error("in flight for ever, without a report")
		}
	})
}

// Peers fail at random. Extents of a successful write are complete on
// every listed peer, and on as many distinct peers as requested unless degraded. Every extent that a failed write left
// is queued for deletion.
func TestWriteKeepsInvariantsUnderRandomFailures(t *testing.T) {
	for seed := range testenv.Seeds(t, 200) {
		fx := newFixture(1+int(seed%5), seed)
		rng := rand.New(rand.NewPCG(seed, 9))
		var mu sync.Mutex
		for _, s := range fx.stores {
			rate := rng.Float64()
			kind := []fault.Kind{fault.Unreachable, fault.Timeout, fault.NoSpace}[rng.IntN(3)]
			s.hook = func(_ context.Context, op string) error {
				mu.Lock()
				defer mu.Unlock()
				if op == "put" && rng.Float64() < rate {
					return fault.New(op, kind, "on purpose")
				}
				return nil
			}
		}

		layout := placement.Layout{Copies: uint8(1 + seed%3), UnitBlocks: uint32(1 + seed%4)}
		data := randomBlocks(1+int(seed%7), seed)
		pieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{}, layout)
		pendingDeletes := map[cluster.PeerID][]blockstore.ID{}
		for _, pending := range fx.pendingDeletes {
			pendingDeletes[pending.peer] = append(pendingDeletes[pending.peer], pending.Span.Extent)
		}

		listed := map[cluster.PeerID][]blockstore.ID{}
		off := int64(0)
		for _, piece := range pieces {
			n := len(piece.Location.Peers)
			if piece.Off != off || n == 0 || n > int(layout.Copies) || piece.Degraded != (n < int(layout.Copies)) {
				t.Fatalf("seed %d: %+v", seed, piece)
			}
			for _, peer := range piece.Location.Peers {
				if slices.Contains(listed[peer], piece.Span.Extent) {
					t.Fatalf("seed %d: one peer twice", seed)
				}
				listed[peer] = append(listed[peer], piece.Span.Extent)
				if !bytes.Equal(fx.storeOf(peer).extents[piece.Span.Extent], data[off:off+piece.Span.Bytes()]) {
					t.Fatalf("seed %d: other bytes on %s", seed, peer.Short())
				}
			}
			off += piece.Span.Bytes()
		}
		if (err == nil && off != int64(len(data))) || (err != nil && pieces != nil) {
			t.Fatalf("seed %d: %d of %d bytes, %v", seed, off, len(data), err)
		}

		for i, s := range fx.stores {
			for id := range s.extents {
				if slices.Contains(listed[fx.ids[i]], id) == slices.Contains(pendingDeletes[fx.ids[i]], id) {
					t.Fatalf("seed %d: extent must be either listed or forgotten", seed)
				}
			}
			if tracker := fx.trackers[fx.ids[i]]; tracker != nil && tracker.sendingBytes != 0 {
				t.Fatalf("seed %d: %d bytes still in flight", seed, tracker.sendingBytes)
			}
		}
	}
}

func TestIDsSortByTimeAndDiffer(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	fx := newFixture(1, 1, func(opts *Options) { opts.Now = func() time.Time { return now } })
	var last blockstore.ID
	for range 100 {
		id, err := fx.newID()
		if err != nil || bytes.Compare(id[:], last[:]) <= 0 {
			t.Fatal(id, last, err)
		}
		last = id
		now = now.Add(time.Millisecond)
	}

	a, _ := fx.newID()
	b, _ := fx.newID()
	if a == b || !bytes.Equal(a[:6], b[:6]) {
		t.Error(a, b)
	}
}
