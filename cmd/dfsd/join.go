package main

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"unsafe"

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
		Short: "join a cluster with a token, and start the peer",
		Long: `Join the cluster that issued TOKEN ("dfsctl token create"), and run the peer as "dfsd up" does.

"join -" reads the token from standard input, which hides it from other local users. Without TOKEN, the command lists
the clusters on the local network and asks for a token.`,
		Example:     `  dfsd join TOKEN --mount ~/dfs`,
		Annotations: cli.Topics(joinTopics),
		Args:        cobra.MaximumNArgs(1),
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

// readToken returns the given token, or for "-" the first line of standard input. It erases a given token from the
// process's command line, so the caller must not use arg again.
func readToken(c *cobra.Command, arg string) (string, error) {
	token := strings.Clone(arg)
	if token == "-" {
		line, err := readLine(c.InOrStdin())
		if err != nil {
			return "", fault.Wrap(c.Name(), err)
		}
		token = strings.TrimSpace(line)
	} else {
		eraseArgument(arg)
	}
	if token == "" {
		return "", cli.Hint(fault.New(c.Name(), fault.Invalid, "the token is empty"),
			"dfsctl token create, on a machine of the cluster")
	}
	return token, nil
}

// eraseArgument overwrites an element of os.Args in the command line that other users see with ps. On Linux, these
// strings point into the memory from which the kernel reads /proc/PID/cmdline.
func eraseArgument(arg string) {
	start := unsafe.StringData(arg)
	isInCommandLine := slices.ContainsFunc(os.Args, func(a string) bool { return unsafe.StringData(a) == start })
	if runtime.GOOS == "linux" && isInCommandLine {
		copy(unsafe.Slice(start, len(arg)), strings.Repeat("x", len(arg)))
	}
}

// mountFlag returns cfg's mount point as a flag, for advice.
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
			"%s belongs to a member of cluster %s already, and the token is mistyped or truncated", dataDir, name)
	}
	if t.Cluster != id {
		return fault.New("join", fault.Conflict, "%s belongs to a member of cluster %s already, and the token is of %s",
			dataDir, name, t.Cluster.Name())
	}
	return fault.New("join", fault.Conflict, "%s belongs to a member of cluster %s already", dataDir, name)
}

var joinTopics = []cli.Topic{{
	Name:  "joining",
	Title: "ID mapping, and joining again",
	Text: `Because files belong to UIDs and GIDs, dfsd compares the accounts that can use this peer with those on the
drive, after applying --map-user and --map-group. If an account has somebody else's ID, dfsd asks whether the two are
the same person, and maps the ID accordingly. Without a terminal, or if your mapping causes the conflict, it refuses
and prints commands that work. --map-user off joins without a mapping.

If this machine is already a member, dfsd only passes the token's addresses to its peer, which helps after the other
machines' addresses have changed. If the peer is running, it keeps running and the command returns.`,
}}
