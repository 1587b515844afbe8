package statelog

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/lease"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func TestWaitReturnsOnlyForReleasedIndexes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		g := &ReleaseTracker{}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		ended := map[uint64]error{}

		for _, index := range []uint64{5, 7, 9} {
			go func() {
				err := g.Wait(ctx, index)
				g.mu.Lock()
				defer g.mu.Unlock()
				ended[index] = err
			}()
		}
		synctest.Wait()
		if len(ended) != 0 {
			t.Fatal(ended)
		}

		g.Set(lease.NewLogIndexSet(5, []uint64{7}))
		synctest.Wait()
		if len(ended) != 2 || ended[5] != nil || ended[7] != nil || g.Prefix() != 5 {
			t.Fatal(ended)
		}
		if g.WaitUpTo(ctx, 5) != nil || !errors.Is(g.WaitUpTo(ctx, 7), fault.Timeout) {
			t.Fatal("all indexes up to 5 are released, but 6 is not")
		}

		synctest.Wait()
		if !errors.Is(ended[9], fault.Timeout) {
			t.Fatal(ended)
		}
	})
}
