package identity

import (
	"fmt"
	"testing"
	"time"
)

func TestLimiterForgetsAfterWindow(t *testing.T) {
	l := failedJoinLimiter{limit: 3, window: time.Minute}
	now := time.Unix(1000, 0)
	for i := range 3 {
		if w := l.waitTime("a", now); w != 0 {
			t.Fatalf("after %d failures: wait %v", i, w)
		}
		l.recordFailure("a", now)
		now = now.Add(10 * time.Second)
	}

	if w := l.waitTime("a", now); w != 30*time.Second {
		t.Errorf("wait %v, want 30 s: until the first failure is a minute old", w)
	}
	if w := l.waitTime("b", now); w != 0 {
		t.Errorf("another address: wait %v", w)
	}
	if w := l.waitTime("a", now.Add(30*time.Second)); w != 0 {
		t.Errorf("when it is: wait %v", w)
	}
}

func TestLimiterIsBounded(t *testing.T) {
	l := failedJoinLimiter{limit: 1, window: time.Hour}
	now := time.Unix(1000, 0)
	for i := range 5 * limiterAddrsMax {
		now = now.Add(time.Millisecond)
		l.recordFailure(fmt.Sprint(i), now)
		if len(l.failures) > limiterAddrsMax {
			t.Fatalf("%d addresses are remembered", len(l.failures))
		}
	}
	if l.waitTime(fmt.Sprint(5*limiterAddrsMax-1), now) == 0 || l.waitTime("0", now) != 0 {
		t.Error("it forgets the newest, not the oldest")
	}
}
