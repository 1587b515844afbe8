//go:build !linux

package vfs

// processEnded returns false. Only on Linux do locks outlive their mount.
func processEnded(int) bool { return false }
