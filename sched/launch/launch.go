// Package launch connects sched/worker, which knows the cluster, with sched/runner, which knows only this machine. It
// translates a worker.Job into a runner.Job, and the runner's Outcome into the plane.Ending that goes into the log. It
// also lets the task's program call the control plane (control.Host), for example to read a shared key.
package launch

import (
	"cmp"
	"context"
	"math"
	"path"
	"path/filepath"
	"slices"
	"time"

	"dfs/cluster/fault"
	"dfs/net/bytetext"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/runner"
	"dfs/sched/worker"
)

// Launcher is a worker.Launcher.
type Launcher struct {
	runner  *runner.Runner
	service *control.Service
}

var _ worker.Launcher = (*Launcher)(nil)

// New makes a Launcher whose programs can call s.
func New(r *runner.Runner, s *control.Service) *Launcher { return &Launcher{r, s} }

// Runtimes implements worker.Launcher.
func (s *Launcher) Runtimes() (names []string) {
	for _, a := range s.runner.Abilities() {
		if a.Missing == "" {
			names = append(names, a.Runtime)
		}
	}
	if len(names) > 0 {
		names = append(names, runner.Auto)
	}
	return names
}

// Start implements worker.Launcher.
func (s *Launcher) Start(ctx context.Context, j worker.Job) (worker.Process, error) {
	t := j.Task
	if t.OnDrive() && j.Mount == "" {
		return nil, fault.New("task", fault.Unsupported, "the drive is not mounted on this peer")
	}
	orders, env := t.RunOptions()
	host := s.service.NewHost(j)
	job := runner.Job{
		ID: j.ID, User: t.Owner, Runtime: t.Runtime, Command: t.Command,
		Code:  runner.Code{Name: t.Name, Program: j.Program, Function: t.Function, Args: t.Args, Restored: j.Restored},
		View:  view(j, env, orders.As),
		Grace: orders.Grace, Network: t.Network, Host: host,
		Limits: runner.Limits{Time: time.Duration(t.Timeout), CPU: time.Duration(t.CPU), Memory: t.Memory,
			Output: t.Output},
		Stdout: j.Output.Writer(worker.Stdout), Stderr: j.Output.Writer(worker.Stderr),
	}
	if job.Limits.CPU >= control.Unlimited {
		job.Limits.Steps = math.MaxUint64
	}
	if j.Feed != nil {
		job.Stdin = j.Feed
	}
	if t.Columns > 0 {
		job.Terminal = &runner.Size{Columns: uint16(t.Columns), Rows: uint16(t.Rows)}
	}
	p, err := s.runner.Start(ctx, job)
	if err != nil {
		return nil, err
	}
	if job.Terminal != nil && j.Feed != nil {
		// Resize fails only if the program has ended.
		j.Feed.Resized(func(columns, rows uint16) { _ = p.Resize(runner.Size{Columns: columns, Rows: rows}) })
	}
	return process{p, host, j.Feed}, nil
}

// view returns the directories and variables that the program of j sees.
func view(j worker.Job, env []string, as *plane.Identity) runner.View {
	t := j.Task
	v := runner.View{Env: env, As: (*runner.Identity)(as)}
	if j.Mount != "" {
		// The program finds the drive at the submitter's mount point, or at this peer's if the submitter has none.
		drive := runner.Bind{Host: j.Mount, Inside: cmp.Or(t.Mount, filepath.ToSlash(j.Mount)), Writable: true}
		if t.OnDrive() {
			v.Binds = []runner.Bind{drive}
		} else if !t.Certain { // Certain is --cached: such a task's result must not depend on the drive
			v.Drive = &drive
		}
	}
	switch { // without a working directory, start in the directory of the first input, or else in the output directory
	case t.Dir != "":
		v.Dir = bytetext.Text(path.Join(t.Mount, t.Dir))
	case len(t.Reads) > 0:
		v.Dir = bytetext.Text(path.Join(t.Mount, t.Reads[0]))
	case j.Out != "":
		v.Dir = bytetext.Text(path.Join(t.Mount, j.Out))
	}
	if j.Out != "" {
		v.Env = append(slices.Clip(v.Env), "DFS_OUT="+path.Join(t.Mount, j.Out))
	}
	return v
}

var (
	_ worker.Process         = process{}
	_ worker.RuntimeReporter = process{}
	_ worker.Signaler        = process{}
)

// process is a runner.Process with the methods of worker.Process.
type process struct {
	*runner.Process
	host *control.Host
	feed *worker.Feed
}

// Signal implements worker.Signaler.
func (p process) Signal(name string) error {
	s, ok := runner.SignalOf(name)
	if !ok {
		return fault.New("signal", fault.Invalid, "there is no signal %q", name)
	}
	return p.Process.Signal(s)
}

// LackedRuntime implements worker.RuntimeReporter.
func (p process) LackedRuntime() bool { return p.Process.Wait().LackedRuntime }

// Wait implements worker.Process.
func (p process) Wait() plane.Ending {
	o := p.Process.Wait()
	p.host.Close()
	if p.feed != nil && o.Cause == runner.Killed {
		o.Err = cmp.Or(p.feed.Lost(), o.Err)
	}
	return plane.Ending{Cause: o.Cause.String(), ExitCode: int64(o.ExitCode), Result: o.Result, Error: o.Err,
		Used: int64(o.CPU), Peak: o.MemoryPeak, Repeatable: o.Repeatable}
}
