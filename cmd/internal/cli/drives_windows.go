package cli

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/cluster/admin"
)

// Drives lists our mounts on this machine. Windows has no table of them, so the daemons are asked: that of the user,
// that of the service, and that of DFS_DATA.
func Drives() ([]Mount, error) {
	var all []Mount
	own, _ := DataDir()
	dirs := []string{own, filepath.Join(os.Getenv("ProgramData"), "dfs")}
	if named := os.Getenv("DFS_DATA"); named != "" {
		if abs, err := filepath.Abs(named); err == nil && !slices.Contains(dirs, abs) {
			dirs = append(dirs, abs)
		}
	}
	for _, data := range dirs {
		if !KnownPeer(data) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		st, err := admin.NewClient(data).Status(ctx)
		cancel()
		if err == nil && st.Self.Mount != "" {
			all = append(all, Mount{Point: onePath(st.Self.Mount), Data: data})
		}
	}
	return all, nil
}
