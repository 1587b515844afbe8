package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// confirmReplicaSpace returns an error if a layout raises a replica count beyond the free space, unless the user agrees
// or has agreed with yes. Otherwise it may return a warning, which applies once the layout is set.
func confirmReplicaSpace(c *cobra.Command, client *admin.Client, path, layout string, yes bool) (string, error) {
	setsCopies := func(part string) bool { return strings.HasPrefix(part, "copies=") }
	if !slices.ContainsFunc(human.SplitSettings(layout), setsCopies) {
		return "", nil
	}

	space, err := client.ReplicaSpace(c.Context(), path, layout)
	switch {
	case err != nil: // if the path or the layout is wrong, setting it fails too
		return "cannot tell whether the replicas fit: " + fault.Text(err), nil
	case space.Fits != admin.FitsNo || yes:
		return space.Warning, nil
	}

	mayAsk := !cli.WantsJSON(c) && cli.TerminalOf(c.InOrStdin()) != nil
	if mayAsk && cli.Confirm(c, "warning: "+space.Warning+"\nSet the layout anyway?") {
		return "", nil
	}
	return "", cli.Hint(fault.New("layout set", fault.Refused, "nothing has changed: %s", space.Warning),
		"free up space or add a peer; or the same command with --yes")
}
