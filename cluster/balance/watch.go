package balance

import "time"

// Trigger decides when balancing starts automatically. The zero value is ready to use.
type Trigger struct{ since time.Time }

// Observe records how far the fills are apart now, and reports whether balancing must start. residual is the difference
// that the last run could not remove. It is no reason for another run.
func (t *Trigger) Observe(now time.Time, spread, residual float64, delay time.Duration) bool {
	if spread < StartSpread || (residual >= StartSpread && spread < residual+StartSpread/2) {
		t.since = time.Time{}
		return false
	}
	if t.since.IsZero() {
		t.since = now
	}
	return now.Sub(t.since) >= delay
}

// IsPending reports whether balancing will start if the fills stay as they are.
func (t *Trigger) IsPending() bool { return !t.since.IsZero() }

// Reset restarts the waiting time.
func (t *Trigger) Reset() { t.since = time.Time{} }
