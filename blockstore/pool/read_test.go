package pool

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// putExtentOn puts one extent of 8 blocks on the given stores and returns it with a location that lists them.
func putExtentOn(t *testing.T, fx *poolFixture, holders ...int) (WrittenExtent, []byte) {
	t.Helper()
	data := randomBlocks(8, 1)
	id, err := fx.newID()
	if err != nil {
		t.Fatal(err)
	}

	piece := WrittenExtent{Span: blockstore.Span{Extent: id, Count: 8}, Location: placement.ExtentLocation{Data: 1}}
	for _, i := range holders {
		if err := fx.stores[i].Put(t.Context(),
			blockstore.Extent{ID: id, Data: data, Sums: blockstore.Sums(data)}); err != nil {
			t.Fatal(err)
		}
		piece.Location.Peers = append(piece.Location.Peers, fx.ids[i])
	}
	return piece, data
}

func TestReadPrefersTheLocalReplica(t *testing.T) {
	fx := newFixture(3, 1)
	piece, data := putExtentOn(t, fx, 2, 0, 1)
	if !bytes.Equal(fx.readAll(t, []WrittenExtent{piece}), data) || fx.stores[0].callCount("get") != 1 ||
		fx.stores[1].callCount("get")+fx.stores[2].callCount("get") != 0 {
		t.Error("not read here")
	}

	part := make([]byte, 2*blockstore.Size)
	if err := fx.Read(t.Context(), blockstore.Span{Extent: piece.Span.Extent, First: 3, Count: 2}, piece.Location,
		part); err != nil || !bytes.Equal(part, data[3*512:5*512]) {
		t.Error("part of an extent:", err)
	}
}

func TestReadFailsOverAndReportsBadReplicas(t *testing.T) {
	for _, kind := range []fault.Kind{fault.Unreachable, fault.Corrupt, fault.NotExist, fault.Timeout} {
		fx := newFixture(3, 1)
		piece, data := putExtentOn(t, fx, 0, 1, 2)
		fx.stores[0].setHook(failOp("get", kind))
		fx.stores[1].setHook(failOp("get", kind))
		if !bytes.Equal(fx.readAll(t, []WrittenExtent{piece}), data) {
			t.Error("other bytes")
		}

		want := 0
		if kind == fault.Corrupt || kind == fault.NotExist {
			want = 2
		}
		if len(fx.badReports) != want || (want > 0 && fx.badReports[0] != fmt.Sprint("0 ", kind)) {
			t.Errorf("%v: reported %v", kind, fx.badReports)
		}
	}
}

func TestFailedReadDistinguishesDamagedFromUnreachable(t *testing.T) {
	for _, c := range []struct{ a, b, want fault.Kind }{
		{fault.NotExist, fault.Corrupt, fault.Damaged},
		{fault.NotExist, fault.Unreachable, fault.Unreachable},
		{fault.Timeout, fault.Timeout, fault.Unreachable},
		{fault.Other, fault.NotExist, fault.Unreachable},
	} {
		fx := newFixture(3, 1)
		piece, _ := putExtentOn(t, fx, 1, 2)
		fx.stores[1].setHook(failOp("get", c.a))
		fx.stores[2].setHook(failOp("get", c.b))
		if err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096)); fault.KindOf(err) != c.want {
			t.Errorf("%v and %v: %v, want %v", c.a, c.b, err, c.want)
		}
	}

	fx := newFixture(1, 1)
	piece, _ := putExtentOn(t, fx)
	if err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096)); !errors.Is(err, fault.Damaged) {
		t.Error("no replica:", err)
	}

	piece, _ = putExtentOn(t, fx, 0)
	if err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 512)); !errors.Is(err, fault.Invalid) {
		t.Error("short buffer:", err)
	}

	piece.Location.Peers[0][0] = 99
	if err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096)); !errors.Is(err, fault.Unreachable) {
		t.Error("unknown peer:", err)
	}
}

// A replica that does not answer delays a read by 50 ms, not by its deadline,
// and is asked last from then on.
func TestHungReplicaIsHedgedAndThenAskedLast(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		piece, data := putExtentOn(t, fx, 1, 2)
		fx.stores[1].setHook(hangOp("get"))

		start := time.Now()
		if !bytes.Equal(fx.readAll(t, []WrittenExtent{piece}), data) {
			t.Error("other bytes")
		}
		if d := time.Since(start); d != hedgeDelayMin {
			t.Errorf("took %v, want %v", d, hedgeDelayMin)
		}

		start = time.Now()
		fx.readAll(t, []WrittenExtent{piece})
		if time.Since(start) != 0 || fx.stores[1].callCount("get") != 1 {
			t.Errorf("the slow one was asked first again")
		}
	})
}

// Where answers usually take long, no second request is sent. Of two slow answers
// the first is used.
func TestUsuallySlowReplicaIsNotHedged(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		piece, data := putExtentOn(t, fx, 1, 2)
		fx.stores[1].setHook(delayOp("get", 40*time.Millisecond))
		fx.stores[2].setHook(delayOp("get", 40*time.Millisecond))
		fx.readAll(t, []WrittenExtent{piece})
		fx.readAll(t, []WrittenExtent{piece})

		for _, s := range fx.stores[1:] {
			s.setHook(delayOp("get", 100*time.Millisecond))
		}

		start := time.Now()
		if !bytes.Equal(fx.readAll(t, []WrittenExtent{piece}), data) {
			t.Error("other bytes")
		}
		if d := time.Since(start); d != 100*time.Millisecond ||
			fx.stores[1].callCount("get")+fx.stores[2].callCount("get") != 3 {
			t.Errorf("took %v with %d gets", d, fx.stores[1].callCount("get")+fx.stores[2].callCount("get"))
		}
	})
}

func TestReadFailsInTimeIfAllReplicasHang(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		piece, _ := putExtentOn(t, fx, 1, 2)
		fx.stores[1].setHook(hangOp("get"))
		fx.stores[2].setHook(hangOp("get"))

		start := time.Now()
		err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096))
		if d := time.Since(start); !errors.Is(err, fault.Unreachable) || d > 1100*time.Millisecond {
			t.Error(d, err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := fx.Read(ctx, piece.Span, piece.Location, make([]byte, 4096)); !errors.Is(err, fault.Timeout) {
			t.Error("the caller's deadline:", err)
		}
	})
}

func TestCopyIsIdempotentAndRefusesDamagedSource(t *testing.T) {
	fx := newFixture(3, 1)
	piece, data := putExtentOn(t, fx, 1)
	note := blockstore.ExtentOwner{Ino: 3}
	if err := fx.Copy(t.Context(), piece.Span, note, piece.Location, fx.ids[2]); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(fx.stores[2].extents[piece.Span.Extent], data) || fx.stores[2].notes[piece.Span.Extent] != note {
		t.Error("not the same extent")
	}

	if err := fx.Copy(t.Context(), piece.Span, note, piece.Location, fx.ids[2]); err != nil {
		t.Error("a second time:", err)
	}

	fx.stores[1].setHook(failOp("get", fault.Corrupt))
	if err := fx.Copy(t.Context(), piece.Span, note, piece.Location, fx.ids[0]); !errors.Is(err, fault.Damaged) ||
		fx.stores[0].extentCount() != 0 {
		t.Error(err)
	}

	if err := fx.Delete(t.Context(), fx.ids[2], piece.Span); err != nil || fx.stores[2].extentCount() != 0 {
		t.Error(err)
	}
}

// The receiver reads a large copy by itself and syncs it. If it cannot, the bytes pass through the caller.
func TestLargeCopyIsPulledByReceiver(t *testing.T) {
	for _, askErr := range []error{nil, fault.Unsupported, fault.Unreachable, fault.NoSpace} {
		fx := newFixture(3, 1)
		data := randomBlocks(pullBytesMin/blockstore.Size, 1)
		span := blockstore.Span{Extent: blockstore.ID{1}, Count: pullBytesMin / blockstore.Size}
		fx.stores[1].extents[span.Extent] = data
		opts := fx.opts
		opts.Self = fx.ids[2]
		receiver := New(opts)
		fx.opts.Ask = func(ctx context.Context, _ cluster.PeerID, request CopyRequest) error {
			if askErr != nil {
				return askErr
			}
			return receiver.Pull(ctx, request)
		}

		err := fx.Copy(t.Context(), span, blockstore.ExtentOwner{},
			placement.ExtentLocation{Data: 1, Peers: fx.ids[1:2]}, fx.ids[2])
		readHere := fx.Stats(fx.ids[1]).Get > 0
		copied := bytes.Equal(fx.stores[2].extents[span.Extent], data)
		switch askErr {
		case nil:
			if err != nil || readHere || !copied || fx.stores[2].callCount("sync") == 0 ||
				fx.Stats(fx.ids[2]).InFlight != pullBytesMin {
				t.Errorf("%v; read by the caller: %v; copied: %v; %+v", err, readHere, copied, fx.Stats(fx.ids[2]))
			}
		case fault.NoSpace:
			if !errors.Is(err, fault.NoSpace) || readHere {
				t.Errorf("a full receiver: %v; read by the caller: %v", err, readHere)
			}
		default:
			if err != nil || !copied {
				t.Errorf("after %v: %v; copied: %v", askErr, err, copied)
			}
		}
	}
}

// Callers that arrive during a sync share the next one. A sync that began before a
// call never serves it.
func TestConcurrentSyncsShareOneRequest(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(2, 1)
		var mu sync.Mutex
		var syncStarts []time.Time
		fx.stores[1].setHook(func(context.Context, string) error {
			mu.Lock()
			syncStarts = append(syncStarts, time.Now())
			mu.Unlock()
			time.Sleep(100 * time.Millisecond)
			return nil
		})

		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 4 * time.Millisecond)
				calledAt := time.Now()
				if err := fx.Sync(t.Context(), fx.ids); err != nil {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				served := slices.ContainsFunc(syncStarts, func(b time.Time) bool {
					return !b.Before(calledAt) && !b.Add(100*time.Millisecond).After(time.Now())
				})
				if !served {
					t.Error("returned before a sync that began after the call ended")
				}
			})
		}

		wg.Wait()
		if len(syncStarts) != 2 {
			t.Errorf("%d syncs for 20 callers, want 2", len(syncStarts))
		}
	})
}

func TestSyncSurvivesCanceledCaller(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(1, 1)
		fx.stores[0].setHook(delayOp("sync", 100*time.Millisecond))
		var wg sync.WaitGroup
		wg.Go(func() { fx.Sync(t.Context(), fx.ids) })
		synctest.Wait()

		shortCtx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := fx.Sync(shortCtx, fx.ids); !errors.Is(err, fault.Timeout) {
			t.Error(err)
		}
		if err := fx.Sync(t.Context(), fx.ids); err != nil {
			t.Error(err)
		}

		wg.Wait()
		if err := fx.Sync(t.Context(), fx.ids); err != nil || fx.stores[0].callCount("sync") != 3 {
			t.Error(err, fx.stores[0].callCount("sync"))
		}
	})
}

func TestSyncReportsFailedPeers(t *testing.T) {
	fx := newFixture(3, 1)
	fx.stores[2].setHook(failOp("sync", fault.ReadOnly))
	if err := fx.Sync(t.Context(), fx.ids); !errors.Is(err, fault.ReadOnly) {
		t.Error(err)
	}
	errs := fx.SyncEach(t.Context(), fx.ids)
	if errs[0] != nil || errs[1] != nil || !errors.Is(errs[2], fault.ReadOnly) {
		t.Error(errs)
	}
}

func TestSyncLocationsNeedsOneReplicaOfEach(t *testing.T) {
	fx := newFixture(3, 1)
	locationOn := func(peers ...int) (location placement.ExtentLocation) {
		for _, i := range peers {
			location.Peers = append(location.Peers, fx.ids[i])
		}
		return location
	}

	fx.stores[2].setHook(failOp("sync", fault.Unreachable))
	for _, c := range []struct {
		locations []placement.ExtentLocation
		failed    int
		ok        bool
	}{
		{nil, 0, true},
		{[]placement.ExtentLocation{locationOn(0, 1)}, 0, true},
		{[]placement.ExtentLocation{locationOn(0, 2), locationOn(1, 2)}, 1, true},
		{[]placement.ExtentLocation{locationOn(0, 1), locationOn(2)}, 1, false},
		{[]placement.ExtentLocation{locationOn()}, 0, false},
	} {
		failed, err := fx.SyncLocations(t.Context(), c.locations)
		if len(failed) != c.failed || (err == nil) != c.ok || (c.failed > 0 && err != nil &&
			!errors.Is(err, fault.Unreachable)) {
			t.Errorf("%v: failed %v, error %v", c.locations, failed, err)
		}
	}
	if fx.stores[0].callCount("sync") != 3 {
		t.Error("a peer asked more than once a call")
	}

	fx.stores[2].setHook(failOp("sync", fault.ReadOnly)) // as after a failure of its disk
	if _, err := fx.SyncLocations(t.Context(),
		[]placement.ExtentLocation{locationOn(2)}); fault.KindOf(err) != fault.Unreachable {
		t.Errorf("a stopped store: %v, and the drive is not read-only", err)
	}
}
