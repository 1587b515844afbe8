//go:build !linux && !darwin

package clock

import "time"

var start = time.Now()

// systemBoot reads the process's monotonic clock. On Windows it goes on while the machine is suspended.
func systemBoot(now time.Time) time.Duration { return now.Sub(start) }

// CountResumes returns false: only Linux reports that a virtual machine was stopped.
func CountResumes() bool { return false }
