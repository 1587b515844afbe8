package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// systemBoot reads a clock that goes on while the machine is suspended. Go's monotonic clock stops.
func systemBoot(time.Time) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &ts); err != nil {
		panic("CLOCK_MONOTONIC_RAW: " + err.Error()) // macOS has it since 10.12
	}
	return time.Duration(ts.Nano())
}

// CountResumes returns false: only Linux reports that a virtual machine was stopped.
func CountResumes() bool { return false }
