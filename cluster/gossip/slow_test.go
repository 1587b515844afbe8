package gossip

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

// A peer that answers no probe in time is alive for as long as its slow link is up.
func TestSlowPeerStaysAlive(t *testing.T) {
	runInCluster(t, func(t *testing.T, tc *testCluster) {
		var slow atomic.Bool
		slow.Store(true)
		a := tc.join(1, func(opts *Options) { opts.Slow = func(cluster.PeerID) bool { return slow.Load() } })
		b := tc.join(2)
		a.waitForHint(t, "known", b, func(PeerLivenessHint) bool { return a.isAlive(b.id) })

		b.stop()
		a.waitForHint(t, "alive by its link alone", b, func(h PeerLivenessHint) bool {
			return !a.isAlive(b.id) && seenAlive(h)
		})

		slow.Store(false)
		a.waitForHint(t, "dead without the link", b, seenDead)
	})
}

func TestAcceptedStreamWaitsForSlowPeer(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		for _, slow := range []bool{false, true} {
			g := &Gossip{
				opts:      Options{Slow: func(cluster.PeerID) bool { return slow }},
				transport: newTransport(cluster.PeerID{}, nil, nil, nil),
			}

			local, remote := net.Pipe()
			g.Accept(local, cluster.PeerID{1})
			stream := <-g.transport.StreamCh()
			stream.SetDeadline(time.Now().Add(streamTimeout)) // as memberlist does

			time.Sleep(streamTimeout + time.Second)
			go remote.Write([]byte{1})
			if _, err := stream.Read(make([]byte, 1)); (err == nil) != slow {
				t.Errorf("slow: %v; %v", slow, err)
			}
			stream.Close()
		}
	})
}
