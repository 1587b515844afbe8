//go:build !linux

package pidlock

// seenFromHere returns pid: only Linux has namespaces of processes.
func seenFromHere(_ string, pid int) int { return pid }
