package main

import (
	"cmp"
	"fmt"
	"io"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
)

const failedSavesShownMax = 20

// printFailedSaves prints the command that restores each file, if there are any. p has the mount point.
func printFailedSaves(w io.Writer, saves admin.FailedSaves, p drivePathArgument) {
	if saves.Count == 0 {
		return
	}
	fmt.Fprintf(w, "a failed save has left %s incomplete, and the trash holds the old contents; to get them back:\n",
		cli.Count(saves.Count, "file"))

	shown := saves.Files[:min(len(saves.Files), failedSavesShownMax)]
	for _, f := range shown {
		file := cli.ShellQuote(p.localPath(f.Path))
		restoredCopy := cli.ShellQuote(p.localPath(f.Path + ".restored"))
		switch {
		case saves.NamesRefused:
			fmt.Fprintf(w, "  dfsctl trash restore %s --id %s --to %s\n",
				cli.ShellQuote(p.localPath(cmp.Or(f.TrashPath, f.Path))), f.ID, restoredCopy)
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
}
