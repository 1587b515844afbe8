package clock

import (
	"context"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func TestSleep(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if !Sleep(ctx, time.Second) || time.Since(began) != time.Second {
			t.Errorf("a second took %v", time.Since(began))
		}
		if Sleep(ctx, time.Hour) || time.Since(began) != time.Minute {
			t.Errorf("the context ended after a minute, and Sleep after %v", time.Since(began))
		}
		if Sleep(ctx, 0) {
			t.Error("nothing is waited for, but the context has ended")
		}
	})
}

func TestChangeBroadcasterWakesAllWaiters(t *testing.T) {
	var s ChangeBroadcaster
	s.Send() // without a waiter
	a, b := s.C(), s.C()
	select {
	case <-a:
		t.Fatal("woken too early")
	default:
	}

	s.Send()
	<-a
	<-b
	select {
	case <-s.C():
		t.Fatal("the next wait has ended already")
	default:
	}
}

func TestBootTimeAdvances(t *testing.T) {
	before := Boot()
	time.Sleep(time.Millisecond)
	if after := Boot(); after-before < time.Millisecond {
		t.Errorf("%v, then %v", before, after)
	}
}

// Tickers that begin at different moments tick together, and stop.
func TestAlignedTickersTickTogether(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const every = 50 * time.Millisecond
		a := NewAlignedTicker(t.Context(), every)
		defer a.Stop()
		time.Sleep(every / 3)
		b := NewAlignedTicker(t.Context(), 2*every)

		for range 10 {
			<-a.C
			x, y := <-a.C, <-b.C
			if !x.Equal(y) || x.UnixNano()%int64(2*every) != 0 {
				t.Fatalf("ticks at %v and %v", x, y)
			}
		}

		b.Stop()
		time.Sleep(10 * every)
		select {
		case <-b.C:
			t.Error("a tick after Stop")
		default:
		}
	})
}

func TestIdleTickerSkipsOddTicks(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const every = 50 * time.Millisecond
		start := time.Now()
		tick := NewAlignedTicker(t.Context(), every)
		defer tick.Stop()

		for _, step := range []struct {
			after time.Duration // since the last tick
			rest  bool
			want  time.Duration
		}{
			{0, false, 50},
			{0, true, 100},
			{0, true, 200},
			{20, false, 250},
			{45, true, 300},
			{70, false, 370},
			{0, false, 400},
		} {
			time.Sleep(step.after * time.Millisecond)
			tick.SetIdle(step.rest)
			if got := (<-tick.C).Sub(start); got != step.want*time.Millisecond {
				t.Fatalf("a tick at %v instead of %d ms", got, step.want)
			}
		}
	})
}

func TestStandbySlowsTickers(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var s StandbyThrottle
		tick := NewAlignedTicker(WithStandby(t.Context(), &s), 100*time.Millisecond)
		defer tick.Stop()

		s.Set(true)
		if first := <-tick.C; (<-tick.C).Sub(first) != StandbyTick {
			t.Error("the ticker is not slow")
		}

		time.Sleep(time.Second / 4)
		now := time.Now()
		s.Set(false)
		if !(<-tick.C).Equal(now) || !tick.Slowed() || tick.Slowed() {
			t.Error("the end of the standby has not caused one late tick at once")
		}
	})
}
