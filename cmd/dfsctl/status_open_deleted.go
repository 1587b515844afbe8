package main

import (
	"fmt"
	"io"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/plural"
)

const openDeletedShownMax = 5

// printOpenDeletedFiles lists the largest deleted files that programs keep open, if there are any.
func printOpenDeletedFiles(w io.Writer, open admin.OpenDeletedFiles, p locate.DrivePath) {
	if open.Count == 0 {
		return
	}
	fmt.Fprintf(w, "%s still open, so %s cannot be freed; lsof +L1 on the machine shows the program\n",
		plural.Count(open.Count, "deleted file is", "deleted files are"), cluster.FormatBytes(open.Bytes))

	shown := open.Files[:min(len(open.Files), openDeletedShownMax)]
	for _, f := range shown {
		name := fmt.Sprint("inode ", f.Ino)
		if f.Path != "" {
			name = p.DisplayPath(f.Path)
		}
		fmt.Fprintf(w, "  %s, %s, open on %s\n", name, cluster.FormatBytes(f.Bytes),
			cli.Printable(strings.Join(f.Peers, ", ")))
	}

	switch more := open.Count - len(shown); {
	case more > 0 && len(shown) < openDeletedShownMax:
		fmt.Fprintf(w, "  %d not shown, for lack of rights; dfsctl status names them to their owners and root\n", more)
	case more > 0:
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}
