//go:build !linux

package pidlock

// localPID returns pid: only Linux has namespaces of processes.
func localPID(_ string, pid int) int { return pid }
