package balance

import "time"

// Trigger decides when balancing starts automatically. The zero value is ready to use.
type Trigger struct{ unevenSince time.Time }

// Observe records how far the fills are apart now, and reports whether balancing must start. residual is the difference
// that the last run could not remove. It is no reason for another run.
func (t *Trigger) Observe(now time.Time, spread, residual float64, delay time.Duration) bool {
	if spread < StartSpread || (residual >= StartSpread && spread < residual+StartSpread/2) {
		t.unevenSince = time.Time{}
		return false
	}
	if t.unevenSince.IsZero() {
		t.unevenSince = now
	}
	return now.Sub(t.unevenSince) >= delay
}

// IsPending reports whether balancing will start if the fills stay as they are.
func (t *Trigger) IsPending() bool { return !t.unevenSince.IsZero() }

// Reset restarts the waiting time.
func (t *Trigger) Reset() { t.unevenSince = time.Time{} }
