package main

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

// A member that joins its own cluster again only takes the addresses from the token. The token's secret is not used.

const findMembersTimeout = 30 * time.Second // time limit for a running daemon's answer

// tokenAddresses returns the addresses in a token, if it is of the cluster that the peer in dataDir belongs to.
func tokenAddresses(dataDir, token string) []string {
	t, err := identity.ParseToken(token)
	if err != nil || datadir.RefuseIfLeft(dataDir) != nil {
		return nil
	}
	if id, _, err := peerdir.Identity(dataDir).Cluster(); err != nil || id != t.Cluster {
		return nil
	}
	return t.Addrs
}

// sendAddresses passes addresses to the running peer in dataDir. settings has the flags of this command and the
// remembered ones.
func sendAddresses(c *cobra.Command, dataDir string, addrs []string, settings map[string]string) error {
	ctx, cancel := context.WithTimeout(c.Context(), findMembersTimeout)
	defer cancel()
	found, err := admin.NewClient(dataDir).FindMembers(ctx, addrs)
	switch {
	case err != nil && fault.NextStep(err) == "":
		return cli.Hint(err, "the same command in a moment, if the peer is just starting")
	case err != nil:
		return err
	}

	cli.PrintFound(c.OutOrStdout(), found)
	fmt.Fprintf(c.OutOrStdout(), "the peer in %s runs already, and connects now\n", cli.Printable(dataDir))
	if before, err := peerconf.RememberedFlags(dataDir); err == nil && settingsDiffer(before, settings) {
		fmt.Fprintln(c.OutOrStdout(), "note: other flags have no effect on a running peer")
	}
	return nil
}

// settingsDiffer reports whether after has settings that before lacks. A port that was left to the kernel is no
// difference.
func settingsDiffer(before, after map[string]string) bool {
	after = maps.Clone(after)
	if strings.HasSuffix(after["listen"], ":0") {
		after["listen"] = before["listen"]
	}
	return !maps.Equal(before, after)
}
