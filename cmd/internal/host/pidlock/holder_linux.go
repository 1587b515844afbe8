package pidlock

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// localPID translates pid, which the holder of the lock at path has written, into this process's namespace. A peer
// in a container has written its number there, usually 1, and here that is another process. The kernel's table of locks
// has the number here. Its devices are not those of stat on btrfs, so the holder's own number confirms the match.
func localPID(path string, pid int) int {
	var st unix.Stat_t
	table, err := os.ReadFile("/proc/locks")
	if err != nil || unix.Stat(path, &st) != nil {
		return pid
	}
	found := pid
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line) // 1: FLOCK ADVISORY WRITE 4242 08:01:1234 0 EOF
		if len(f) < 6 || f[1] != "FLOCK" || !strings.HasSuffix(f[5], fmt.Sprintf(":%d", st.Ino)) {
			continue
		}
		switch local, _ := strconv.Atoi(f[4]); {
		case local == pid:
			return pid
		case local > 0 && namespacePID(local) == strconv.Itoa(pid):
			found = local
		}
	}
	return found
}

// namespacePID returns the id that a process has in its own namespace, or "".
func namespacePID(pid int) string {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	for line := range strings.Lines(string(status)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "NSpid:" {
			return f[len(f)-1]
		}
	}
	return ""
}
