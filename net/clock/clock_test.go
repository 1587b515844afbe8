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
	var broadcaster ChangeBroadcaster
	broadcaster.Send() // without a waiter
	firstWaiter, secondWaiter := broadcaster.C(), broadcaster.C()
	select {
	case <-firstWaiter:
		t.Fatal("woken too early")
	default:
	}

	broadcaster.Send()
	<-firstWaiter
	<-secondWaiter
	select {
	case <-broadcaster.C():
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
		const period = 50 * time.Millisecond
		fast := NewAlignedTicker(t.Context(), period)
		defer fast.Stop()
		time.Sleep(period / 3)
		slow := NewAlignedTicker(t.Context(), 2*period)

		for range 10 {
			<-fast.C
			fastTick, slowTick := <-fast.C, <-slow.C
			if !fastTick.Equal(slowTick) || fastTick.UnixNano()%int64(2*period) != 0 {
				t.Fatalf("ticks at %v and %v", fastTick, slowTick)
			}
		}

		slow.Stop()
		time.Sleep(10 * period)
		select {
		case <-slow.C:
			t.Error("a tick after Stop")
		default:
		}
	})
}

func TestIdleTickerSkipsOddTicks(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const period = 50 * time.Millisecond
		start := time.Now()
		ticker := NewAlignedTicker(t.Context(), period)
		defer ticker.Stop()

		for _, step := range []struct {
			after time.Duration // since the last tick
			idle  bool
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
			ticker.SetIdle(step.idle)
			if got := (<-ticker.C).Sub(start); got != step.want*time.Millisecond {
				t.Fatalf("a tick at %v instead of %d ms", got, step.want)
			}
		}
	})
}

func TestStandbySlowsTickers(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var throttle StandbyThrottle
		ticker := NewAlignedTicker(WithStandby(t.Context(), &throttle), 100*time.Millisecond)
		defer ticker.Stop()

		throttle.Set(true)
		if first := <-ticker.C; (<-ticker.C).Sub(first) != StandbyTick {
			t.Error("the ticker is not slow")
		}

		time.Sleep(time.Second / 4)
		now := time.Now()
		throttle.Set(false)
		if !(<-ticker.C).Equal(now) || !ticker.Slowed() || ticker.Slowed() {
			t.Error("the end of the standby has not caused one late tick at once")
		}
	})
}
