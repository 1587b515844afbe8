package placement

import (
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/net/cluster"
)

func TestDriveSpaceFollowsCopiesAndPeerStates(t *testing.T) {
	peer := func(capacity, stored int64, change ...func(*cluster.Peer)) cluster.Peer {
		p := cluster.Peer{Member: cluster.Member{Capacity: capacity}, Stored: stored}
		for _, f := range change {
			f(&p)
		}
		return p
	}
	markAway := func(p *cluster.Peer) { p.Seen = cluster.Dead }
	markDraining := func(p *cluster.Peer) { p.State = cluster.Draining }
	markLost := func(p *cluster.Peer) {
		p.State = cluster.Lost
		p.Seen = cluster.Dead
	}
	markFailed := func(p *cluster.Peer) { p.Trouble = "its block store has stopped" }
	markWriting := func(p *cluster.Peer) {
		p.InFlight = 5
		p.Reserve = 10
	}

	for _, c := range []struct {
		what        string
		peers       []cluster.Peer
		copies      uint8
		total, free int64
	}{
		{"one peer", []cluster.Peer{peer(100, 30)}, 1, 100, 70},
		{"more copies than peers", []cluster.Peer{peer(100, 30)}, 3, 100, 70},
		{"bytes that are stored twice count once", []cluster.Peer{peer(100, 30), peer(100, 30)}, 2, 100, 70},
		{"what is on its way, and the reserve", []cluster.Peer{peer(100, 30, markWriting)}, 1, 85, 55},
		{"two copies are on two peers", []cluster.Peer{peer(1000, 0), peer(10, 0)}, 2, 10, 10},
		{"of three, the large one can have one of each", []cluster.Peer{peer(1000, 0), peer(10, 0), peer(20, 0)}, 2, 30,
			30},
		{"one that is away takes nothing",
			[]cluster.Peer{peer(100, 0), peer(100, 0), peer(100, 0, markAway)}, 2, 100, 100},
		{"the only other one is away: writes go on",
			[]cluster.Peer{peer(100, 20), peer(100, 20, markAway)}, 2, 100, 80},
		{"the only other one is full", []cluster.Peer{peer(100, 20), peer(20, 20)}, 2, 20, 0},
		{"the disk of the only other one has failed",
			[]cluster.Peer{peer(100, 20), peer(20, 20, markFailed)}, 2, 100, 80},
		{"one is full and one is away",
			[]cluster.Peer{peer(100, 20), peer(20, 20), peer(100, 0, markAway)}, 2, 100, 80},
		{"one that leaves", []cluster.Peer{peer(100, 0), peer(100, 0), peer(100, 0, markDraining)}, 2, 100, 100},
		{"one that is lost", []cluster.Peer{peer(100, 40), peer(100, 40), peer(100, 40, markLost)}, 2, 100, 60},
		{"all are full", []cluster.Peer{peer(100, 100), peer(100, 120)}, 2, 110, 0},
	} {
		s := spaceOf(cluster.View{Peers: c.peers}, Layout{Copies: c.copies}, 0)
		if s != (DriveSpace{c.total, c.free, c.free}) {
			t.Errorf("%s: %+v, want %d of %d free", c.what, s, c.free, c.total)
		}
	}
}

// With parity, df counts stripes as long as the peers have room for them, and replicas otherwise. It offers only
// the room for replicas, because all data begins so.
func TestDriveSpaceCountsStripesWhileTheyFit(t *testing.T) {
	peersWithRoom := func(rooms ...int64) (list []cluster.Peer) {
		for _, room := range rooms {
			list = append(list, cluster.Peer{Member: cluster.Member{Capacity: 30 + room}, Stored: 30})
		}
		return list
	}

	for _, c := range []struct {
		what        string
		peers       []cluster.Peer
		total, free int64
	}{
		{"six equal peers", peersWithRoom(90, 90, 90, 90, 90, 90), 120 + 360, 360},
		{"two small ones get a shard of each stripe", peersWithRoom(60, 60, 90, 90, 90, 90), 120 + 240, 240},
		{"a seventh takes the shards that others have no room for",
			peersWithRoom(30, 30, 90, 90, 90, 90, 90), 140 + 240, 240},
		{"two are nearly full: more fits as replicas", peersWithRoom(10, 10, 90, 90, 90, 90), 60 + 126, 126},
		{"one is full: three replicas", peersWithRoom(0, 90, 90, 90, 90, 90), 60 + 150, 150},
	} {
		v := cluster.View{Peers: c.peers}
		s := spaceOf(v, Layout{Data: 4, Parity: 2}, 0)
		replicas := spaceOf(v, Layout{Copies: 3}, 0)
		if s != (DriveSpace{c.total, c.free, replicas.Free}) {
			t.Errorf("%s: %+v, want %d of %d free, and %d at once", c.what, s, c.free, c.total, replicas.Free)
		}
	}
}

// The reference implementation places items one by one in the largest rooms.
func TestBytesThatFitMatchesGreedyPlacement(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		rooms := make([]int64, 1+rng.IntN(5))
		for i := range rooms {
			rooms[i] = rng.Int64N(20)
		}

		copies := 1 + rng.IntN(len(rooms))
		remaining := slices.Clone(rooms)
		want := int64(0)
		for {
			slices.SortFunc(remaining, func(a, b int64) int { return int(b - a) })
			if remaining[copies-1] == 0 {
				break
			}
			for i := range copies {
				remaining[i]--
			}
			want++
		}

		if got := bytesThatFit(slices.Sorted(slices.Values(rooms)), copies); got != want {
			t.Fatalf("%d copies into %v: %d, want %d", copies, rooms, got, want)
		}
	}
}
