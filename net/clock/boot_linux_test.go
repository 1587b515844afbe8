package clock

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestBootMatchesKernelBootTime(t *testing.T) {
	kernelBootTime := func() time.Duration {
		var ts unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
			t.Fatal(err)
		}
		return time.Duration(ts.Nano())
	}

	var last time.Duration
	for range 100_000 {
		before := kernelBootTime()
		got := Boot()
		after := kernelBootTime()
		if got < last || got < before-driftMax || got > after+driftMax {
			t.Fatalf("%v follows %v, between %v and %v", got, last, before, after)
		}
		last = got
	}
}

func TestAnchorIsNotUsedAfterASuspend(t *testing.T) {
	const ms = time.Millisecond
	anchor := bootAnchor{boot: time.Hour}
	if boot, ok := anchor.extrapolate(5*ms, 5*ms+time.Microsecond); !ok || boot != time.Hour+5*ms {
		t.Errorf("%v, %v", boot, ok)
	}

	for name, elapsed := range map[string][2]time.Duration{
		"a suspend":                      {5 * ms, 6 * ms},
		"a wall clock that was set back": {5 * ms, -time.Hour},
		"an old anchor":                  {time.Second, time.Second},
		"an anchor from the future":      {-ms, -ms},
	} {
		if _, ok := anchor.extrapolate(elapsed[0], elapsed[1]); ok {
			t.Errorf("%s is not noticed", name)
		}
	}
}
