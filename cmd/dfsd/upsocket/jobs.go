package upsocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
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

// StopJobs ends the tasks of the peer in data for a reload. If there are any, it first passes their names to announce.
// The caller must then end the sidecar, which also ends the tasks if this request has failed.
func StopJobs(ctx context.Context, data string, announce func(jobs string)) {
	ctx, cancel := context.WithTimeout(ctx, worker.ReloadGraceMax+RequestTimeout)
	defer cancel()

	// A sidecar that hangs would otherwise hold the reload up for the longest grace.
	jobs, _ := pauseTaking(ctx, data)
	if len(jobs) == 0 {
		return
	}

	announce(listJobs(jobs))
	_ = control.NewClient(data).Ask(ctx, worker.StopForReloadVerb, struct{}{}, &control.Done{})
}

func pauseTaking(ctx context.Context, data string) (jobs []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err = control.NewClient(data).Ask(ctx, worker.PauseTakingVerb, struct{}{}, &jobs)
	return jobs, err
}

// WatchRestartedJobs prints the tasks that a reload ends, without waiting for their grace. Call finish with the Jobs
// of the answer to req, because a quick reload begins between two polls.
func WatchRestartedJobs(ctx context.Context, out io.Writer, data string, req ReloadRequest) (finish func(jobs string)) {
	ctx, cancel := context.WithCancel(ctx)
	var begun ReloadBegun
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for begun.Jobs == "" && clock.Sleep(ctx, ReadyPollInterval) {
			_ = peerconf.UpClient(data).PostJSON(ctx, "jobs", req, &begun) // the next poll asks again
		}
		printRestartedJobs(out, begun.Jobs)
	})

	return func(jobs string) {
		cancel()
		watcher.Wait()
		if begun.Jobs == "" {
			printRestartedJobs(out, jobs)
		}
	}
}

func printRestartedJobs(out io.Writer, jobs string) {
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
