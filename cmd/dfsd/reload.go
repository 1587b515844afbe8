package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

const reloadWithin = 80 * time.Second

const onlyLinux = "only on Linux can a mount outlive its daemon"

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
		data, err := controlledData(c)
		if err != nil {
			return err
		}
		if !runs(data) {
			return cli.Hint(fault.New("reload", fault.NotExist, "no peer runs in %s", data), "%s", startOrFind(data))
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

// startFailure says why the peer runs with the settings from before a reload.
type startFailure struct{ Why, Next string }

// reportFailure tells `dfsd up` why its daemon ends.
func reportFailure(data string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = cli.UpClient(data).Ask(ctx, "failed", startFailure{fault.Text(err), fault.NextStep(err)}, nil) // it is logged
}

// reloadPeer reloads the peer that runs in data. It returns fault.Refused if the peer needs a restart instead.
func reloadPeer(ctx context.Context, out io.Writer, data string) error {
	if runtime.GOOS != "linux" {
		return needsRestart(data, onlyLinux)
	}
	ctx, cancel := context.WithTimeout(ctx, reloadWithin)
	defer cancel()
	if !upAnswers(ctx, data) {
		return needsRestart(data, "the running version cannot reload")
	}
	ask := reloadRequest{time.Now().UnixNano()}
	if err := cli.UpClient(data).Ask(ctx, "reload", ask, nil); err != nil {
		return err
	}
	return awaitReload(ctx, out, data, ask)
}

// awaitReload waits for the outcome of a reload that has begun.
func awaitReload(ctx context.Context, out io.Writer, data string, ask reloadRequest) error {
	var done reloadOutcome
	for {
		err := cli.UpClient(data).Ask(ctx, "reloaded", ask, &done)
		switch {
		case err == nil && done.Serves:
			fmt.Fprintf(out, "reloaded the peer in %s: dfs %s\n", cli.Printable(data), done.Version)
			return nil
		case err == nil:
			fmt.Fprintf(out, "reloaded the peer in %s: dfs %s; it does not serve yet\nnext: dfsctl status\n",
				cli.Printable(data), done.Version)
			return nil
		case !runs(data):
			return cli.Hint(fault.New("reload", fault.Other, "the peer was stopped or has failed; see its log"), "%s",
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
		if c, err := localrpc.Dial(ctx, data, cli.UpSocket); err == nil {
			return c.Close() == nil
		}
		if !clock.Sleep(ctx, readyPoll) {
			return false
		}
	}
}

// mayReload refuses a reload or a change of settings at the wrong time. The caller holds s.turn.
func (s *supervisor) mayReload(ctx context.Context) error {
	switch {
	case ctx.Err() != nil || s.reloader.due():
		return fault.New("reload", fault.Busy, "the peer is stopping or reloading")
	case s.fresh && !hasIdentity(s.cfg.Data):
	case !s.fresh || s.servesSoon(ctx):
		return nil
	}
	return fault.New("reload", fault.Busy, "the peer has not joined or created its cluster yet")
}

// servesSoon waits a moment for announce, because a script may see earlier that the daemon serves.
func (s *supervisor) servesSoon(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	clock.Await(ctx, s.served)
	return s.ready.Load()
}

func reloadCause(err error) string { return strings.TrimPrefix(fault.Text(err), "reload: ") }

// refusal returns the answer to a refused reload.
func (s *supervisor) refusal(err error) error {
	why, next := reloadCause(err), "dfsctl status, then try again"
	s.log.Warn("a reload was refused", "why", why)
	switch fault.KindOf(err) {
	case fault.Unsupported:
		return needsRestart(s.cfg.Data, why)
	case fault.Invalid:
		next = "correct the setting, then dfsd reload"
	}
	return cli.Hint(fault.New("reload", fault.KindOf(err), "%s%s", why, runsOn), "%s",
		cmp.Or(fault.NextStep(err), next))
}

const runsOn = "; the peer runs on as before"

func needsRestart(data, why string) error {
	return cli.Hint(fault.New("reload", fault.Refused, "%s%s", why, runsOn),
		"restart it, which ends open files: %s", mountAgain(data))
}
