package jail

import "github.com/prometheus/procfs"

// ResidentMemory returns the resident bytes of a process and its descendants. Shared pages count for each process.
func ResidentMemory(pid int) (bytes int64) {
	for _, member := range processTree(pid) {
		process, err := procfs.NewProc(member)
		if err != nil {
			continue // it has ended
		}
		if stat, err := process.Stat(); err == nil {
			bytes += int64(stat.ResidentMemory())
		}
	}
	return bytes
}
