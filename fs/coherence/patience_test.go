package coherence

import (
	"testing"
	"time"
)

func TestOnlyDefaultCutOffTimeoutIsStretched(t *testing.T) {
	const s = time.Second
	for configured, want := range map[time.Duration]time.Duration{
		0:      45 * s,
		15 * s: 45 * s,
		2 * s:  2 * s,
		60 * s: 60 * s,
	} {
		d := NewDriver(0, Options{
			CutOffAfter: configured,
			Now:         func() time.Duration { return 0 },
			Stretch:     func(limit time.Duration) time.Duration { return 3 * limit },
		})
		if got := d.LeaseTimeout(); got != want {
			t.Errorf("%v becomes %v, not %v", configured, got, want)
		}
	}
}
