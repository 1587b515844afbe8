package cli

import (
	"context"
	"time"

	"dfs/cluster/admin"
)

// Drives lists our mounts on this machine. Windows has no table of them, so the daemons are asked.
func Drives() ([]Mount, error) {
	var all []Mount
	for _, data := range usualData() {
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
