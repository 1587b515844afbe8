package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
)

const loginsTimeout = 30 * time.Second

func compareLogins(ctx context.Context, dataDir string) (admin.Logins, error) {
	ctx, cancel := context.WithTimeout(ctx, loginsTimeout)
	defer cancel()
	return admin.NewClient(dataDir).CompareLogins(ctx)
}

// checkLogins asks the running daemon whether numbers mean the same people on all peers.
func checkLogins(ctx context.Context, dataDir string) doctorCheckResult {
	logins, err := compareLogins(ctx, dataDir)
	switch {
	case err != nil:
		return passedCheck("logins", "unknown: %v", err)
	case len(logins.Conflicts) > 0:
		return failedCheck("logins", fixesText(logins.Fixes)+forgetText(logins.Conflicts), "%s", loginsText(logins))
	}
	return passedCheck("logins", "%s", cmp.Or(loginsText(logins), "names, UIDs and GIDs agree on all peers"))
}

// loginsWarning returns the lines about logins for a peer that has joined, or "" if all is well.
func loginsWarning(ctx context.Context, dataDir string) string {
	logins, err := compareLogins(ctx, dataDir)
	switch text := cli.PrintableText(loginsText(logins)); {
	case err != nil:
		return "note: the logins were not compared with those of the other peers (dfsd doctor)\n"
	case len(logins.Conflicts) > 0:
		return fmt.Sprintf("warning: %s\nnext: %s\n", text, cli.PrintableText(fixesText(logins.Fixes)))
	case text != "":
		return "note: " + text + "\n"
	}
	return ""
}

func loginsText(logins admin.Logins) string {
	var parts []string
	if len(logins.Conflicts) > 0 {
		parts = append(parts, people.Describe(logins.Conflicts))
	} else if logins.LockedOut != "" {
		parts = append(parts, logins.LockedOut)
	}
	if len(logins.Unknown) > 0 {
		parts = append(parts, "the logins of "+strings.Join(logins.Unknown, ", ")+
			" are unknown; dfsd doctor compares them when all peers run")
	}
	return strings.Join(parts, "; ")
}

// forgetText returns the other way to end a conflict with a former account, or "".
func forgetText(conflicts []people.Conflict) string {
	for _, c := range conflicts {
		if c.Former != "" {
			return "; or, if the account was only renamed or no files have the old ID: dfsctl people forget " +
				c.Former
		}
	}
	return ""
}

// fixesText returns the command for each peer that needs one.
func fixesText(fixes []people.Fix) string {
	var steps []string
	for i, first := range fixes {
		if slices.ContainsFunc(fixes[:i], func(f people.Fix) bool { return f.Peer == first.Peer }) {
			continue
		}

		ifDistinct, ifSame, guess := people.Settings(people.FixesOf(first.Peer, fixes))
		step := "run on " + first.Peer + ": dfsd config set " + strings.Join(ifDistinct, " ")
		if guess != "" {
			step += " (if " + guess + ": dfsd config set " + strings.Join(ifSame, " ") + ")"
		}
		steps = append(steps, step)
	}
	return strings.Join(steps, "; ") + "; then chown any files that these accounts have created there"
}
