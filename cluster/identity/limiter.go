package identity

import (
	"slices"
	"sync"
	"time"
)

// failedJoinLimiter counts failures by address, for at most limiterAddrsMax addresses. When it is full, it forgets the
// address whose last failure is oldest.
type failedJoinLimiter struct {
	limit  int
	window time.Duration

	mu       sync.Mutex
	failures map[string][]time.Time // by address, oldest first, at most limit each
}

const limiterAddrsMax = 1024

// waitTime returns how long addr must wait before its next attempt; zero means that it need not wait.
func (l *failedJoinLimiter) waitTime(addr string, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	times := l.failures[addr]
	if len(times) < l.limit {
		return 0
	}
	return max(times[0].Add(l.window).Sub(now), 0)
}

// recordFailure records a failure.
func (l *failedJoinLimiter) recordFailure(addr string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failures == nil {
		l.failures = map[string][]time.Time{}
	}
	if _, known := l.failures[addr]; !known && len(l.failures) >= limiterAddrsMax {
		l.evictLocked(now)
	}
	times := append(l.failures[addr], now)
	l.failures[addr] = slices.Clone(times[max(len(times)-l.limit, 0):])
}

// evictLocked makes room. It removes every address whose failures are older than the window, or else the one whose
// last failure is oldest.
func (l *failedJoinLimiter) evictLocked(now time.Time) {
	oldest := ""
	oldestTime := now
	for addr, times := range l.failures {
		last := times[len(times)-1]
		if now.Sub(last) >= l.window {
			delete(l.failures, addr)
		} else if oldest == "" || last.Before(oldestTime) {
			oldest = addr
			oldestTime = last
		}
	}
	if len(l.failures) >= limiterAddrsMax {
		delete(l.failures, oldest)
	}
}
