package upsocket

import (
	"context"
	"slices"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// CheckFloor refuses to replace another version's peer in data while its cluster is below level.Floor. This program
// would not serve there until all peers are updated. The error is never fault.Refused, which asks for a restart.
//
// The package's script looks for the words "format level" in both refusals, and then restarts nothing.
func CheckFloor(ctx context.Context, data string) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	status, err := admin.NewClient(data).Status(ctx)
	if err != nil {
		return cli.Hint(fault.New("reload", fault.Busy, "the daemon does not tell its cluster's format level (%s)",
			fault.Text(err)), "dfsctl status, then try again")
	}

	isThisVersion := slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool {
		return p.ID == status.Self.ID && p.Version == cli.Version
	})
	if status.Cluster.FormatLevel >= level.Floor || isThisVersion {
		return nil
	}

	current := max(status.Cluster.FormatLevel, level.First) // the first release reports none
	return cli.Hint(fault.New("reload", fault.Invalid,
		"the cluster has format level %d, and below %d its peers cannot be updated one after another",
		current, level.Floor), "%s", peerconf.UpdateSteps)
}
