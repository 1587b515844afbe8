//go:build !linux && !windows

package machine

import (
	"math"
	"runtime"
	"time"
)

// CPUs returns the number of CPUs that this process may use.
func CPUs() int { return runtime.NumCPU() }

// BusyTime is unknown on this system: only tasks count as load.
func BusyTime() time.Duration { return 0 }

// MemoryFree is unknown on this system: no task is refused for lack of memory.
func MemoryFree() uint64 { return math.MaxInt64 }

// Load is unknown on this system.
func Load() float64 { return 0 }
