// Package machine tells how busy this machine is, and how much memory it has left.
package machine

import (
	"math"
	"sync"
	"time"
)

// memoryUnit is the unit of MemoryFree, so that small changes are not reported to other peers.
const memoryUnit = 64 << 20

// loadAverage makes a load average from readings of BusyTime, on systems that have none. Safe for concurrent use.
type loadAverage struct {
	mu                     sync.Mutex
	lastTime, lastBusyTime time.Duration // of the last reading
	load                   float64
}

// add takes a reading and returns how many CPUs have worked. Earlier times fade with a time constant of one minute.
func (a *loadAverage) add(now, busy time.Duration) float64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if elapsed := now - a.lastTime; a.lastBusyTime != 0 && elapsed > 0 {
		decay := math.Exp(-elapsed.Minutes())
		a.load = decay*a.load + (1-decay)*float64(max(0, busy-a.lastBusyTime))/float64(elapsed)
	}
	a.lastTime = now
	a.lastBusyTime = busy
	return a.load
}
