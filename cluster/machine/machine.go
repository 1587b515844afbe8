// Package machine tells how busy this machine is, and how much memory it has left.
package machine

import (
	"math"
	"sync"
	"time"
)

// coarseMemory is the unit of MemoryFree, so that small changes are not reported to other peers.
const coarseMemory = 64 << 20

// loadAverage makes a load average from readings of BusyTime, on systems that have none. Safe for concurrent use.
type loadAverage struct {
	mu       sync.Mutex
	at, busy time.Duration // of the last reading
	load     float64
}

// add takes a reading and returns how many CPUs have worked. Earlier times fade with a time constant of one minute.
func (a *loadAverage) add(now, busy time.Duration) float64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if passed := now - a.at; a.busy != 0 && passed > 0 {
		decay := math.Exp(-passed.Minutes())
		a.load = decay*a.load + (1-decay)*float64(max(0, busy-a.busy))/float64(passed)
	}
	a.at = now
	a.busy = busy
	return a.load
}
