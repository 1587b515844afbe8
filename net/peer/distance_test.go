package peer

import (
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/memnet"
	"dfs/net/wire"
)

func TestDistanceIgnoresLoadAndFollowsAMove(t *testing.T) {
	const near, busy, far = int64(100 * time.Microsecond), int64(20 * time.Millisecond), int64(10 * time.Millisecond)
	minRTT := nextMinRTT(0, busy)
	for ping := range 1000 {
		took := busy
		if ping%50 == 0 {
			took = near
		}
		if minRTT = nextMinRTT(minRTT, took); minRTT > 2*near {
			t.Fatalf("%v after %d pings on a busy machine", time.Duration(minRTT), ping)
		}
	}

	for range 600 { // a minute
		minRTT = nextMinRTT(minRTT, far)
	}
	if minRTT != far {
		t.Errorf("%v after a move", time.Duration(minRTT))
	}
}

func TestNewConnectionMeasuresTheDistanceAnew(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var network memnet.Network
		nets := newGroup(t, 2, func(_ int, opts *Options) {
			opts.Network = network.Add(memnet.Link{Delay: 10 * time.Millisecond})
		})
		a, b := nets[0], nets[1]
		b.Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
		a.link(b.self).minRTT.Store(int64(600 * time.Microsecond)) // from a connection at home
		runNets(t, nets...)

		mustCall(t, a, b)
		if got := a.Distance(b.self); got < 20*time.Millisecond {
			t.Errorf("%v after a move", got)
		}
	})
}
