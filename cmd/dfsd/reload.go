package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

const (
	upSocket     = "up.sock" // in the data directory; `dfsd up` answers there
	reloadWithin = 80 * time.Second
)

func reloadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "reload",
		Short: "start the installed version with the current settings, while programs keep running",
		Long: `reload replaces the processes of the running peer, and keeps its mount. Programs see a pause and no
error, and keep their locks. Tasks on this machine restart. Before Linux 6.9, calls that wait for a lock fail.

If the reload is refused, the peer runs on as before. The exit code is 4 if only a restart can do the job: on Windows,
from a version without reload, and for another mount point.`,
		Args: cobra.NoArgs,
	}
	c.Flags().String("data", "", "the peer's data directory (default: the user's)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		data, err := cli.ExistingData(c.Flags(), os.LookupEnv)
		if err != nil {
			return err
		}
		if err := mayControl("reload", data); err != nil {
			return err
		}
		if !runs(data) {
			return cli.Hint(fault.New("reload", fault.NotExist, "no peer runs in %s", data), "%s",
				cli.StartCommand(data))
		}
		return reloadPeer(c.Context(), c.OutOrStdout(), data)
	}
	return c
}

// reloadRequest names a reload, so that its outcome is not confused with that of another.
type reloadRequest struct{ ID int64 }

// reloadOutcome is the answer of the new `dfsd up`.
type reloadOutcome struct {
	Version string
	Serves  bool
}

// upClient returns a client of the `dfsd up` that runs in data.
func upClient(data string) *localrpc.Client {
	return localrpc.NewClient(localrpc.Options{Host: "dfsd", Server: "dfsd up", AnswerMax: 1 << 20,
		Dial: func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, data, upSocket) }})
}

// reloadPeer reloads the peer that runs in data. It returns fault.Refused if the peer needs a restart instead.
func reloadPeer(ctx context.Context, out io.Writer, data string) error {
	if runtime.GOOS != "linux" {
		return needsRestart(data, "only on Linux can a mount outlive its daemon")
	}
	ctx, cancel := context.WithTimeout(ctx, reloadWithin)
	defer cancel()
	if !upAnswers(ctx, data) {
		return needsRestart(data, "the running version cannot reload")
	}
	ask := reloadRequest{time.Now().UnixNano()}
	if err := upClient(data).Ask(ctx, "reload", ask, nil); err != nil {
		return err
	}
	var done reloadOutcome
	for {
		err := upClient(data).Ask(ctx, "reloaded", ask, &done)
		switch {
		case err == nil && done.Serves:
			fmt.Fprintf(out, "reloaded the peer in %s: dfs %s\n", cli.Printable(data), done.Version)
			return nil
		case err == nil:
			fmt.Fprintf(out, "reloaded the peer in %s: dfs %s; it does not serve yet\nnext: dfsctl status\n",
				cli.Printable(data), done.Version)
			return nil
		case !runs(data):
			return cli.Hint(fault.New("reload", fault.Other, "the peer has ended; its log has the cause"), "%s",
				cli.StartCommand(data))
		case !errors.Is(err, fault.NotExist) && !errors.Is(err, fault.Unreachable), !clock.Sleep(ctx, readyPoll):
			return err
		}
	}
}

// upAnswers reports whether `dfsd up` has its socket. That is missing for a moment at the start, and in a reload.
func upAnswers(ctx context.Context, data string) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for {
		if c, err := localrpc.Dial(ctx, data, upSocket); err == nil {
			return c.Close() == nil
		}
		if !clock.Sleep(ctx, readyPoll) {
			return false
		}
	}
}

const runsOn = "; the peer runs on as before"

func needsRestart(data, why string) error {
	return cli.Hint(fault.New("reload", fault.Refused, "%s%s", why, runsOn),
		"restart it, which ends open files: %s", mountAgain(data))
}
