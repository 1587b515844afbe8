package progress

import (
	"context"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestIdleTimeoutFiresOnlyWithoutProgress(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		outer, cancel := WithIdleTimeout(t.Context(), time.Second)
		defer cancel()
		inner, cancel := WithIdleTimeout(outer, time.Minute)
		defer cancel()
		derived, cancel := context.WithCancel(inner)
		defer cancel()

		began := time.Now()
		defer Follow(derived, func() uint64 { return uint64(min(time.Since(began), time.Hour)) })()
		<-derived.Done()

		if took := time.Since(began); took != time.Hour+time.Second {
			t.Errorf("it ended after %v", took)
		}
		for i, ctx := range []context.Context{outer, inner, derived} {
			if ctx.Err() != context.DeadlineExceeded {
				t.Errorf("context %d: %v", i, ctx.Err())
			}
		}
	})
}

func TestProgressDoesNotExtendADeadline(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		deadlineCtx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ctx, cancel := WithIdleTimeout(deadlineCtx, time.Second)
		defer cancel()

		began := time.Now()
		defer Follow(ctx, func() uint64 { return uint64(time.Since(began)) })()
		<-ctx.Done()

		if deadline, _ := ctx.Deadline(); time.Since(began) != time.Minute || !deadline.Equal(time.Now()) {
			t.Errorf("it ended after %v, with the deadline %v", time.Since(began), deadline)
		}
	})
}
