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
		tracker := &ReleaseTracker{}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		waitErrs := map[uint64]error{}

		for _, index := range []uint64{5, 7, 9} {
			go func() {
				err := tracker.Wait(ctx, index)
				tracker.mu.Lock()
				defer tracker.mu.Unlock()
				waitErrs[index] = err
			}()
		}
		synctest.Wait()
		if len(waitErrs) != 0 {
			t.Fatal(waitErrs)
		}

		tracker.Set(lease.NewLogIndexSet(5, []uint64{7}))
		synctest.Wait()
		if len(waitErrs) != 2 || waitErrs[5] != nil || waitErrs[7] != nil || tracker.Prefix() != 5 {
			t.Fatal(waitErrs)
		}
		if tracker.WaitUpTo(ctx, 5) != nil || !errors.Is(tracker.WaitUpTo(ctx, 7), fault.Timeout) {
			t.Fatal("all indexes up to 5 are released, but 6 is not")
		}

		synctest.Wait()
		if !errors.Is(waitErrs[9], fault.Timeout) {
			t.Fatal(waitErrs)
		}
	})
}
