package identity

import (
	"fmt"
	"testing"
	"time"
)

func TestLimiterForgetsAfterWindow(t *testing.T) {
	limiter := failedJoinLimiter{limit: 3, window: time.Minute}
	now := time.Unix(1000, 0)
	for i := range 3 {
		if wait := limiter.waitTime("a", now); wait != 0 {
			t.Fatalf("after %d failures: wait %v", i, wait)
		}
		limiter.recordFailure("a", now)
		now = now.Add(10 * time.Second)
	}

	if wait := limiter.waitTime("a", now); wait != 30*time.Second {
		t.Errorf("wait %v, want 30 s: until the first failure is a minute old", wait)
	}
	if wait := limiter.waitTime("b", now); wait != 0 {
		t.Errorf("another address: wait %v", wait)
	}
	if wait := limiter.waitTime("a", now.Add(30*time.Second)); wait != 0 {
		t.Errorf("when it is: wait %v", wait)
	}
}

func TestLimiterIsBounded(t *testing.T) {
	limiter := failedJoinLimiter{limit: 1, window: time.Hour}
	now := time.Unix(1000, 0)
	for i := range 5 * limiterAddrsMax {
		now = now.Add(time.Millisecond)
		limiter.recordFailure(fmt.Sprint(i), now)
		if len(limiter.failures) > limiterAddrsMax {
			t.Fatalf("%d addresses are remembered", len(limiter.failures))
		}
	}
	if limiter.waitTime(fmt.Sprint(5*limiterAddrsMax-1), now) == 0 || limiter.waitTime("0", now) != 0 {
		t.Error("it forgets the newest, not the oldest")
	}
}
