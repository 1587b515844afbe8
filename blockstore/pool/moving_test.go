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
		r := newFixture(4, 1, func(opts *Options) { opts.Answers = func(cluster.PeerID) bool { return true } })
		r.peers[0].NoStore = true
		for _, s := range r.stores[1:] {
			s.setHook(delayWithProgress(10 * time.Minute))
		}

		for i := range uint64(3) {
			x, err := r.Write(t.Context(), randomBlocks(64, i), blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
			if err != nil || x[0].Degraded {
				t.Fatal(x, err)
			}
			if err := r.Sync(t.Context(), x[0].Location.Peers); err != nil {
				t.Error(err)
			}
			r.readAll(t, x)
		}

		if n := r.stores[1].callCount("put") + r.stores[2].callCount("put") + r.stores[3].callCount("put"); n != 6 {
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
		"the spare fails":          {func(r *poolFixture) { r.stores[3].setHook(failOp("put", fault.Other)) }, false},
		"the spare shares a host":  {func(r *poolFixture) { r.peers[3].Host = r.peers[2].Host }, false},
		"the spare stores nothing": {func(r *poolFixture) { r.peers[3].NoStore = true }, false},
	} {
		clocktest.Run(t, func(t *testing.T) {
			r := newFixture(4, 1)
			r.peers[0].NoStore = true
			r.peers[3].Stored = 1 << 29
			r.stores[1].setHook(delayWithProgress(time.Minute))
			c.change(r)

			for i := range uint64(2) {
				x, err := r.Write(t.Context(), randomBlocks(64, i), blockstore.ExtentOwner{},
					placement.Layout{Copies: 2, Policy: placement.LeastStored})
				if err != nil || x[0].Degraded || slices.Contains(x[0].Location.Peers, r.ids[1]) == c.bypassed {
					t.Errorf("%s: %+v, %v", name, x, err)
				}
			}
			if n := r.stores[1].callCount("put"); c.bypassed && n != 1 {
				t.Errorf("%s: the slow peer got %d puts", name, n)
			}
		})
	}
}

// Large puts to the only peers with room succeed however thin the link is, also behind each other. If nothing moves,
// they end.
func TestPutsOverSlowLinkFailOnlyWithoutProgress(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(3, 1)
		r.stores[0].setHook(failOp("put", fault.NoSpace))
		const each = 40 * time.Second // 4 MiB at 100 KiB/s
		for _, s := range r.stores[1:] {
			line := make(chan struct{}, 1)
			s.setHook(func(ctx context.Context, _ string) error {
				defer progress.Follow(ctx, steadyProgress)()
				select {
				case line <- struct{}{}:
					defer func() { <-line }()
				case <-ctx.Done():
					return ctx.Err()
				}
				return delayOp("put", each)(ctx, "put")
			})
		}

		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() {
				data := randomBlocks(blockstore.MaxBlocks, uint64(i))
				if _, err := r.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{}); err != nil {
					t.Errorf("write %d: %v", i, err)
				}
			})
		}
		wg.Wait()

		for _, s := range r.stores[1:] {
			s.setHook(hangOp("put"))
		}
		began := time.Now()
		_, err := r.Write(t.Context(), randomBlocks(blockstore.MaxBlocks, 9), blockstore.ExtentOwner{},
			placement.Layout{})
		if took := time.Since(began); fault.KindOf(err) != fault.Unreachable || took > 3*lastResortTimeout {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestBypassedRelayIsPreferredToRelayedPeer(t *testing.T) {
	var r *poolFixture
	r = newFixture(3, 1, func(opts *Options) { opts.Relayed = func(id cluster.PeerID) bool { return id == r.ids[2] } })
	r.peers[1].Stored = 1 << 29
	r.trackerLocked(r.ids[1]).bypassedAt = r.opts.Now()
	x, err := r.Write(t.Context(), randomBlocks(64, 1), blockstore.ExtentOwner{},
		placement.Layout{Copies: 2, Policy: placement.LeastStored})
	if err != nil || !slices.Contains(x[0].Location.Peers, r.ids[1]) {
		t.Errorf("%+v, %v", x, err)
	}
}
