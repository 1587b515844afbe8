package balance

import "time"

// Trigger decides when balancing starts automatically. The zero value is ready to use.
type Trigger struct{ since time.Time }

// Look records how far the fills are apart now, and reports whether balancing must start. rest is the difference that
// the last run could not remove. It is no reason for another run.
func (t *Trigger) Look(now time.Time, apart, rest float64, calm time.Duration) bool {
	if apart < StartSpread || (rest >= StartSpread && apart < rest+StartSpread/2) {
		t.since = time.Time{}
		return false
	}
	if t.since.IsZero() {
		t.since = now
	}
	return now.Sub(t.since) >= calm
}

// Counts reports whether balancing will start if the fills stay as they are.
func (t *Trigger) Counts() bool { return !t.since.IsZero() }

// Forget restarts the waiting time.
func (t *Trigger) Forget() { t.since = time.Time{} }
