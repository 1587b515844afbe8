package historycmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

func (x *commands) versionsCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "versions FILE",
		Short: "list a file's earlier versions",
		Long: `List the earlier versions of FILE in the trash and snapshots, newest first. "dfsctl restore" brings
one back.

FILE need not exist any more, and you see only versions that you may read. REPLACED BY shows the user and peer that
replaced or removed a version in the trash, not its author.

Programs that append or write in place, such as databases and scp, leave no versions, so only snapshots protect their
files.`,
		Example: "  dfsctl versions ~/dfs/letter.odt",
		Args:    cobra.ExactArgs(1),
	}

	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, _ []string) error {
		doc, err := p.Client.Versions(c.Context(), admin.VersionAsk{Path: admin.Path(p.Path), Within: "/"})
		if err != nil {
			return addDesktopTrashHint(c.Context(), p, err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			printFileVersions(w, p, doc)
			if doc.Total > 0 {
				printRestoreHint(c.Context(), w, p, doc)
			}
			if doc.Present == nil {
				printDesktopTrashNote(w, p)
			}
		})
	})
	return c
}

// printRestoreHint suggests the newest version. After a failed save that may be a fragment, so a held text comes first.
func printRestoreHint(ctx context.Context, w io.Writer, p locate.DrivePath, doc admin.FileVersions) {
	id := doc.Versions[0].ID
	if held, ok := heldTextID(ctx, p.Client, doc); ok {
		id = held
		fmt.Fprintf(w, "note: %s has the contents from before a failed save\n", id)
	}
	fmt.Fprintf(w, "to get one back: dfsctl restore %s --id %s\n", cli.ShellQuote(p.LocalPath(doc.Path)), id)
}

func printFileVersions(w io.Writer, p locate.DrivePath, doc admin.FileVersions) {
	if doc.Total == 0 {
		fmt.Fprintf(w, "%s has no earlier versions that you may read\n", p.DisplayPath(doc.Path))
		fmt.Fprintln(w, "note: appends, scp and writes in place leave none, nor does a folder whose trash is off")
		fmt.Fprintln(w, "note: a move into or out of a shared folder or a quota leaves them at the old path")
		fmt.Fprintln(w, "note: to read other people's versions, you must be able to change their folder")
	} else {
		printVersionsTable(w, p, doc)
	}
	printExcludedDirs(w, p, doc.LeftOut...)
}

func printVersionsTable(w io.Writer, p locate.DrivePath, doc admin.FileVersions) {
	fmt.Fprintf(w, "%s has %s\n", p.DisplayPath(doc.Path), cli.Count(doc.Total, "earlier version"))
	fmt.Fprintln(w, "SAVED\tSIZE\tID\tREPLACED BY\tKEPT")
	if now := doc.Present; now != nil {
		fmt.Fprintf(w, "%s\t%s\t-\t-\tas the present file\n", formatLocalTime(now.Saved), cluster.FormatBytes(now.Size))
	}

	for _, v := range doc.Versions {
		var kept []string
		if !v.Expires.IsZero() {
			kept = append(kept, "until "+v.Expires.Local().Format("2006-01-02 15:04"))
		}
		if v.Snapshot != "" {
			kept = append(kept, "in the snapshot "+cli.Printable(v.Snapshot))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", formatLocalTime(v.Saved), cluster.FormatBytes(v.Size), v.ID, v.By,
			strings.Join(kept, ", and "))
	}
	if older := doc.Total - len(doc.Versions); older > 0 {
		fmt.Fprintf(w, "and %d older ones, which dfsctl restore --at reaches\n", older)
	}
}
