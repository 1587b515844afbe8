// Package historycmd has the commands of dfsctl for earlier states of files: versions, restore, trash and snapshot. It
// also prints the parts of dfsctl status about them.
//
// The daemon restores versions and entries of the trash (fs/history). Only snapshot restore copies files itself,
// through the mount and with the user's rights (cmd/internal/copying/restore).
package historycmd

import (
	"github.com/spf13/cobra"

	"dfs/cmd/dfsctl/locate"
)

// commands is the state that the commands share.
type commands struct {
	*locate.Locator
}

// Commands returns dfsctl versions, restore, trash and snapshot.
func Commands(locator *locate.Locator) []*cobra.Command {
	x := &commands{locator}
	return []*cobra.Command{x.versionsCmd(), x.restoreCmd(), x.trashCmd(), x.snapshotCmd()}
}
