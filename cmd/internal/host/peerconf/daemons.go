package peerconf

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/mounttab"
)

// RunningPeers returns the data directories of the peers that run on this machine, as far as this user can see them:
// those with a mount, those whose control socket is open, and the machine's own.
func RunningPeers(mounts []mounttab.Mount) []string {
	var dirs []string
	for _, m := range mounts {
		dirs = append(dirs, m.Data)
	}

	var table []byte
	if runtime.GOOS == "linux" {
		table, _ = os.ReadFile("/proc/net/unix") // without it, fewer peers are found
	}
	for _, path := range boundSockets(string(table)) {
		if dir, name := filepath.Split(path); name == admin.SocketName && IsKnownPeer(dir) {
			dirs = append(dirs, filepath.Clean(dir))
		}
	}

	for _, data := range candidateDataDirs() {
		if _, err := os.Stat(filepath.Join(data, admin.SocketName)); !isMissing(err) {
			dirs = append(dirs, data)
		}
	}
	if _, err := os.Stat(admin.MachineSocket); err == nil {
		dirs = append(dirs, admin.MachineData)
	}

	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// boundSockets returns the absolute paths of the listening sockets in a table in the format of /proc/net/unix.
func boundSockets(table string) (paths []string) {
	const listening = "00010000"
	for line := range strings.Lines(table) {
		f := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 8)
		if i := strings.Index(line, " /"); len(f) > 3 && f[3] == listening && i > 0 {
			paths = append(paths, strings.TrimSuffix(line[i+1:], "\n"))
		}
	}
	return paths
}
