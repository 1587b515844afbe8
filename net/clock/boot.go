package clock

import "time"

// Boot reads the clock that leases are measured by. It never goes back, and it goes on while the machine is suspended,
// as the leases of other peers do. In a bubble of testing/synctest it follows the fake clock.
func Boot() time.Duration {
	now := time.Now()
	if isFake(now) {
		return now.Sub(fakeBoot)
	}
	return systemBoot(now)
}

// fakeBoot is a day before fake clocks begin.
var fakeBoot = time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)

// isFake reports whether now comes from a fake clock. A real one has a monotonic reading in the years 1885 to 2157.
func isFake(now time.Time) bool {
	return !hasMonotonic(now) && now.After(fakeBoot) && now.Year() < 2100
}

// hasMonotonic reports whether t has a reading of the monotonic clock.
func hasMonotonic(t time.Time) bool { return t != t.Round(0) }
