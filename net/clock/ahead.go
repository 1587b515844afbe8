package clock

import "time"

// SkewMax is the largest expected difference between the wall clocks of peers.
const SkewMax = time.Minute

// IsFarAhead reports whether a stored time is so far after now that a wrong clock must have made it. Nothing should
// wait for such a time.
func IsFarAhead(stored, now time.Time) bool { return stored.Sub(now) > SkewMax }
