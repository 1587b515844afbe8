package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/fault"
)

func (x *app) waitCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait ready|healthy|durable PATH",
		Short: "wait for a ready mount, healthy cluster or durable file",
		Long: `Wait until the given state is reached, or exit with code 5 after --timeout.

  ready         this mount serves reads and writes; also waits for a daemon that is starting
  healthy       all members are online, the number of voters is right, and all data is placed as
                its layout requires
  durable PATH  all data of PATH is synced to the peers, machines and zones that its layout
                requires, and its metadata is on two peers (one is enough with copies=1); an
                offline peer does not lower the requirement, but replicas that it synced
                earlier still count

Run "wait durable" on the machine that wrote the data. It cannot see an offline machine's unsent changes, and may miss
data in files that are open on another machine. After you give a directory an erasure-coded layout, run
"dfsctl layout convert" first, or the wait may last an hour.`,
		Example: `  dfsctl wait durable ~/dfs/photos --timeout 10m`,
		Args:    cobra.RangeArgs(1, 2),
	}

	timeout := human.Timeout.Flag(c.Flags(), "timeout", "60s", "how long to wait; 0: forever")
	c.RunE = func(c *cobra.Command, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		if (len(args) == 2) != (args[0] == admin.WaitDurable) || (args[0] != admin.WaitReady &&
			args[0] != admin.WaitHealthy && args[0] != admin.WaitDurable) {
			return fault.New("wait", fault.Invalid, "wait for ready, healthy or durable PATH")
		}

		client := (*admin.Client)(nil)
		path := ""
		if len(args) == 2 {
			client, path, err = x.ResolvePath(c, args[1])
		} else {
			client, err = x.Client(c)
		}
		if err != nil {
			return err
		}

		if path == "/" && !x.json {
			announceScrub(c, client)
		}
		stopReporting := reportStoppedDaemon(c, client)
		err = waitFor(c.Context(), client, args[0], path, waitLimit)
		stopReporting()
		if err != nil && args[0] == admin.WaitHealthy {
			err = addUnmetLayoutsHint(c.Context(), client, err)
		}
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		doc := struct {
			Schema int    `json:"schema"`
			State  string `json:"state"`
		}{admin.Schema, args[0]}
		return x.printResult(c, doc, func(w io.Writer) { fmt.Fprintln(w, args[0]) })
	}
	return c
}

// announceScrub tells of a scrub that wait durable has to await, because it may take hours.
func announceScrub(c *cobra.Command, client *admin.Client) {
	ctx, cancel := context.WithTimeout(c.Context(), time.Second)
	defer cancel()
	if st, err := client.Status(ctx); err == nil && st.Cluster.Unverified != "" {
		fmt.Fprintf(c.ErrOrStderr(), "waiting: %s\n", st.Cluster.Unverified)
	}
}

// reportStoppedDaemon prints one note if the daemon is silent for some seconds before stop is called.
func reportStoppedDaemon(c *cobra.Command, client *admin.Client) (stop func()) {
	return cli.ReportStall(c.Context(), c.ErrOrStderr(), func(ctx context.Context) string {
		switch _, err := client.Status(ctx); fault.KindOf(err) {
		case fault.NotExist, fault.Unreachable, fault.Timeout:
			return cli.StoppedPeerNote(client.Data())
		}
		return ""
	})
}

const (
	waitPollInterval = 100 * time.Millisecond
	reasonGrace      = time.Second // after the timeout, for a busy daemon to say what it was waiting for
)

// waitFor asks the daemon to wait for a state. If no daemon answers, or it ends meanwhile, waitFor tries again until
// the time is over.
func waitFor(ctx context.Context, client *admin.Client, state, path string, timeout time.Duration) error {
	answerTimeout := timeout
	if timeout > 0 {
		answerTimeout += reasonGrace
	}
	answerCtx, cancelAnswer := withOptionalTimeout(ctx, answerTimeout)
	defer cancelAnswer()
	ctx, cancel := withOptionalTimeout(ctx, timeout)
	defer cancel()

	var lastErr error
	for {
		_, err := client.Status(ctx)
		timeLeft := time.Duration(0)
		if end, ok := ctx.Deadline(); ok {
			timeLeft = max(time.Until(end), time.Millisecond)
		}

		if err == nil {
			requestStart := time.Now()
			err = client.Wait(answerCtx, state, path, timeLeft)

			// A timeout that comes before the time is over is not the end of this wait, so the request is repeated.
			shouldRetry := fault.KindOf(err) == fault.Timeout && (timeLeft == 0 || time.Since(requestStart) < timeLeft)
			if fault.KindOf(err) != fault.Unreachable && !shouldRetry {
				return err
			}
		}

		// The last try may fail only because its time is short.
		if lastErr == nil || timeLeft > waitPollInterval || timeout <= 0 {
			lastErr = err
		}
		if !clock.Sleep(ctx, waitPollInterval) {
			return fault.New("wait "+state, fault.Timeout, "%v", lastErr)
		}
	}
}
