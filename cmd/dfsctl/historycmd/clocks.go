package historycmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
)

// clockCheckTimeout limits the wait for a note about clocks.
const clockCheckTimeout = 3 * time.Second

// PrintClockProblem names the peers whose clocks differ, if there are any.
func PrintClockProblem(w io.Writer, status admin.Status) {
	if problem := status.Cluster.ClockProblem; problem != "" {
		fmt.Fprintf(w, "note: %s; changes get the time of the machine that makes them, so a restore may miss them\n",
			cli.Printable(problem))
	}
}

// warnOfClockProblem ends a restore. A wrong clock can be the reason why it has found nothing, or not all. The note
// goes to the standard error, so that it also accompanies JSON and errors.
func warnOfClockProblem(c *cobra.Command, client *admin.Client) {
	ctx, cancel := context.WithTimeout(c.Context(), clockCheckTimeout)
	defer cancel()
	st, err := client.Status(ctx)
	if err == nil {
		PrintClockProblem(c.ErrOrStderr(), st)
	}
}
