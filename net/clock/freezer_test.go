package clock

import (
	"context"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestSuspendSimulatorDelaysOnlyItsOwnWaits(t *testing.T) {
	waits := map[string]func(context.Context){
		"sleep": func(ctx context.Context) { Sleep(ctx, time.Second) },
		"tick":  func(ctx context.Context) { Ticks(ctx, time.Second)(func() bool { return false }) },
	}
	for name, wait := range waits {
		clocktest.Run(t, func(t *testing.T) {
			var simulator SuspendSimulator
			began := time.Now()
			suspendedCtx := simulator.Context(t.Context())

			checkWaitEndsAt := func(ctx context.Context, want time.Duration) {
				t.Helper()
				wait(ctx)
				if time.Since(began) != want {
					t.Errorf("a %s ends at %v, want %v", name, time.Since(began), want)
				}
			}

			simulator.Freeze()
			time.AfterFunc(time.Hour, simulator.Thaw)
			checkWaitEndsAt(t.Context(), time.Second)
			checkWaitEndsAt(suspendedCtx, time.Hour)
			checkWaitEndsAt(suspendedCtx, time.Hour+time.Second)
		})
	}
}
