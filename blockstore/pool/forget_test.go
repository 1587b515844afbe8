package pool

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// An orphaned extent is deleted within two minutes, with one lookup in the maps for all. One that a map names stays.
func TestOrphanedExtentsAreDeleted(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var kept blockstore.ID
		asked := 0
		r := newFixture(1, 1, func(opts *Options) {
			opts.Named = func(_ context.Context, strays []OrphanReplica) ([]bool, error) {
				asked++
				named := make([]bool, len(strays))
				for i, x := range strays {
					named[i] = x.Span.Extent == kept
				}
				return named, nil
			}
		})

		note := blockstore.ExtentOwner{Ino: 7}
		for i := range uint64(3) {
			x, err := r.Write(t.Context(), randomBlocks(8, i), note, placement.Layout{Copies: 1})
			if err != nil {
				t.Fatal(err)
			}
			kept = x[0].Span.Extent
			r.Discard(x[0].Span, note, x[0].Location.Peers)
			time.Sleep(time.Second)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		r.Run(ctx)
		if r.stores[0].extentCount() != 1 || r.stores[0].extents[kept] == nil || asked != 1 {
			t.Errorf("%d left, asked %d times", r.stores[0].extentCount(), asked)
		}
	})
}

// A write fails at one peer and is committed on another. Repair then puts the same extent at that first peer. The
// pool must not delete it there, because it is a replica now. Once no map names the extent, the pool deletes it.
func TestOrphanThatBecameReplicaIsKept(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var mu sync.Mutex
		named := true
		asked := 0
		fail := error(nil)
		r := newFixture(2, 1, func(opts *Options) {
			opts.Tries = 1
			opts.Named = func(_ context.Context, strays []OrphanReplica) ([]bool, error) {
				mu.Lock()
				defer mu.Unlock()
				asked++
				if len(strays) != 1 || strays[0].Note.Ino != 7 {
					t.Errorf("asked about %+v", strays)
				}
				return slices.Repeat([]bool{named}, len(strays)), fail
			}
		})

		down := true
		r.stores[1].setHook(func(_ context.Context, op string) error {
			if down {
				return fault.New(op, fault.Unreachable, "for a moment")
			}
			return nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		var run sync.WaitGroup
		run.Go(func() { r.Run(ctx) })

		note := blockstore.ExtentOwner{Ino: 7}
		x, err := r.Write(ctx, randomBlocks(8, 1), note, placement.Layout{Copies: 2})
		if err != nil || !x[0].Degraded || !slices.Equal(x[0].Location.Peers, r.ids[:1]) {
			t.Fatal(x, err)
		}

		down = false
		if err := r.Copy(ctx, x[0].Span, note, x[0].Location, r.ids[1]); err != nil {
			t.Fatal(err)
		}

		time.Sleep(20 * time.Minute)
		mu.Lock()
		if r.stores[1].extentCount() != 1 {
			t.Fatal("repair's replica was deleted")
		}
		if asked < 3 || asked > 10 {
			t.Errorf("asked %d times", asked)
		}

		named = false
		fail = errors.New("lookup failed")
		mu.Unlock()
		time.Sleep(time.Minute)
		if r.stores[1].extentCount() != 1 {
			t.Error("deleted although the lookup failed")
		}

		mu.Lock()
		fail = nil
		mu.Unlock()
		time.Sleep(time.Hour)
		if r.stores[1].extentCount() != 0 || r.pendingDeleteCount() != 0 {
			t.Error("an extent that no map names is still there")
		}

		cancel()
		run.Wait()
	})
}
