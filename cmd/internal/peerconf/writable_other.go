//go:build !linux

package peerconf

// writable does not check anything: a missing permission shows when the directory is created.
func writable(string) error { return nil }
