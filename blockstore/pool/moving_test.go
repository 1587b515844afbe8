package pool

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"
)

// steadyProgress is the counter of a link that moves all the time.
func steadyProgress() uint64 { return uint64(time.Now().UnixNano()) }

// delayWithProgress makes every call take the time d, and report progress meanwhile.
func delayWithProgress(d time.Duration) func(context.Context, string) error {
	return func(ctx context.Context, op string) error {
		defer progress.Follow(ctx, steadyProgress)()
		return delayOp(op, d)(ctx, op)
	}
}

// The writer's own link is thin, so all peers are slow. No request is given up or repeated.
func TestRequestsWithProgressHaveNoTimeLimit(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(4, 1, func(opts *Options) { opts.Answers = func(cluster.PeerID) bool { return true } })
		fx.peers[0].NoStore = true
		for _, s := range fx.stores[1:] {
			s.setHook(delayWithProgress(10 * time.Minute))
		}

		for i := range uint64(3) {
			pieces, err := fx.Write(t.Context(), randomBlocks(64, i), blockstore.ExtentOwner{},
				placement.Layout{Copies: 2})
			if err != nil || pieces[0].Degraded {
				t.Fatal(pieces, err)
			}
			if err := fx.Sync(t.Context(), pieces[0].Location.Peers); err != nil {
				t.Error(err)
			}
			fx.readAll(t, pieces)
		}

		if n := fx.stores[1].callCount("put") + fx.stores[2].callCount("put") + fx.stores[3].callCount("put"); n != 6 {
			t.Errorf("%d puts for 6 replicas", n)
		}
	})
}

func TestMuchSlowerPeerIsBypassed(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*poolFixture)
		bypassed bool
	}{
		"a spare":                  {func(*poolFixture) {}, true},
		"the spare fails":          {func(fx *poolFixture) { fx.stores[3].setHook(failOp("put", fault.Other)) }, false},
		"the spare shares a host":  {func(fx *poolFixture) { fx.peers[3].Host = fx.peers[2].Host }, false},
		"the spare stores nothing": {func(fx *poolFixture) { fx.peers[3].NoStore = true }, false},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(4, 1)
			fx.peers[0].NoStore = true
			fx.peers[3].Stored = 1 << 29
			fx.stores[1].setHook(delayWithProgress(time.Minute))
			c.change(fx)

			for i := range uint64(2) {
				pieces, err := fx.Write(t.Context(), randomBlocks(64, i), blockstore.ExtentOwner{},
					placement.Layout{Copies: 2, Policy: placement.LeastStored})
				if err != nil || pieces[0].Degraded ||
					slices.Contains(pieces[0].Location.Peers, fx.ids[1]) == c.bypassed {
					t.Errorf("%s: %+v, %v", name, pieces, err)
				}
			}
			if n := fx.stores[1].callCount("put"); c.bypassed && n != 1 {
				t.Errorf("%s: the slow peer got %d puts", name, n)
			}
		})
	}
}

// Large puts to the only peers with room succeed however thin the link is, also behind each other. If nothing moves,
// they end.
func TestPutsOverSlowLinkFailOnlyWithoutProgress(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		fx.stores[0].setHook(failOp("put", fault.NoSpace))
		const putDuration = 40 * time.Second // 4 MiB at 100 KiB/s
		for _, s := range fx.stores[1:] {
			linkSlot := make(chan struct{}, 1)
			s.setHook(func(ctx context.Context, _ string) error {
				defer progress.Follow(ctx, steadyProgress)()
				select {
				case linkSlot <- struct{}{}:
					defer func() { <-linkSlot }()
				case <-ctx.Done():
					return ctx.Err()
				}
				return delayOp("put", putDuration)(ctx, "put")
			})
		}

		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() {
				data := randomBlocks(blockstore.MaxBlocks, uint64(i))
				if _, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{}); err != nil {
					t.Errorf("write %d: %v", i, err)
				}
			})
		}
		wg.Wait()

		for _, s := range fx.stores[1:] {
			s.setHook(hangOp("put"))
		}
		start := time.Now()
		_, err := fx.Write(t.Context(), randomBlocks(blockstore.MaxBlocks, 9), blockstore.ExtentOwner{},
			placement.Layout{})
		if took := time.Since(start); fault.KindOf(err) != fault.Unreachable || took > 3*lastResortTimeout {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestBypassedRelayIsPreferredToRelayedPeer(t *testing.T) {
	var fx *poolFixture
	fx = newFixture(3, 1, func(opts *Options) {
		opts.Relayed = func(id cluster.PeerID) bool { return id == fx.ids[2] }
	})
	fx.peers[1].Stored = 1 << 29
	fx.trackerLocked(fx.ids[1]).bypassedAt = fx.opts.Now()
	pieces, err := fx.Write(t.Context(), randomBlocks(64, 1), blockstore.ExtentOwner{},
		placement.Layout{Copies: 2, Policy: placement.LeastStored})
	if err != nil || !slices.Contains(pieces[0].Location.Peers, fx.ids[1]) {
		t.Errorf("%+v, %v", pieces, err)
	}
}
