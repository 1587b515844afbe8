package peerconf

import (
	"context"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/mounttab"
)

// Drives lists our mounts on this machine. Windows has no table of them, so the daemons are asked.
func Drives() ([]mounttab.Mount, error) {
	var mounts []mounttab.Mount
	for _, data := range candidateDataDirs() {
		if !IsKnownPeer(data) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		st, err := admin.NewClient(data).Status(ctx)
		cancel()
		if err == nil && st.Self.Mount != "" {
			mounts = append(mounts, mounttab.Mount{Point: mounttab.NormalizePath(st.Self.Mount), Data: data})
		}
	}
	return mounts, nil
}
