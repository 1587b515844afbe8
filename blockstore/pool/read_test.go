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

// putExtentOn puts one extent of 8 blocks on the given stores and returns it with a layout that lists them.
func putExtentOn(t *testing.T, r *poolFixture, on ...int) (WrittenExtent, []byte) {
	t.Helper()
	data := randomBlocks(8, 1)
	id, err := r.newID()
	if err != nil {
		t.Fatal(err)
	}

	x := WrittenExtent{Span: blockstore.Span{Extent: id, Count: 8}, Location: placement.ExtentLocation{Data: 1}}
	for _, i := range on {
		if err := r.stores[i].Put(t.Context(),
			blockstore.Extent{ID: id, Data: data, Sums: blockstore.Sums(data)}); err != nil {
			t.Fatal(err)
		}
		x.Location.Peers = append(x.Location.Peers, r.ids[i])
	}
	return x, data
}

func TestReadPrefersTheLocalReplica(t *testing.T) {
	r := newFixture(3, 1)
	x, data := putExtentOn(t, r, 2, 0, 1)
	if !bytes.Equal(r.readAll(t, []WrittenExtent{x}), data) || r.stores[0].callCount("get") != 1 ||
		r.stores[1].callCount("get")+r.stores[2].callCount("get") != 0 {
		t.Error("not read here")
	}

	part := make([]byte, 2*blockstore.Size)
	if err := r.Read(t.Context(), blockstore.Span{Extent: x.Span.Extent, First: 3, Count: 2}, x.Location,
		part); err != nil || !bytes.Equal(part, data[3*512:5*512]) {
		t.Error("part of an extent:", err)
	}
}

func TestReadFailsOverAndReportsBadReplicas(t *testing.T) {
	for _, kind := range []fault.Kind{fault.Unreachable, fault.Corrupt, fault.NotExist, fault.Timeout} {
		r := newFixture(3, 1)
		x, data := putExtentOn(t, r, 0, 1, 2)
		r.stores[0].setHook(failOp("get", kind))
		r.stores[1].setHook(failOp("get", kind))
		if !bytes.Equal(r.readAll(t, []WrittenExtent{x}), data) {
			t.Error("other bytes")
		}

		want := 0
		if kind == fault.Corrupt || kind == fault.NotExist {
			want = 2
		}
		if len(r.badReports) != want || (want > 0 && r.badReports[0] != fmt.Sprint("0 ", kind)) {
			t.Errorf("%v: reported %v", kind, r.badReports)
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
		r := newFixture(3, 1)
		x, _ := putExtentOn(t, r, 1, 2)
		r.stores[1].setHook(failOp("get", c.a))
		r.stores[2].setHook(failOp("get", c.b))
		if err := r.Read(t.Context(), x.Span, x.Location, make([]byte, 4096)); fault.KindOf(err) != c.want {
			t.Errorf("%v and %v: %v, want %v", c.a, c.b, err, c.want)
		}
	}

	r := newFixture(1, 1)
	x, _ := putExtentOn(t, r)
	if err := r.Read(t.Context(), x.Span, x.Location, make([]byte, 4096)); !errors.Is(err, fault.Damaged) {
		t.Error("no replica:", err)
	}

	x, _ = putExtentOn(t, r, 0)
	if err := r.Read(t.Context(), x.Span, x.Location, make([]byte, 512)); !errors.Is(err, fault.Invalid) {
		t.Error("short buffer:", err)
	}

	x.Location.Peers[0][0] = 99
	if err := r.Read(t.Context(), x.Span, x.Location, make([]byte, 4096)); !errors.Is(err, fault.Unreachable) {
		t.Error("unknown peer:", err)
	}
}

// TestHungReplicaIsHedgedAndThenAskedLast: a replica that does not answer delays a read by 50 ms, not by its deadline,
// and is asked last from then on.
func TestHungReplicaIsHedgedAndThenAskedLast(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(3, 1)
		x, data := putExtentOn(t, r, 1, 2)
		r.stores[1].setHook(hangOp("get"))

		start := time.Now()
		if !bytes.Equal(r.readAll(t, []WrittenExtent{x}), data) {
			t.Error("other bytes")
		}
		if d := time.Since(start); d != hedgeDelayMin {
			t.Errorf("took %v, want %v", d, hedgeDelayMin)
		}

		start = time.Now()
		r.readAll(t, []WrittenExtent{x})
		if time.Since(start) != 0 || r.stores[1].callCount("get") != 1 {
			t.Errorf("the slow one was asked first again")
		}
	})
}

// TestUsuallySlowReplicaIsNotHedged: where answers usually take long, no second request is sent. Of two slow answers
// the first is used.
func TestUsuallySlowReplicaIsNotHedged(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(3, 1)
		x, data := putExtentOn(t, r, 1, 2)
		r.stores[1].setHook(delayOp("get", 40*time.Millisecond))
		r.stores[2].setHook(delayOp("get", 40*time.Millisecond))
		r.readAll(t, []WrittenExtent{x})
		r.readAll(t, []WrittenExtent{x})

		for _, s := range r.stores[1:] {
			s.setHook(delayOp("get", 100*time.Millisecond))
		}

		start := time.Now()
		if !bytes.Equal(r.readAll(t, []WrittenExtent{x}), data) {
			t.Error("other bytes")
		}
		if d := time.Since(start); d != 100*time.Millisecond ||
			r.stores[1].callCount("get")+r.stores[2].callCount("get") != 3 {
			t.Errorf("took %v with %d gets", d, r.stores[1].callCount("get")+r.stores[2].callCount("get"))
		}
	})
}

func TestReadFailsInTimeIfAllReplicasHang(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(3, 1)
		x, _ := putExtentOn(t, r, 1, 2)
		r.stores[1].setHook(hangOp("get"))
		r.stores[2].setHook(hangOp("get"))

		start := time.Now()
		err := r.Read(t.Context(), x.Span, x.Location, make([]byte, 4096))
		if d := time.Since(start); !errors.Is(err, fault.Unreachable) || d > 1100*time.Millisecond {
			t.Error(d, err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := r.Read(ctx, x.Span, x.Location, make([]byte, 4096)); !errors.Is(err, fault.Timeout) {
			t.Error("the caller's deadline:", err)
		}
	})
}

func TestCopyIsIdempotentAndRefusesDamagedSource(t *testing.T) {
	r := newFixture(3, 1)
	x, data := putExtentOn(t, r, 1)
	note := blockstore.ExtentOwner{Ino: 3}
	if err := r.Copy(t.Context(), x.Span, note, x.Location, r.ids[2]); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(r.stores[2].extents[x.Span.Extent], data) || r.stores[2].notes[x.Span.Extent] != note {
		t.Error("not the same extent")
	}

	if err := r.Copy(t.Context(), x.Span, note, x.Location, r.ids[2]); err != nil {
		t.Error("a second time:", err)
	}

	r.stores[1].setHook(failOp("get", fault.Corrupt))
	if err := r.Copy(t.Context(), x.Span, note, x.Location, r.ids[0]); !errors.Is(err, fault.Damaged) ||
		r.stores[0].extentCount() != 0 {
		t.Error(err)
	}

	if err := r.Delete(t.Context(), r.ids[2], x.Span); err != nil || r.stores[2].extentCount() != 0 {
		t.Error(err)
	}
}

// The receiver reads a large copy by itself and syncs it. If it cannot, the bytes pass through the caller.
func TestLargeCopyIsPulledByReceiver(t *testing.T) {
	for _, answer := range []error{nil, fault.Unsupported, fault.Unreachable, fault.NoSpace} {
		r := newFixture(3, 1)
		data := randomBlocks(pullBytesMin/blockstore.Size, 1)
		s := blockstore.Span{Extent: blockstore.ID{1}, Count: pullBytesMin / blockstore.Size}
		r.stores[1].extents[s.Extent] = data
		opts := r.opts
		opts.Self = r.ids[2]
		receiver := New(opts)
		r.opts.Ask = func(ctx context.Context, _ cluster.PeerID, o CopyRequest) error {
			if answer != nil {
				return answer
			}
			return receiver.Pull(ctx, o)
		}

		err := r.Copy(t.Context(), s, blockstore.ExtentOwner{}, placement.ExtentLocation{Data: 1, Peers: r.ids[1:2]},
			r.ids[2])
		readHere := r.Stats(r.ids[1]).Get > 0
		copied := bytes.Equal(r.stores[2].extents[s.Extent], data)
		switch answer {
		case nil:
			if err != nil || readHere || !copied || r.stores[2].callCount("sync") == 0 ||
				r.Stats(r.ids[2]).InFlight != pullBytesMin {
				t.Errorf("%v; read by the caller: %v; copied: %v; %+v", err, readHere, copied, r.Stats(r.ids[2]))
			}
		case fault.NoSpace:
			if !errors.Is(err, fault.NoSpace) || readHere {
				t.Errorf("a full receiver: %v; read by the caller: %v", err, readHere)
			}
		default:
			if err != nil || !copied {
				t.Errorf("after %v: %v; copied: %v", answer, err, copied)
			}
		}
	}
}

// TestConcurrentSyncsShareOneRequest: callers that arrive during a sync share the next one. A sync that began before a
// call never serves it.
func TestConcurrentSyncsShareOneRequest(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(2, 1)
		var mu sync.Mutex
		var began []time.Time
		r.stores[1].setHook(func(context.Context, string) error {
			mu.Lock()
			began = append(began, time.Now())
			mu.Unlock()
			time.Sleep(100 * time.Millisecond)
			return nil
		})

		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 4 * time.Millisecond)
				called := time.Now()
				if err := r.Sync(t.Context(), r.ids); err != nil {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				served := slices.ContainsFunc(began, func(b time.Time) bool {
					return !b.Before(called) && !b.Add(100*time.Millisecond).After(time.Now())
				})
				if !served {
					t.Error("returned before a sync that began after the call ended")
				}
			})
		}

		wg.Wait()
		if len(began) != 2 {
			t.Errorf("%d syncs for 20 callers, want 2", len(began))
		}
	})
}

func TestSyncSurvivesCanceledCaller(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(1, 1)
		r.stores[0].setHook(delayOp("sync", 100*time.Millisecond))
		var wg sync.WaitGroup
		wg.Go(func() { r.Sync(t.Context(), r.ids) })
		synctest.Wait()

		short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := r.Sync(short, r.ids); !errors.Is(err, fault.Timeout) {
			t.Error(err)
		}
		if err := r.Sync(t.Context(), r.ids); err != nil {
			t.Error(err)
		}

		wg.Wait()
		if err := r.Sync(t.Context(), r.ids); err != nil || r.stores[0].callCount("sync") != 3 {
			t.Error(err, r.stores[0].callCount("sync"))
		}
	})
}

func TestSyncReportsFailedPeers(t *testing.T) {
	r := newFixture(3, 1)
	r.stores[2].setHook(failOp("sync", fault.ReadOnly))
	if err := r.Sync(t.Context(), r.ids); !errors.Is(err, fault.ReadOnly) {
		t.Error(err)
	}
	errs := r.SyncEach(t.Context(), r.ids)
	if errs[0] != nil || errs[1] != nil || !errors.Is(errs[2], fault.ReadOnly) {
		t.Error(errs)
	}
}

func TestSyncLocationsNeedsOneReplicaOfEach(t *testing.T) {
	r := newFixture(3, 1)
	locationOn := func(peers ...int) (l placement.ExtentLocation) {
		for _, i := range peers {
			l.Peers = append(l.Peers, r.ids[i])
		}
		return l
	}

	r.stores[2].setHook(failOp("sync", fault.Unreachable))
	for _, c := range []struct {
		layouts []placement.ExtentLocation
		failed  int
		ok      bool
	}{
		{nil, 0, true},
		{[]placement.ExtentLocation{locationOn(0, 1)}, 0, true},
		{[]placement.ExtentLocation{locationOn(0, 2), locationOn(1, 2)}, 1, true},
		{[]placement.ExtentLocation{locationOn(0, 1), locationOn(2)}, 1, false},
		{[]placement.ExtentLocation{locationOn()}, 0, false},
	} {
		failed, err := r.SyncLocations(t.Context(), c.layouts)
		if len(failed) != c.failed || (err == nil) != c.ok || (c.failed > 0 && err != nil &&
			!errors.Is(err, fault.Unreachable)) {
			t.Errorf("%v: failed %v, error %v", c.layouts, failed, err)
		}
	}
	if r.stores[0].callCount("sync") != 3 {
		t.Error("a peer asked more than once a call")
	}

	r.stores[2].setHook(failOp("sync", fault.ReadOnly)) // as after a failure of its disk
	if _, err := r.SyncLocations(t.Context(),
		[]placement.ExtentLocation{locationOn(2)}); fault.KindOf(err) != fault.Unreachable {
		t.Errorf("a stopped store: %v, and the drive is not read-only", err)
	}
}
