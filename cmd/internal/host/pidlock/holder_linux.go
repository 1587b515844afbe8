package pidlock

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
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
		case local > 0 && hasOwnPID(local, pid):
			found = local
		}
	}
	return found
}

// hasOwnPID reports whether the process local has the id pid in its own namespace. It is false if it has ended.
func hasOwnPID(local, pid int) bool {
	process, err := procfs.NewProc(local)
	if err != nil {
		return false
	}
	status, err := process.NewStatus()
	ids := status.NSpids // from the outermost namespace to its own
	return err == nil && len(ids) > 0 && ids[len(ids)-1] == uint64(pid)
}
