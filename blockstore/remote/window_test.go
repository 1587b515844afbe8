package remote

import (
	"context"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/wire"
)

func TestPartsFillLinkButNotItsQueue(t *testing.T) {
	extents := []blockstore.Extent{storetest.Extent(1, blockstore.MaxBlocks)}
	for _, c := range []struct{ mbit, roundTrip time.Duration }{
		{10, time.Millisecond}, {100, time.Millisecond}, {100, 40 * time.Millisecond}, {1000, 2 * time.Millisecond},
	} {
		clocktest.Run(t, func(t *testing.T) {
			var mu sync.Mutex
			var busyUntil time.Time // the link is busy until then
			var idleGaps int
			partTime := partBytes * 8 * time.Microsecond / c.mbit
			s := New(callerFunc(func(context.Context, wire.Message, wire.Message) error {
				mu.Lock()
				wait := time.Until(busyUntil)
				if wait < 0 {
					wait = 0
					idleGaps++
				}
				busyUntil = time.Now().Add(wait + partTime)
				mu.Unlock()
				if wait > 2*(c.roundTrip+queueTime)+4*partTime {
					t.Errorf("%d Mbit, %v: a part waits for %v", c.mbit, c.roundTrip, wait)
				}
				time.Sleep(wait + partTime + c.roundTrip)
				return nil
			}), cluster.PeerID{2}, Options{})

			for range 2 {
				idleGaps = -1 // before the first part
				if err := NewReplicationChain(cluster.PeerID{1}, []*Store{s}, extents).Feed(t.Context(),
					0); err != nil {
					t.Fatal(err)
				}
			}
			if idleGaps > 0 {
				t.Errorf("%d Mbit, %v: the second put leaves the link idle %d times", c.mbit, c.roundTrip, idleGaps)
			}
		})
	}
}
