package peerconf

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// versionTimeout limits the wait for a daemon that hangs. The caller's own request then reports that.
const versionTimeout = 3 * time.Second

// acceptedPeers has the data directories that have passed CheckVersion, because a command may ask many times.
var acceptedPeers sync.Map

// CheckVersion returns fault.Unsupported if the daemon in data is neither of this program's release nor of the last
// one. Such a daemon may ignore a part of a request. A daemon that does not answer passes.
func CheckVersion(ctx context.Context, data string) error {
	if _, accepted := acceptedPeers.Load(data); accepted {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	newest, _ := admin.NewClient(data).NewestLevel(ctx)
	if err := checkLevel(data, newest); err != nil {
		return err
	}
	acceptedPeers.Store(data, true)
	return nil
}

// checkLevel is CheckVersion for a result of admin.Client.NewestLevel.
func checkLevel(data string, newest uint32) error {
	differ := func(relation string) error {
		return fault.New("the versions differ", fault.Unsupported,
			"this program is dfs %s, and the daemon in %s is %s", cli.Version, cli.Printable(data), relation)
	}

	switch {
	case newest > level.Newest:
		return cli.Hint(differ("newer"), "use the programs that were installed with that daemon")
	case newest != 0 && newest < level.Floor:
		return cli.Hint(differ("more than one release older"), "%s", UpdateSteps)
	}
	return nil
}

// UpdateSteps is the advice for a cluster below level.Floor.
const UpdateSteps = "end the programs that use the drive, stop all peers (dfsd stop, or systemctl stop dfsd), " +
	"install this version on each, and start them"
