package peerconf

import (
	"context"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/mounttab"
)

// Drives lists our mounts on this machine. Windows has no table of them, so the daemons are asked.
func Drives() ([]mounttab.Mount, error) {
	var all []mounttab.Mount
	for _, data := range candidateDataDirs() {
		if !IsKnownPeer(data) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		st, err := admin.NewClient(data).Status(ctx)
		cancel()
		if err == nil && st.Self.Mount != "" {
			all = append(all, mounttab.Mount{Point: mounttab.NormalizePath(st.Self.Mount), Data: data})
		}
	}
	return all, nil
}
