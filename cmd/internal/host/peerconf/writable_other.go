//go:build !linux

package peerconf

// checkWritable does not check anything: a missing permission shows when the directory is created.
func checkWritable(string) error { return nil }
