package upsocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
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

// BeginHandover prepares the tasks of the peer in data for the replacement of its daemon.
func BeginHandover(ctx context.Context, data string) error {
	err := tellSidecar(ctx, data, worker.BeginHandoverVerb)
	if errors.Is(err, fault.Unreachable) { // no task runs without a sidecar
		return nil
	}
	return err
}

// CancelHandover undoes BeginHandover.
func CancelHandover(ctx context.Context, data string) {
	_ = tellSidecar(ctx, data, worker.CancelHandoverVerb) // a handover also ends by itself
}

func tellSidecar(ctx context.Context, data, verb string) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	return control.NewClient(data).Ask(ctx, verb, struct{}{}, &control.Done{})
}

// ReloadPlan says what a reload or a change of settings would do.
type ReloadPlan struct {
	KeepsTasks bool // running tasks go on, also if the request is refused or needs no reload
}

// TaskPolicy says what happens to running tasks that a reload would restart. With neither Wait nor Now, the reload is
// refused.
type TaskPolicy struct {
	Wait     bool      // they finish first
	Now      bool      // they restart
	Progress io.Writer // is told of the wait
	Advice   string    // the next step after a refusal
}

// Apply returns when the peer in data may be asked for change, or for a plain reload if change is empty. The peer may
// take no new tasks from then on, so the caller must call resume after its request.
func (p TaskPolicy) Apply(ctx context.Context, data string, change peerconf.SettingsChange) (resume func(), err error) {
	if p.Now || keepsTasks(ctx, data, change) {
		return func() {}, nil
	}

	resume = func() {
		_ = tellSidecar(context.WithoutCancel(ctx), data, worker.ResumeTakingVerb) // the pause also ends by itself
	}
	if err := p.awaitJobs(ctx, data); err != nil {
		resume()
		return nil, err
	}
	return resume, nil
}

// keepsTasks asks `dfsd up` for its plan. A change of only the task limits needs no reload.
func keepsTasks(ctx context.Context, data string, change peerconf.SettingsChange) bool {
	names := change.Names()
	if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !peerconf.IsTaskLimit(name) }) {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, ReloadTimeout)
	defer cancel()
	var plan ReloadPlan
	return peerconf.UpClient(data).PostJSON(ctx, "plan", change, &plan) == nil && plan.KeepsTasks
}

// awaitJobs returns when the peer in data runs no tasks. The package's script looks for the words "would restart" in
// its refusal.
func (p TaskPolicy) awaitJobs(ctx context.Context, data string) error {
	announced := false
	for wasIdle := false; ; {
		jobs, err := pauseTaking(ctx, data)
		switch {
		case ctx.Err() != nil:
			return cli.Hint(fault.New("reload", fault.Canceled, "the wait for tasks was interrupted%s", RunsOnSuffix),
				"the same command again, when the tasks have finished")
		case errors.Is(err, fault.Unreachable): // no task runs without a sidecar
			return nil
		case err != nil:
			return cli.Hint(fault.New("reload", fault.Busy, "the control plane does not list its tasks (%s)%s",
				fault.Text(err), RunsOnSuffix), "try again, or with --now, which restarts them")
		case len(jobs) == 0 && wasIdle: // the first answer lacks a task that was just being taken
			return nil
		case len(jobs) > 0 && !p.Wait:
			return cli.Hint(fault.New("reload", fault.Busy, "this would restart running tasks: %s%s", listJobs(jobs),
				RunsOnSuffix), "%s", p.Advice)
		case len(jobs) > 0 && !announced:
			fmt.Fprintf(p.Progress, "waiting for tasks: %s; this machine takes only their children meanwhile\n"+
				"Ctrl-C leaves the peer as it was\n", listJobs(jobs))
			announced = true
		}
		wasIdle = len(jobs) == 0
		clock.Sleep(ctx, jobPollInterval)
	}
}
