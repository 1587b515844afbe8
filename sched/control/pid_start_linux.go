package control

import (
	"bytes"
	"os"
	"strconv"

	"dfs/net/procstat"
)

// processStartStamp returns the start time of a process, which tells it from earlier and later ones with the same pid.
// A process that has ended, or is a zombie, has "gone". The first process starts at the same time after every boot, so
// the boot's id goes with it.
func processStartStamp(pid int) string {
	stat, err := procstat.Read(pid)
	if err != nil || stat.HasEnded() {
		return "gone"
	}

	start := strconv.FormatUint(stat.StartTicks, 10)
	if pid == 1 {
		boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, a restart within seconds goes unnoticed
		return string(bytes.TrimSpace(boot)) + "-" + start
	}
	return start
}
