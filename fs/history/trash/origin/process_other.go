//go:build !linux

package origin

// Describe returns the process of a thread.
func Describe(thread uint32) Process { return Process{ID: thread} }
