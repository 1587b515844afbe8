package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Guard returns the process id of the guard of the peer's mount, or 0 if there is none. The guard's command line does
// not name the peer, but the page that it shares with the daemon contains the daemon's process id.
func (p *Peer) Guard() int {
	daemon := p.Daemon()
	names, _ := filepath.Glob("/proc/[0-9]*/comm")
	for _, name := range names {
		if comm, err := os.ReadFile(name); err != nil || string(comm) != "dfs-guard\n" {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(name)))
		page, err := os.ReadFile(fmt.Sprintf("/proc/%d/fd/3", pid))
		if err != nil || len(page) < 8 {
			continue
		}
		var header struct{ PID int }
		if json.NewDecoder(bytes.NewReader(page[8:])).Decode(&header) == nil && header.PID == daemon && daemon != 0 {
			return pid
		}
	}
	return 0
}
