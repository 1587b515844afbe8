package pool

import (
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// hangThenSilence makes calls of op at peer 1 hang, and makes the peer silent after some time.
func hangThenSilence(fx *poolFixture, op string, after time.Duration) {
	fx.stores[1].setHook(hangOp(op))
	go func() {
		time.Sleep(after)
		fx.silent.Store(true)
	}()
}

func TestWriteDoesNotWaitForSilentPeer(t *testing.T) {
	for _, c := range []struct {
		peers, copies int
		want          []int
		degraded      bool
	}{
		{3, 2, []int{0, 2}, false},
		{2, 2, []int{0}, true},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(c.peers, 1)
			for i := 2; i < c.peers; i++ {
				fx.peers[i].Stored = 1 << 29 // makes peer 1 the better choice
			}
			hangThenSilence(fx, "put", 300*time.Millisecond)

			start := time.Now()
			pieces, err := fx.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{},
				placement.Layout{Copies: uint8(c.copies), Policy: placement.LeastStored})
			if err != nil || pieces[0].Degraded != c.degraded || len(pieces[0].Location.Peers) != len(c.want) {
				t.Fatal(pieces, err)
			}
			for _, i := range c.want {
				if !slices.Contains(pieces[0].Location.Peers, fx.ids[i]) {
					t.Errorf("%v lacks peer %d", pieces[0].Location, i)
				}
			}
			if d := time.Since(start); d > 300*time.Millisecond+2*silentPollInterval {
				t.Errorf("waited %v", d)
			}

			// The next write does not even try peer 1.
			start = time.Now()
			if _, err := fx.Write(t.Context(), randomBlocks(8, 2), blockstore.ExtentOwner{},
				placement.Layout{Copies: uint8(c.copies)}); err != nil || time.Since(start) > 0 {
				t.Error(err, time.Since(start))
			}
		})
	}
}

// The silence of a peer behind a full link costs no copy. A spare takes over at once, or else the write waits.
func TestSilentPeerOnLoadedLinkDoesNotDegradeWrite(t *testing.T) {
	for peers, want := range map[int]time.Duration{2: 3 * time.Second, 3: silentFirstCheck} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(peers, 1, func(opts *Options) { opts.Loaded = func(cluster.PeerID) bool { return true } })
			fx.peers[peers-1].Stored = 1 << 29
			fx.stores[1].setHook(delayOp("put", 3*time.Second))
			time.AfterFunc(time.Millisecond, func() { fx.silent.Store(true) })

			start := time.Now()
			pieces, err := fx.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{},
				placement.Layout{Copies: 2, Policy: placement.LeastStored})
			if err != nil || pieces[0].Degraded || time.Since(start) != want {
				t.Errorf("%d peers: %+v, %v after %v", peers, pieces, err, time.Since(start))
			}
		})
	}
}

// A write waits even for a silent peer if no other can take the bytes, because the peer may answer again.
func TestWriteWaitsForLastPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(2, 1)
		fx.stores[0].setHook(failOp("put", fault.NoSpace))
		fx.stores[1].setHook(delayOp("put", 700*time.Millisecond))
		fx.silent.Store(true)
		pieces, err := fx.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 1})
		if err != nil || len(pieces[0].Location.Peers) != 1 {
			t.Fatal(pieces, err)
		}
	})
}

func TestSyncDoesNotWaitForSilentPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(2, 1)
		hangThenSilence(fx, "sync", 300*time.Millisecond)

		start := time.Now()
		failed, err := fx.SyncLocations(t.Context(), []placement.ExtentLocation{{Data: 1, Peers: fx.ids}})
		if err != nil || !slices.Equal(failed, []cluster.PeerID{fx.ids[1]}) ||
			time.Since(start) > 300*time.Millisecond+2*silentPollInterval {
			t.Fatal(failed, err, time.Since(start))
		}
		if err := fx.Sync(t.Context(), fx.ids[1:]); fault.KindOf(err) != fault.Timeout {
			t.Fatal(err)
		}
	})
}

// A peer that the view regards as dead but that answers gets its copy: the partition is over, and the view is
// outdated.
func TestAnsweringPeerGetsCopyThoughMarkedDead(t *testing.T) {
	for _, answers := range []bool{false, true} {
		fx := newFixture(2, 1, func(opts *Options) { opts.Answers = func(cluster.PeerID) bool { return answers } })
		fx.peers[1].Seen = cluster.Dead
		pieces, err := fx.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
		if err != nil || pieces[0].Degraded == answers ||
			slices.Contains(pieces[0].Location.Peers, fx.ids[1]) != answers {
			t.Errorf("answers %v: %+v, %v", answers, pieces, err)
		}
	}
}

func TestRelayedPeersAreAskedLast(t *testing.T) {
	fx := newFixture(3, 1, func(opts *Options) {
		opts.Relayed = func(id cluster.PeerID) bool { return id == cluster.PeerID{2} }
	})
	if got := fx.sortForRead([]cluster.PeerID{fx.ids[1], fx.ids[2]}); got[0] != fx.ids[2] {
		t.Error(got)
	}
	if v := fx.View(); !v.Find(fx.ids[1]).Relayed || v.Find(fx.ids[2]).Relayed {
		t.Error(v)
	}
}

func TestSilentPeersAreAskedLast(t *testing.T) {
	fx := newFixture(3, 1)
	fx.silent.Store(true)
	if got := fx.sortForRead([]cluster.PeerID{fx.ids[1], fx.ids[2]}); got[0] != fx.ids[2] {
		t.Error(got)
	}
}

// The spare peer was bypassed as slow a moment ago, and is still used.
func TestBypassedSpareTakesOverFromSilentPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1, func(opts *Options) { opts.Loaded = func(cluster.PeerID) bool { return true } })
		fx.trackerLocked(fx.ids[2]).bypassedAt = fx.opts.Now()
		fx.stores[1].setHook(delayOp("put", 3*time.Second))
		time.AfterFunc(time.Millisecond, func() { fx.silent.Store(true) })

		pieces, err := fx.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
		if err != nil || !slices.Contains(pieces[0].Location.Peers, fx.ids[2]) {
			t.Errorf("%+v, %v", pieces, err)
		}
	})
}

func TestSyncResponsivePeersWaitsOnlyForLastHolder(t *testing.T) {
	for firstHolder, wantFailed := range []int{1, 0} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(2, 1, func(opts *Options) { opts.Loaded = func(cluster.PeerID) bool { return true } })
			fx.stores[1].setHook(delayOp("sync", 3*time.Second))
			fx.silent.Store(true)
			failed, err := fx.SyncResponsivePeers(t.Context(),
				[]placement.ExtentLocation{{Data: 1, Peers: fx.ids[firstHolder:]}})
			if err != nil || len(failed) != wantFailed {
				t.Errorf("holders from %d on: %v have failed, %v", firstHolder, failed, err)
			}
			time.Sleep(3 * time.Second) // the sync ends
		})
	}
}
