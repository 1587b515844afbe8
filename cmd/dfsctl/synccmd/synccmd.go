// Package synccmd has the commands of dfsctl sync, and the part of dfsctl status about synced folders. Package syncer
// runs the folders, and fs/synced decides what travels.
package synccmd

import (
	"io"

	"github.com/spf13/cobra"
)

// ProgressLineFactory returns the functions that show and remove a line of progress.
type ProgressLineFactory func(io.Writer) (show func(text string), remove func())

// Command returns dfsctl sync.
func Command(progress ProgressLineFactory) *cobra.Command {
	return withSubcommands(&cobra.Command{
		Use:   "sync",
		Short: "sync a local directory with the drive, for offline work",
	}, progress)
}
