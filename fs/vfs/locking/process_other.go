//go:build !linux

package locking

// processEnded always returns false. Only on Linux do locks outlive their mount, so no orphan waits for a process here.
func processEnded(int) bool { return false }
