package gossip

import (
	"sync/atomic"
	"testing"

	"dfs/net/cluster"
)

// A peer that answers no probe in time is alive for as long as its slow link is up.
func TestSlowPeerStaysAlive(t *testing.T) {
	inCluster(t, func(t *testing.T, w *testCluster) {
		var slow atomic.Bool
		slow.Store(true)
		a := w.join(1, func(o *Options) { o.Slow = func(cluster.PeerID) bool { return slow.Load() } })
		b := w.join(2)
		a.until(t, "known", b, func(Hint) bool { return a.alive(b.id) })
		b.stop()
		a.until(t, "alive by its link alone", b, func(h Hint) bool { return !a.alive(b.id) && alive(h) })
		slow.Store(false)
		a.until(t, "dead without the link", b, dead)
	})
}
