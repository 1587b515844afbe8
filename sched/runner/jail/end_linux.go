package jail

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// awaitLastReport reads the reports of process 1 until the sandbox ends. It returns false if there was none.
func (b *Sandbox) awaitLastReport(onLinger func()) (last exitReport, ok bool) {
	for report := []exitReport{{}}; ; {
		if _, err := io.ReadFull(b.socket, bytesOf(report...)); err != nil {
			return last, ok
		}
		last = report[0]
		ok = true
		if last.remaining == nothingRemains {
			return last, true
		}

		b.programEnded.Store(true)
		if last.remaining == daemonsRemain || onLinger == nil {
			b.Kill()
			return last, true
		}
		onLinger()
	}
}

// processNames returns the name of each living process that the program has started. It reads only /proc/PID/status,
// because cmdline and stat would wait for a process that waits for the drive.
func (b *Sandbox) processNames() (names []string) {
	for _, pid := range processTree(b.pid1.Pid) {
		if group, err := unix.Getpgid(pid); err != nil || group == b.pid1.Pid { // process 1 and the connector
			continue
		}

		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err == nil && !strings.Contains(string(status), "\nState:\tZ") {
			firstLine, _, _ := strings.Cut(string(status), "\n")
			names = append(names, strings.TrimPrefix(firstLine, "Name:\t"))
		}
	}
	return names
}
