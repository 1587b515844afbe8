package upsocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/fault"
)

// OnlyLinux is the reason why other systems refuse a reload.
const OnlyLinux = "only on Linux can a mount outlive its daemon"

// ReloadRequest names a reload, so that its outcome is not confused with that of another.
type ReloadRequest struct{ ID int64 }

// ReloadBegun is the answer to a ReloadRequest.
type ReloadBegun struct {
	Jobs string // names the tasks that the reload ends
}

// ReloadOutcome is the answer of the new `dfsd up`.
type ReloadOutcome struct {
	Version string
	Serves  bool
}

// ReloadRollbackReason says why the peer runs with the settings from before a reload.
type ReloadRollbackReason struct{ Why, Next string }

// ReportFailure tells `dfsd up` why its daemon ends.
func ReportFailure(data string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	failure := ReloadRollbackReason{fault.Text(err), fault.NextStep(err)}
	_ = peerconf.UpClient(data).PostJSON(ctx, "failed", failure, nil) // it is logged
}

// Reload reloads the peer that runs in data. It returns fault.Refused if the peer needs a restart instead.
func Reload(ctx context.Context, out io.Writer, data string, tasks TaskPolicy) error {
	if runtime.GOOS != "linux" {
		return cannotReloadError(ctx, data, OnlyLinux)
	}
	if !IsListening(ctx, data) {
		return cannotReloadError(ctx, data, "the running version cannot reload")
	}

	resume, err := tasks.Apply(ctx, data, peerconf.SettingsChange{})
	if err != nil {
		if refusal := floorRefusal(ctx, data); errors.Is(refusal, fault.Invalid) {
			return refusal // ending the tasks would not help
		}
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, ReloadTimeout)
	defer cancel()
	req := ReloadRequest{time.Now().UnixNano()}
	var begun ReloadBegun
	finishWatch := WatchRestartedJobs(ctx, out, data, req)
	err = peerconf.UpClient(data).PostJSON(ctx, "reload", req, &begun)
	resume()
	finishWatch(begun.Jobs)
	if err != nil {
		return err
	}
	return AwaitReload(ctx, out, data, req)
}

// floorRefusal returns the refusal of a reload if CheckFloor fails, and otherwise nil.
func floorRefusal(ctx context.Context, data string) error {
	err := CheckFloor(ctx, data)
	if err == nil {
		return nil
	}
	return cli.Hint(fault.New("reload", fault.KindOf(err), "%s%s", Cause(err), RunsOnSuffix), "%s", fault.NextStep(err))
}

// cannotReloadError returns the refusal for a peer that has no reload. It asks for a restart only if the peer would
// serve afterwards.
func cannotReloadError(ctx context.Context, data, why string) error {
	if err := floorRefusal(ctx, data); err != nil {
		return err
	}
	return NeedsRestartError(data, why)
}

// Cause returns the text of an error without the name of the command.
func Cause(err error) string { return strings.TrimPrefix(fault.Text(err), "reload: ") }

// AwaitReload waits for the outcome of a reload that has begun.
func AwaitReload(ctx context.Context, out io.Writer, data string, req ReloadRequest) error {
	var outcome ReloadOutcome

	// The socket is missing for a moment, and the old program still answers that it has not been reloaded.
	for {
		err := peerconf.UpClient(data).PostJSON(ctx, "reloaded", req, &outcome)
		switch {
		case err == nil && outcome.Serves:
			fmt.Fprintf(out, "reloaded the peer in %s: dfs %s\n", cli.Printable(data), outcome.Version)
			return nil
		case err == nil:
			fmt.Fprintf(out, "reloaded the peer in %s: dfs %s; it is not ready yet\nnext: dfsctl status\n",
				cli.Printable(data), outcome.Version)
			return nil
		case !peerdir.IsRunning(data):
			return cli.Hint(fault.New("reload", fault.Other, "the peer was stopped or has failed; see its log"), "%s",
				peerconf.StartCommand(data))
		case !errors.Is(err, fault.NotExist) && !errors.Is(err, fault.Unreachable),
			!clock.Sleep(ctx, ReadyPollInterval):
			return err
		}
	}
}

// RunsOnSuffix ends the text of a refusal, unless the peer is stopping.
const RunsOnSuffix = "; the peer runs on as before"

// NeedsRestartError returns the refusal of a reload whose job only a restart can do.
func NeedsRestartError(data, why string) error {
	return cli.Hint(fault.New("reload", fault.Refused, "%s%s", why, RunsOnSuffix),
		"restart it, which ends open files: %s", peerdir.RemountHint(data))
}
