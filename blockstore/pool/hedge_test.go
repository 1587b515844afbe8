package pool

import (
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

func TestReadIsNotHedgedOnSaturatedLink(t *testing.T) {
	for name, c := range map[string]struct {
		own, all float64 // MB/s while the get is late; the link has carried 100
		gets     int
	}{
		"queued":                 {20, 100, 1},
		"nothing arrives":        {0, 0, 2},
		"the peer is slow":       {10, 10, 2},
		"only others answer":     {0, 100, 2},
		"only this get is stuck": {100, 100, 2},
	} {
		clocktest.Run(t, func(t *testing.T) {
			start := time.Now()
			fx := newFixture(3, 1, func(opts *Options) {
				opts.Fetched = func(cluster.PeerID) (own, all uint64) {
					micros := float64(time.Since(start).Microseconds())
					return uint64(c.own * micros), uint64(c.all * micros)
				}
			})
			fx.downloadRate.add(100e6, time.Second, start)

			piece, err := fx.WriteTo(t.Context(), randomBlocks(8, 1), blockstore.ExtentOwner{}, fx.ids[1:])
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range fx.stores {
				s.setHook(delayOp("get", 900*time.Millisecond))
			}

			fx.readAll(t, []WrittenExtent{piece})
			if n := fx.stores[1].callCount("get") + fx.stores[2].callCount("get"); n != c.gets {
				t.Errorf("%s: %d gets", name, n)
			}
		})
	}
}
