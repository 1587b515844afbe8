package supervisor

import (
	"context"
	"fmt"
	"io"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/clock"
)

// showCopyProgress shows the progress of copying on a terminal until no extent lacks copies. It estimates the remaining
// time from the mean speed since the start.
func showCopyProgress(ctx context.Context, w io.Writer, client *admin.Client, total int64) {
	started := time.Now()
	tick := time.NewTicker(cli.ProgressInterval)
	defer tick.Stop()
	for clock.Await(ctx, tick.C) {
		st, err := client.Status(ctx)
		if err != nil {
			continue
		}
		left := st.Repair.BytesBelowTarget
		total = max(total, left) // programs may continue to write
		fmt.Fprintf(w, "\r%s\x1b[K", cli.ProgressLine(total, left, time.Since(started)))
		if left == 0 {
			fmt.Fprintln(w)
			return
		}
	}
	fmt.Fprintln(w)
}

// catchUpPrinter reports the progress of a peer that starts far behind: one line at first, and one for every ten
// percent.
type catchUpPrinter struct {
	out         io.Writer
	nextPercent int // the next percentage to print
}

func (c *catchUpPrinter) update(st admin.Status) {
	if p := st.Self.CatchUpPercent; p != nil && *p >= c.nextPercent {
		fmt.Fprintln(c.out, st.Self.Reason)
		c.nextPercent = (*p/10 + 1) * 10
	}
}
