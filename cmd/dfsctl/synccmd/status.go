package synccmd

import (
	"fmt"
	"io"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/synced"
)

// unsentAfter is the time after which status mentions a file. Most files wait only until their program closes them.
const unsentAfter = time.Hour

// SyncedFoldersStatus has the synced folders of the user who runs dfsctl status, also through sudo.
type SyncedFoldersStatus struct {
	Folders []syncer.FolderStatus `json:"synced_folders,omitempty"`
	Problem string                `json:"synced_folders_problem,omitempty"` // for people: why some are not listed
}

// Print writes a line for each matter that needs the user.
func (s SyncedFoldersStatus) Print(w io.Writer, now time.Time) {
	if s.Problem != "" {
		fmt.Fprintf(w, "synced folders: %s (dfsctl sync list)\n", s.Problem)
	}
	for _, r := range s.Folders {
		printLine := func(format string, args ...any) {
			fmt.Fprintf(w, "synced folder %s %s (dfsctl sync list)\n", displayPath(r.Local),
				fmt.Sprintf(format, args...))
		}
		if r.Reason != "" {
			printLine("is %s: %s", r.State, r.Reason)
		}
		if n := len(r.Conflicts); n > 0 {
			printLine("has %s, such as %s", cli.Count(n, "conflict"), cli.Printable(r.Conflicts[0]))
		}
		if r.StuckCount == 0 || len(r.Stuck) == 0 || r.State == synced.Offline {
			continue
		}
		if oldest := r.Stuck[0]; now.Sub(oldest.Since) >= unsentAfter {
			printLine("has %s; %s has waited for over an hour: %s", cli.Count(r.StuckCount, "unsent file"),
				cli.Printable(oldest.Path), oldest.Reason)
		}
	}
}

func displayPath(path string) string { return cli.Printable(peerconf.AbbreviateHome(path)) }
