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
			var f SuspendSimulator
			began := time.Now()
			own := f.Context(t.Context())

			endsAt := func(ctx context.Context, want time.Duration) {
				t.Helper()
				wait(ctx)
				if time.Since(began) != want {
					t.Errorf("a %s ends at %v, want %v", name, time.Since(began), want)
				}
			}

			f.Freeze()
			time.AfterFunc(time.Hour, f.Thaw)
			endsAt(t.Context(), time.Second)
			endsAt(own, time.Hour)
			endsAt(own, time.Hour+time.Second)
		})
	}
}
