package member

import (
	"testing"
	"time"
)

// A refused peer may have been removed, or may have a wrong clock. The message names the clock first, because setting
// it costs nothing.
func TestRefusedTextNamesClockFirst(t *testing.T) {
	now := time.Date(2031, 5, 6, 7, 8, 9, 0, time.UTC)
	for want, refusers := range map[string][]string{
		"b no longer takes this peer for a member of home: a clock is wrong (here it is 2031-05-06 07:08 UTC), or " +
			"it was removed": {"b"},
		"b and c no longer take this peer for a member of home: a clock is wrong (here it is 2031-05-06 07:08 " +
			"UTC), or it was removed": {"b", "c"},
	} {
		if got := RefusedText(refusers, "home", now); got != want {
			t.Errorf("%q", got)
		}
	}
}
