package historycmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
)

const failedSavesShownMax = 20

// PrintFailedSavesStatus prints how to restore the held texts, and how to give them up. dfs cannot tell whether a
// shorter save was meant, so it calls no file incomplete.
func PrintFailedSavesStatus(w io.Writer, saves admin.FailedSaves, p locate.DrivePath) {
	if saves.Count == 0 {
		return
	}
	printFailedSaves(w, saves, p)
	fmt.Fprintln(w, "restore first: the old contents can be lost once a file is removed")
	fmt.Fprintln(w, "a restore also undoes later saves; to keep a file as it is now, and delete its earlier versions:")
	fmt.Fprintln(w, "  dfsctl trash empty FILE --yes")
}

// heldTextID returns the ID of the text that the trash holds for a file, if the status names it and doc lists it.
func heldTextID(ctx context.Context, client *admin.Client, doc admin.FileVersions) (id string, ok bool) {
	if doc.Present == nil {
		return "", false
	}
	status, err := client.Status(ctx)
	if err != nil {
		return "", false
	}

	for _, f := range status.FailedSaves.Files {
		if slices.ContainsFunc(doc.Versions, func(v admin.FileVersion) bool { return v.ID == f.ID }) {
			return f.ID, true
		}
	}
	return "", false
}

// printFailedSaves prints the command that restores each file. p has the mount point.
func printFailedSaves(w io.Writer, saves admin.FailedSaves, p locate.DrivePath) {
	fmt.Fprintf(w, "the trash holds the old contents of %s after a failed save; to get them back:\n",
		cli.Count(saves.Count, "file"))

	shown := saves.Files[:min(len(saves.Files), failedSavesShownMax)]
	for _, f := range shown {
		file := cli.ShellQuote(p.LocalPath(f.Path))
		restoredCopy := cli.ShellQuote(p.LocalPath(f.Path + ".restored"))
		switch {
		case saves.NamesRefused:
			fmt.Fprintf(w, "  dfsctl trash restore %s --id %s --to %s\n",
				cli.ShellQuote(p.LocalPath(cmp.Or(f.TrashPath, f.Path))), f.ID, restoredCopy)
		case f.HardLinked: // only a write to the file itself reaches all its names
			fmt.Fprintf(w, "  dfsctl restore %s --id %s --to %s && cp %[3]s %[1]s && rm %[3]s\n", file, f.ID,
				restoredCopy)
		default:
			fmt.Fprintf(w, "  dfsctl restore %s --id %s\n", file, f.ID)
		}
	}

	switch more := saves.Count - len(shown); {
	case more > 0 && len(shown) < failedSavesShownMax:
		fmt.Fprintf(w, "  %d not shown, for lack of rights; dfsctl status names them to their owners and root\n", more)
	case more > 0:
		fmt.Fprintf(w, "  %d more, which appear here once these are restored\n", more)
	}

	if folder := saves.Folder; folder.Count > 0 {
		fmt.Fprintf(w, "to get %d of them back at once, and undo all other changes in their folder since (it asks):\n",
			folder.Count)
		fmt.Fprintf(w, "  dfsctl restore %s --at %s\n", cli.ShellQuote(p.LocalPath(folder.Path)),
			folder.At.Local().Format(time.RFC3339Nano))
	}
}
