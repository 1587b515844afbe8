package control

import (
	"bytes"
	"fmt"
	"os"
)

// processStartStamp returns the start time of a process, which tells it from earlier and later ones with the same pid.
// A process that has ended, or is a zombie, has "gone". The first process starts at the same time after every boot, so
// the boot's id goes with it.
func processStartStamp(pid int) string {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "gone"
	}

	var rest []byte // after the program's name, which may contain anything
	if i := bytes.LastIndex(stat, []byte(") ")); i >= 0 {
		rest = stat[i+2:]
	}
	fields := bytes.Fields(rest)
	if len(fields) < 20 || fields[0][0] == 'Z' || fields[0][0] == 'X' {
		return "gone"
	}

	if pid == 1 {
		boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, a restart within seconds goes unnoticed
		return string(bytes.TrimSpace(boot)) + "-" + string(fields[19])
	}
	return string(fields[19])
}
