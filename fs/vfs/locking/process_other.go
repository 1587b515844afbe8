//go:build !linux

package locking

// processEnded returns false. Only on Linux do locks outlive their mount.
func processEnded(int) bool { return false }
