package backup

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"text/tabwriter"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// confirmOwners shows who would get the top of a run, and asks if that is wanted.
func (r *restoreRun) confirmOwners(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	var topEntries []resticEntry
	if r.Top != nil {
		topEntries = append(topEntries, resticEntry{
			Type: "dir",
			UID:  r.Top.UID,
			GID:  r.Top.GID,
			Mode: fs.FileMode(r.Top.Mode),
		})
	}
	if !r.Empty || !r.sameRun {
		add := func(e resticEntry) {
			e.UID = int(r.mapping.translate(userOf(e.UID)))
			e.GID = int(r.mapping.translate(groupOf(e.GID)))
			topEntries = append(topEntries, e)
		}
		if err := restic.list(ctx, add, snapshot.ID, "/"); err != nil && r.Confirm { // otherwise the restore reports it
			return err
		}
	}

	advice := "create the missing accounts under their old names"
	if r.mapping == nil {
		r.Note("This backup has no names, so files keep their UIDs and GIDs.")
		advice = "give people their old IDs with usermod -u and groupmod -g, run dfsctl people forget for each"
	}
	if os.Geteuid() == 0 {
		r.Note("On this machine, these accounts get the files:\n" + r.ownersText(topEntries))
	} else {
		r.Note("All files will belong to you, because only root restores owners. " +
			"Groups that you are not in lose their rights.")
	}

	for r.Confirm {
		text, err := r.Ask(ctx, "Are these the right owners: yes or no?")
		if err != nil {
			return err
		}
		if confirmed, err := human.ParseSwitch(text); err != nil || text == "" {
			continue
		} else if confirmed {
			return nil
		}
		return cli.Hint(fault.New(opRestore, fault.Refused, "nothing was restored"),
			"%s, and repeat the command as root", advice)
	}
	return nil
}

// ownersText has a line for each folder, and for one file of each owner.
func (r *restoreRun) ownersText(topEntries []resticEntry) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	seen := map[[2]int]bool{}
	fmt.Fprint(table, "  PATH\tOWNER\tGROUP\tMODE")
	for _, e := range topEntries {
		if ids := [2]int{e.UID, e.GID}; e.Type != "dir" && seen[ids] {
			continue
		} else if e.Type != "dir" {
			seen[ids] = true
		}
		owner := cmp.Or(accountName(userOf(e.UID)), "no account yet")
		group := cmp.Or(accountName(groupOf(e.GID)), "no group yet")
		fmt.Fprintf(table, "\n  %s\t%s (%d)\t%s (%d)\t%03o", cli.Printable(path.Join(r.target(), e.Path)),
			owner, e.UID, group, e.GID, e.Mode.Perm())
	}
	table.Flush()
	return text.String()
}
