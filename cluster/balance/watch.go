package balance

import "time"

// Watch decides when balancing starts automatically. The zero value is ready to use.
type Watch struct{ since time.Time }

// Look records how far the fills are apart now, and reports whether balancing must start. rest is the difference that
// the last run could not remove. It is no reason for another run.
func (w *Watch) Look(now time.Time, apart, rest float64, calm time.Duration) bool {
	if apart < StartSpread || (rest >= StartSpread && apart < rest+StartSpread/2) {
		w.since = time.Time{}
		return false
	}
	if w.since.IsZero() {
		w.since = now
	}
	return now.Sub(w.since) >= calm
}

// Counts reports whether balancing will start if the fills stay as they are.
func (w *Watch) Counts() bool { return !w.since.IsZero() }

// Forget restarts the waiting time.
func (w *Watch) Forget() { w.since = time.Time{} }
