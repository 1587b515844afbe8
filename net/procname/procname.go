// Package procname gives a process of dfs a name by which a mount recognises its calls.
package procname

import "os"

// LogWriter names the process that appends the output of a task to its log.
const LogWriter = "dfs-log"

// Sidecar names the sidecar, which has it from the file of its program.
const Sidecar = "dfsplane"

// Set names this process. It fails on a system without the file /proc/self/comm.
func Set(name string) error {
	f, err := os.OpenFile("/proc/self/comm", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	_, err = f.WriteString(name)
	return err
}
