package upsocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/worker"
)

const (
	jobNamesMax     = 10
	jobPollInterval = 500 * time.Millisecond
)

// listJobs joins the first names of jobs.
func listJobs(jobs []string) string {
	text := strings.Join(jobs[:min(len(jobs), jobNamesMax)], ", ")
	if len(jobs) > jobNamesMax {
		text += fmt.Sprintf(" and %d more", len(jobs)-jobNamesMax)
	}
	return cli.Printable(text)
}

// StopJobs ends the tasks of the peer in data for a reload, and names them. The caller must then end the sidecar, which
// also ends the tasks if this request has failed.
func StopJobs(ctx context.Context, data string) string {
	ctx, cancel := context.WithTimeout(ctx, worker.ReloadGraceMax+RequestTimeout)
	defer cancel()

	// A sidecar that hangs would otherwise hold the reload up for the longest grace.
	jobs, _ := pauseTaking(ctx, data)
	if len(jobs) == 0 {
		return ""
	}
	_ = control.NewClient(data).Ask(ctx, worker.StopForReloadVerb, struct{}{}, &jobs)
	return listJobs(jobs)
}

func pauseTaking(ctx context.Context, data string) (jobs []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err = control.NewClient(data).Ask(ctx, worker.PauseTakingVerb, struct{}{}, &jobs)
	return jobs, err
}

// PrintRestartedJobs prints a result of StopJobs.
func PrintRestartedJobs(out io.Writer, jobs string) {
	if jobs != "" {
		fmt.Fprintf(out, "restarting tasks: %s\n", jobs)
	}
}

// AwaitJobs returns when the peer in data runs no tasks. It takes no new ones meanwhile, and for some seconds more.
func AwaitJobs(ctx context.Context, progress io.Writer, data string) error {
	announced := false
	for wasIdle := false; ; {
		jobs, err := pauseTaking(ctx, data)
		switch {
		case errors.Is(err, fault.Unreachable): // no task runs without a sidecar
			return nil
		case err != nil:
			return cli.Hint(fault.Wrap("wait for tasks", err), "nothing was changed; try again, or without --wait")
		case len(jobs) == 0 && wasIdle: // the first answer lacks a task that was just being taken
			return nil
		case len(jobs) > 0 && !announced:
			fmt.Fprintf(progress, "waiting for tasks: %s; this machine takes no others meanwhile\n", listJobs(jobs))
			announced = true
		}
		wasIdle = len(jobs) == 0
		clock.Sleep(ctx, jobPollInterval)
	}
}
