//go:build !linux && !darwin

package clock

import "time"

var start = time.Now()

// Boot reads the process's monotonic clock. On Windows it goes on while the machine is suspended.
func Boot() time.Duration { return time.Since(start) }

// CountResumes returns false: only Linux reports that a virtual machine was stopped.
func CountResumes() bool { return false }
