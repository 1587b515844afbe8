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
		var keptID blockstore.ID
		lookups := 0
		fx := newFixture(1, 1, func(opts *Options) {
			opts.Named = func(_ context.Context, orphans []OrphanReplica) ([]bool, error) {
				lookups++
				named := make([]bool, len(orphans))
				for i, orphan := range orphans {
					named[i] = orphan.Span.Extent == keptID
				}
				return named, nil
			}
		})

		note := blockstore.ExtentOwner{Ino: 7}
		for i := range uint64(3) {
			pieces, err := fx.Write(t.Context(), randomBlocks(8, i), note, placement.Layout{Copies: 1})
			if err != nil {
				t.Fatal(err)
			}
			keptID = pieces[0].Span.Extent
			fx.Discard(pieces[0].Span, note, pieces[0].Location.Peers)
			time.Sleep(time.Second)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		fx.Run(ctx)
		if fx.stores[0].extentCount() != 1 || fx.stores[0].extents[keptID] == nil || lookups != 1 {
			t.Errorf("%d left, asked %d times", fx.stores[0].extentCount(), lookups)
		}
	})
}

// A write fails at one peer and is committed on another. Repair then puts the same extent at that first peer. The
// pool must not delete it there, because it is a replica now. Once no map names the extent, the pool deletes it.
func TestOrphanThatBecameReplicaIsKept(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var mu sync.Mutex
		named := true
		lookups := 0
		lookupErr := error(nil)
		fx := newFixture(2, 1, func(opts *Options) {
			opts.Tries = 1
			opts.Named = func(_ context.Context, orphans []OrphanReplica) ([]bool, error) {
				mu.Lock()
				defer mu.Unlock()
				lookups++
				if len(orphans) != 1 || orphans[0].Note.Ino != 7 {
					t.Errorf("asked about %+v", orphans)
				}
				return slices.Repeat([]bool{named}, len(orphans)), lookupErr
			}
		})

		down := true
		fx.stores[1].setHook(func(_ context.Context, op string) error {
			if down {
				return fault.New(op, fault.Unreachable, "for a moment")
			}
			return nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { fx.Run(ctx) })

		note := blockstore.ExtentOwner{Ino: 7}
		pieces, err := fx.Write(ctx, randomBlocks(8, 1), note, placement.Layout{Copies: 2})
		if err != nil || !pieces[0].Degraded || !slices.Equal(pieces[0].Location.Peers, fx.ids[:1]) {
			t.Fatal(pieces, err)
		}

		down = false
		if err := fx.Copy(ctx, pieces[0].Span, note, pieces[0].Location, fx.ids[1]); err != nil {
			t.Fatal(err)
		}

		time.Sleep(20 * time.Minute)
		mu.Lock()
		if fx.stores[1].extentCount() != 1 {
			t.Fatal("repair's replica was deleted")
		}
		if lookups < 3 || lookups > 10 {
			t.Errorf("asked %d times", lookups)
		}

		named = false
		lookupErr = errors.New("lookup failed")
		mu.Unlock()
		time.Sleep(time.Minute)
		if fx.stores[1].extentCount() != 1 {
			t.Error("deleted although the lookup failed")
		}

		mu.Lock()
		lookupErr = nil
		mu.Unlock()
		time.Sleep(time.Hour)
		if fx.stores[1].extentCount() != 0 || fx.pendingDeleteCount() != 0 {
			t.Error("an extent that no map names is still there")
		}

		cancel()
		running.Wait()
	})
}
