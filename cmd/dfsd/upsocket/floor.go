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
// The package's script looks for the words "format level" in the refusals of this file, and then restarts nothing.
func CheckFloor(ctx context.Context, data string) error {
	status, err := askForLevels(ctx, data)
	if err != nil {
		return err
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

// CheckDowngrade refuses to replace the peer in data with a program that understands only levels up to installed, if
// the cluster needs a later one. That program would stop at once, and the mount with it.
func CheckDowngrade(ctx context.Context, data string, installed uint32) error {
	if installed >= level.Newest {
		return nil
	}
	status, err := askForLevels(ctx, data)
	if err != nil {
		return err
	}

	// A level that all members understand counts too, because the leader may begin it during the reload.
	understood := level.Newest
	for _, p := range status.Peers {
		understood = min(understood, p.FormatLevel)
	}
	needed := max(status.Cluster.FormatLevel, understood, level.Floor)
	if installed >= needed {
		return nil
	}
	return cli.Hint(fault.New("reload", fault.Invalid,
		"the installed version is too old for the cluster's format level %d", needed),
		"install dfs %s or a later version again, before this peer restarts", cli.Version)
}

func askForLevels(ctx context.Context, data string) (admin.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	status, err := admin.NewClient(data).Status(ctx)
	if err != nil {
		err = fault.New("reload", fault.Busy, "the daemon does not tell its cluster's format level (%s)",
			fault.Text(err))
		return status, cli.Hint(err, "dfsctl status, then try again")
	}
	return status, nil
}
