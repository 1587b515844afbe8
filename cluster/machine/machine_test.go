//go:build linux || windows

package machine

import (
	"math"
	"testing"
	"time"
)

func TestFreeMemoryAndBusyTimeArePlausible(t *testing.T) {
	if free := MemoryFree(); free == 0 || free > 1<<50 || free%memoryUnit != 0 {
		t.Errorf("%d bytes are free", free)
	}

	before := BusyTime()
	for end := time.Now().Add(time.Minute); BusyTime() <= before; { // the loop itself keeps a CPU busy
		if time.Now().After(end) {
			t.Fatalf("the busy time stays at %v", before)
		}
	}
}

func TestAverageFollowsTheLoad(t *testing.T) {
	var average loadAverage
	now := time.Hour
	busy := time.Hour
	if load := average.add(now, busy); load != 0 {
		t.Errorf("load %v from one reading", load)
	}

	for _, c := range []struct {
		seconds, cpus int
		want          float64
	}{{60, 2, 2 * (1 - 1/math.E)}, {900, 2, 2}, {60, 0, 2 / math.E}} {
		var load float64
		for range c.seconds {
			now += time.Second
			busy += time.Duration(c.cpus) * time.Second
			load = average.add(now, busy)
		}
		if math.Abs(load-c.want) > 0.001 {
			t.Errorf("load %v after %d s with %d CPUs, want %v", load, c.seconds, c.cpus, c.want)
		}
	}
}
