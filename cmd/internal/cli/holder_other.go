//go:build !linux

package cli

// seenFromHere returns pid: only Linux has namespaces of processes.
func seenFromHere(_ string, pid int) int { return pid }
