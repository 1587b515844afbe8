//go:build !linux

package procstat

// Describe returns the process of a thread.
func Describe(thread uint32) Process { return Process{ID: thread} }

// HasEnded is never certain on this system.
func HasEnded(uint32) bool { return false }
