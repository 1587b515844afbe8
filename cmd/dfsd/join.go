package main

import (
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

const lineMax = 4 << 10 // bytes of a token or a passphrase

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join [TOKEN|-]",
		Short: "join a cluster with a token, then do as up",
		Long: `join makes this machine a peer of the cluster that TOKEN comes from ("dfsctl token create" there), then
does as up. "join -" reads the token from standard input, where no other user of this machine can see it. Without
TOKEN, join lists the clusters that announce themselves on the local network, and asks for a token of one.

Files belong to numbers. If a user or group of this machine has the number of another one on the drive, join refuses,
and prints the commands with a map. That does not apply to a peer for one user. A map with --map-user settles the
users, and one with --map-group the groups. With --map-user off, the machine joins as it is.

If this machine is a member of that cluster already, join only gives its peer the addresses in the token. That helps
when the other machines have got new addresses. A peer that runs goes on running, and join returns.`,
		Args: cobra.MaximumNArgs(1),
	}
	peerconf.AddFlags(c.Flags())
	addUnlockFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		read := func() (string, error) { return askForToken(c) }
		if len(args) > 0 {
			read = func() (string, error) { return readToken(c, args[0]) }
		}
		token, err := read()
		if err != nil {
			return err
		}
		return runUp(c, token)
	}
	return c
}

// readToken returns the given token, or for "-" the first line of standard input.
func readToken(c *cobra.Command, token string) (string, error) {
	if token == "-" {
		line, err := readLine(c.InOrStdin())
		if err != nil {
			return "", fault.Wrap(c.Name(), err)
		}
		token = strings.TrimSpace(line)
	}
	if token == "" {
		return "", cli.Hint(fault.New(c.Name(), fault.Invalid, "the token is empty"),
			"dfsctl token create, on a machine of the cluster")
	}
	return token, nil
}

// mountFlag returns cfg's mount point as a flag, for advice. A peer that was killed while joining has not remembered
// it.
func mountFlag(cfg peerconf.Config) string {
	if cfg.NoMount {
		return " --no-mount"
	}
	return " --mount " + cfg.Mount
}

// alreadyMemberError returns the error of a join in a data directory that already belongs to a member, with next as the
// advice. For a former member the error says that it has left.
func alreadyMemberError(dataDir, token, next string) error {
	if leftErr := datadir.RefuseIfLeft(dataDir); leftErr != nil {
		return cli.WithExitCode(leftErr, cli.Conflict)
	}
	return withPutAsideHint(cli.Hint(clusterConflictError(dataDir, token), "%s", next), dataDir)
}

// clusterConflictError says of which cluster the peer in dataDir is a member.
func clusterConflictError(dataDir, token string) error {
	id, name, err := peerdir.Identity(dataDir).Cluster()
	if err != nil {
		return fault.New("join", fault.Conflict, "%s belongs to a member of a cluster already", dataDir)
	}
	t, err := identity.ParseToken(token)
	if err != nil {
		return fault.New("join", fault.Conflict,
			"%s belongs to a member of cluster %s already, and the token is mistyped or cut off", dataDir, name)
	}
	if t.Cluster != id {
		return fault.New("join", fault.Conflict, "%s belongs to a member of cluster %s already, and the token is of %s",
			dataDir, name, t.Cluster.Name())
	}
	return fault.New("join", fault.Conflict, "%s belongs to a member of cluster %s already", dataDir, name)
}
