package backup

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"text/tabwriter"

	"dfs/cluster/people/nss"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/human"
	"dfs/net/fault"
)

// confirmOwners shows who would get the top of a run, and asks. A backup has only numbers, which may be those of other
// people on this machine.
func (r *restoration) confirmOwners(ctx context.Context, tool *restic, files saved) error {
	var top []entry
	if r.Top != nil {
		top = append(top, entry{Type: "dir", UID: r.Top.UID, GID: r.Top.GID, Mode: fs.FileMode(r.Top.Mode)})
	}
	if !r.Empty || !r.sameRun {
		if err := tool.list(ctx, func(e entry) { top = append(top, e) }, files.ID, "/"); err != nil {
			return err
		}
	}
	if os.Geteuid() == 0 {
		r.Note("Files belong to numbers. On this machine, these accounts would get them:\n" + r.ownersText(top))
	} else {
		r.Note("All files would belong to you, because only root restores owners.")
	}
	for {
		text, err := r.Ask(ctx, "Are these the right owners: yes or no?")
		if err != nil {
			return err
		}
		if right, err := human.ParseSwitch(text); err != nil || text == "" {
			continue
		} else if right {
			return nil
		}
		return cli.Hint(fault.New(opRestore, fault.Refused, "nothing was restored"),
			"give people their old numbers with usermod -u and groupmod -g, and repeat the command as root")
	}
}

// ownersText has a line for each folder, and for one file of each owner.
func (r *restoration) ownersText(top []entry) string {
	var text strings.Builder
	table, seen := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0), map[[2]int]bool{}
	fmt.Fprint(table, "  PATH\tOWNER\tGROUP\tMODE")
	for _, e := range top {
		if ids := [2]int{e.UID, e.GID}; e.Type != "dir" && seen[ids] {
			continue
		} else if e.Type != "dir" {
			seen[ids] = true
		}
		owner, group := "no account yet", "no group yet"
		if u, err := nss.LookupID(strconv.Itoa(e.UID)); err == nil {
			owner = u.Username
		}
		if g, err := nss.LookupGroupID(strconv.Itoa(e.GID)); err == nil {
			group = g.Name
		}
		fmt.Fprintf(table, "\n  %s\t%s (%d)\t%s (%d)\t%03o", cli.Printable(path.Join(r.target(), e.Path)),
			owner, e.UID, group, e.GID, e.Mode.Perm())
	}
	table.Flush()
	return text.String()
}
