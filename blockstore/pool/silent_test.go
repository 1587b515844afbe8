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
func hangThenSilence(r *poolFixture, op string, after time.Duration) {
	r.stores[1].setHook(hangOp(op))
	go func() {
		time.Sleep(after)
		r.silent.Store(true)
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
			r := newFixture(c.peers, 1)
			for i := 2; i < c.peers; i++ {
				r.peers[i].Stored = 1 << 29 // makes peer 1 the better choice
			}
			hangThenSilence(r, "put", 300*time.Millisecond)

			start := time.Now()
			x, err := r.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{},
				placement.Layout{Copies: uint8(c.copies), Policy: placement.LeastStored})
			if err != nil || x[0].Degraded != c.degraded || len(x[0].Location.Peers) != len(c.want) {
				t.Fatal(x, err)
			}
			for _, i := range c.want {
				if !slices.Contains(x[0].Location.Peers, r.ids[i]) {
					t.Errorf("%v lacks peer %d", x[0].Location, i)
				}
			}
			if d := time.Since(start); d > 300*time.Millisecond+2*silentPollInterval {
				t.Errorf("waited %v", d)
			}

			// The next write does not even try peer 1.
			start = time.Now()
			if _, err := r.Write(t.Context(), randomBlocks(8, 2), blockstore.ExtentOwner{},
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
			r := newFixture(peers, 1, func(opts *Options) { opts.Loaded = func(cluster.PeerID) bool { return true } })
			r.peers[peers-1].Stored = 1 << 29
			r.stores[1].setHook(delayOp("put", 3*time.Second))
			time.AfterFunc(time.Millisecond, func() { r.silent.Store(true) })

			start := time.Now()
			x, err := r.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{},
				placement.Layout{Copies: 2, Policy: placement.LeastStored})
			if err != nil || x[0].Degraded || time.Since(start) != want {
				t.Errorf("%d peers: %+v, %v after %v", peers, x, err, time.Since(start))
			}
		})
	}
}

// A write waits even for a silent peer if no other can take the bytes, because the peer may answer again.
func TestWriteWaitsForLastPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(2, 1)
		r.stores[0].setHook(failOp("put", fault.NoSpace))
		r.stores[1].setHook(delayOp("put", 700*time.Millisecond))
		r.silent.Store(true)
		x, err := r.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 1})
		if err != nil || len(x[0].Location.Peers) != 1 {
			t.Fatal(x, err)
		}
	})
}

func TestSyncDoesNotWaitForSilentPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(2, 1)
		hangThenSilence(r, "sync", 300*time.Millisecond)

		start := time.Now()
		failed, err := r.SyncLocations(t.Context(), []placement.ExtentLocation{{Data: 1, Peers: r.ids}})
		if err != nil || !slices.Equal(failed, []cluster.PeerID{r.ids[1]}) ||
			time.Since(start) > 300*time.Millisecond+2*silentPollInterval {
			t.Fatal(failed, err, time.Since(start))
		}
		if err := r.Sync(t.Context(), r.ids[1:]); fault.KindOf(err) != fault.Timeout {
			t.Fatal(err)
		}
	})
}

// A peer that the view regards as dead but that answers gets its copy: the partition is over, and the view is
// outdated.
func TestAnsweringPeerGetsCopyThoughMarkedDead(t *testing.T) {
	for _, answers := range []bool{false, true} {
		r := newFixture(2, 1, func(opts *Options) { opts.Answers = func(cluster.PeerID) bool { return answers } })
		r.peers[1].Seen = cluster.Dead
		x, err := r.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
		if err != nil || x[0].Degraded == answers || slices.Contains(x[0].Location.Peers, r.ids[1]) != answers {
			t.Errorf("answers %v: %+v, %v", answers, x, err)
		}
	}
}

func TestRelayedPeersAreAskedLast(t *testing.T) {
	r := newFixture(3, 1, func(opts *Options) {
		opts.Relayed = func(id cluster.PeerID) bool { return id == cluster.PeerID{2} }
	})
	if got := r.sortForRead([]cluster.PeerID{r.ids[1], r.ids[2]}); got[0] != r.ids[2] {
		t.Error(got)
	}
	if v := r.View(); !v.Find(r.ids[1]).Relayed || v.Find(r.ids[2]).Relayed {
		t.Error(v)
	}
}

func TestSilentPeersAreAskedLast(t *testing.T) {
	r := newFixture(3, 1)
	r.silent.Store(true)
	if got := r.sortForRead([]cluster.PeerID{r.ids[1], r.ids[2]}); got[0] != r.ids[2] {
		t.Error(got)
	}
}

// The spare peer was bypassed as slow a moment ago, and is still used.
func TestBypassedSpareTakesOverFromSilentPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newFixture(3, 1, func(opts *Options) { opts.Loaded = func(cluster.PeerID) bool { return true } })
		r.trackerLocked(r.ids[2]).bypassedAt = r.opts.Now()
		r.stores[1].setHook(delayOp("put", 3*time.Second))
		time.AfterFunc(time.Millisecond, func() { r.silent.Store(true) })

		x, err := r.Write(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
		if err != nil || !slices.Contains(x[0].Location.Peers, r.ids[2]) {
			t.Errorf("%+v, %v", x, err)
		}
	})
}

func TestSyncResponsivePeersWaitsOnlyForLastHolder(t *testing.T) {
	for first, missed := range []int{1, 0} {
		clocktest.Run(t, func(t *testing.T) {
			r := newFixture(2, 1, func(opts *Options) { opts.Loaded = func(cluster.PeerID) bool { return true } })
			r.stores[1].setHook(delayOp("sync", 3*time.Second))
			r.silent.Store(true)
			failed, err := r.SyncResponsivePeers(t.Context(),
				[]placement.ExtentLocation{{Data: 1, Peers: r.ids[first:]}})
			if err != nil || len(failed) != missed {
				t.Errorf("holders from %d on: %v have failed, %v", first, failed, err)
			}
			time.Sleep(3 * time.Second) // the sync ends
		})
	}
}
