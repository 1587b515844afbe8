package locate

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/net/cluster"
)

// ClusterCommands has the commands that every peer of a cluster answers alike, with all commands below them. The others
// show or change the peer that is asked, so dfsctl never picks one of several for them.
var ClusterCommands = []string{
	"status", "top", "events", "explain", "dashboard", "wait", "peer", "token", "session", "repair", "rebalance",
	"scrub", "cluster encrypt", "backup list", "backup remove",
	"file", "where", "stat", "du", "watch", "layout", "lock", "lsof", "fsck", "trash", "snapshot", "quota", "shared",
	"run", "task", "sched", "plane", "kv", "queue", "sem", "bank", "deadlock", "proc", "mem",
}

// isClusterCommand reports whether any peer of a cluster may be asked for c.
func isClusterCommand(c *cobra.Command, args []string) bool {
	// such a task runs on the peer that is asked
	if confidential, _ := c.Flags().GetBool("confidential"); confidential {
		return false
	}
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	if path == "events test" || (path == "wait" && slices.Contains(args, admin.WaitReady)) {
		return false
	}
	return isAmongCommands(c, ClusterCommands)
}

// isAmongCommands reports whether c is one of these commands, or lies below one.
func isAmongCommands(c *cobra.Command, commands []string) bool {
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	return slices.ContainsFunc(commands, func(s string) bool { return strings.HasPrefix(path+" ", s+" ") })
}

// probeTimeout is how long bestPeerToAsk waits for each peer.
const probeTimeout = time.Second

// bestPeerToAsk returns the peer to ask among those of one cluster: the first that serves and is an admin, or else the
// one that comes nearest. It avoids the peer with the name or id subject, because a peer cannot remove itself.
func bestPeerToAsk(ctx context.Context, dataDirs []string, subject string) string {
	best := dataDirs[0]
	bestFitness := 0
	for _, dataDir := range dataDirs {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		status, err := admin.NewClient(dataDir).Status(ctx)
		cancel()
		if err != nil {
			continue
		}

		restricted := slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool {
			return p.ID == status.Self.ID && p.Role != "" && p.Role != cluster.Admin.String()
		})
		isSubject := subject != "" && (status.Self.Name == subject || strings.HasPrefix(status.Self.ID, subject))
		fitness := 0
		switch {
		case !status.Self.Ready:
			fitness = 1
		case restricted:
			fitness = 2
		case isSubject:
			fitness = 3
		default:
			return dataDir
		}

		if fitness > bestFitness {
			best = dataDir
			bestFitness = fitness
		}
	}
	return best
}
