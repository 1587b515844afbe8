// Package launch connects sched/worker, which knows the cluster, with sched/runner, which knows only this machine. It
// translates a worker.Job into a runner.Job, and the runner's Outcome into the plane.Ending that goes into the log. It
// also lets the task's program call the control plane (control.Host), for example to read a shared key.
package launch

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/runner"
	"dfs/sched/slurm"
	"dfs/sched/worker"
)

// Launcher starts the attempts of sched/worker with a runner.Runner.
type Launcher struct {
	runner  *runner.Runner
	service *control.Service

	Trusting bool // the worker may bring trusted jobs; set it before the first call
}

var _ worker.Launcher = (*Launcher)(nil)

// New returns a Launcher that runs programs with r. Their calls to the control plane are served by s.
func New(r *runner.Runner, s *control.Service) *Launcher {
	return &Launcher{runner: r, service: s}
}

// Abilities returns those of the runner, but describes trusted jobs only if there can be any.
func (s *Launcher) Abilities() []runner.RuntimeAvailability {
	abilities := slices.Clone(s.runner.Abilities())
	if !s.Trusting {
		for i := range abilities {
			abilities[i].Trusted = ""
		}
	}
	return abilities
}

// Runtimes implements worker.Launcher.
func (s *Launcher) Runtimes() (names []string) {
	for _, a := range s.runner.Abilities() {
		if a.Missing == "" {
			names = append(names, a.Runtime)
		}
	}

	if !slices.Contains(names, runner.Native) { // python3 needs the same sandbox
		if s.Trusting {
			names = append(names, runner.Native+plane.ForTrusting)
		}
		if s.Trusting && slices.Contains(names, runner.Python) {
			names = append(names, runner.Python+plane.ForTrusting)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name == runner.Python })
	}
	if len(names) > 0 {
		names = append(names, runner.Auto)
	}
	return names
}

// Start implements worker.Launcher.
func (s *Launcher) Start(ctx context.Context, attempt worker.Job) (worker.Process, error) {
	task := attempt.Task
	if task.OnDrive() && attempt.Mount == "" {
		return nil, fault.New("task", fault.Unsupported, "the drive is not mounted on this peer")
	}

	options, env := task.RunOptions()
	// A program without namespaces uses the submitter's mount itself. While that peer stops or starts, its mount point
	// is a directory of the local disk.
	if attempt.Trusted && (s.runner.Bare() || task.NoSandbox) && !isMounted(task.Mount) {
		attempt.Task.Mount = ""
	}
	if mount := attempt.Task.Mount; task.NoSandbox && task.OnDrive() && mount != "" && mount != attempt.Mount &&
		!attempt.Trusted {
		return nil, fault.New("task", fault.Unsupported,
			"outside the sandbox the task needs the drive at %s, but this peer mounts it at %s", mount, attempt.Mount)
	}

	host := s.service.NewHost(attempt)
	job := runner.Job{
		ID:      attempt.ID,
		User:    task.Owner,
		Runtime: task.PlainRuntime(),
		Trusted: attempt.Trusted,
		Command: task.Command,
		Code: runner.Code{
			Name:     task.Name,
			Program:  attempt.Program,
			Function: task.Function,
			Args:     task.Args,
			Restored: attempt.Restored,
		},
		ProgramEnvironment: sandboxView(attempt, env, options),
		Grace:              options.Grace,
		Network:            task.Network,
		Host:               host,
		Limits: runner.Limits{
			Time:   task.TimeLimit(),
			CPU:    time.Duration(task.CPU),
			Memory: task.MemoryLimit(),
			Output: task.Output,
		},
		Stdout: attempt.Output.Writer(worker.Stdout),
		Stderr: attempt.Output.Writer(worker.Stderr),
	}

	job.QuotaTime = time.Duration(task.Quota.Time)
	job.Umask = options.Umask
	job.OpenFiles = runner.FileLimit(options.OpenFiles)
	job.CPUs = int(task.CPUs)
	job.Notes = options.Notes
	job.Slurm = task.Slurm
	job.NoSandbox = task.NoSandbox
	job.Cards = attempt.Cards
	setLogs(&job, attempt)
	job.Path = scriptPath(job.ProgramEnvironment, options.Script)
	job.WatchStdin = options.WatchStdin
	job.MayLoseFiles = mayLoseFiles(&task)
	job.MayLeaveSandbox = options.As != nil && !task.TrustCache && !control.IsFromProtocol(&task)
	job.Reusable = len(task.Same) > 0
	if job.Limits.CPU >= control.Unlimited {
		job.Limits.Steps = math.MaxUint64 // without a limit on CPU time, do not limit the interpreter's steps either
	}
	if job.Drive != nil || len(job.Binds) > 0 {
		job.HomeFlag = options.HomeFlag
	}
	if options.OneStream {
		job.Stderr = job.Stdout
	}
	if attempt.Feed != nil {
		job.Stdin = attempt.Feed
	}
	if task.Columns > 0 {
		job.Terminal = &runner.TerminalSize{Columns: uint16(task.Columns), Rows: uint16(task.Rows)}
	}

	process, err := s.runner.Start(ctx, job)
	if fault.KindOf(err) == fault.Unsupported && s.needsTrust(attempt, runner.Native) {
		return nil, fmt.Errorf("%w; %s", err, plane.OnlyForOwnTasks)
	}
	if err != nil {
		return nil, err
	}

	if job.Terminal != nil && attempt.Feed != nil {
		// Resize fails only if the program has ended.
		attempt.Feed.Resized(func(columns, rows uint16) {
			_ = process.Resize(runner.TerminalSize{Columns: columns, Rows: rows})
		})
	}
	return taskProcess{process, host, attempt.Feed, s.pythonAdvice(attempt, options)}, nil
}

// mayLoseFiles reports whether the files that t leaves in its sandbox are probably scratch: t names its results in
// another way, somebody works in it, or its submitter could not keep them.
func mayLoseFiles(t *plane.Task) bool {
	return t.Out != "" || t.Function != "" || t.TrustCache || t.HasTerminal() || control.IsFromProtocol(t)
}

// pythonAdvice returns the first line for the error of a script that Starlark has run in place of python3, or "".
func (s *Launcher) pythonAdvice(job worker.Job, options plane.RunOptions) string {
	if !strings.HasPrefix(options.WhyStarlark, plane.NoPython) {
		return ""
	}
	remedy := cmp.Or(s.runner.PythonMissing(), "submit it again")
	if s.needsTrust(job, runner.Python) {
		return "the script ran as Starlark; " + plane.OnlyForOwnTasks + "\n"
	}
	return fmt.Sprintf("the script ran as Starlark; to get python3 on %s: %s\n", job.Task.Peer, remedy)
}

// needsTrust reports whether this machine would have a runtime for job if job were trusted.
func (s *Launcher) needsTrust(job worker.Job, runtime string) bool {
	return !job.Trusted && slices.Contains(s.Runtimes(), runtime+plane.ForTrusting)
}

// sandboxView returns the directories and environment variables that the job's program sees, and the user as whom it
// runs.
func sandboxView(job worker.Job, env []string, options plane.RunOptions) runner.ProgramEnvironment {
	task := job.Task
	if task.CPUs > 0 { // of two values of a variable, the later counts
		env = slices.Concat([]string{fmt.Sprint("OMP_NUM_THREADS=", task.CPUs)}, env,
			[]string{fmt.Sprint("DFS_CPUS=", task.CPUs)})
	}
	env = slices.Concat(slurmVariables(&task, env), env)
	if job.Cards != nil {
		env = append(env, job.Cards.Variables()...)
	}
	view := runner.ProgramEnvironment{
		Env:      append([]string{"DFS_PEER=" + task.Peer, "DFS_CPUS=1"}, env...),
		As:       (*runner.Identity)(options.As),
		Hostname: hostname(task.Peer, task.Token),
		PeerName: task.Peer,
		Serial:   task.Token,
	}

	// The program sees the drive under the same path as the submitter does. If the submitter has not mounted the drive,
	// the path is this peer's mount point.
	root := cmp.Or(task.Mount, plane.SeenAs(job.Mount))
	if job.Mount != "" {
		drive := runner.Bind{Host: job.Mount, Inside: root, Writable: true}
		if task.WorksOnDrive() {
			view.Binds = []runner.Bind{drive}
		} else if !task.TrustCache {
			// The task names no path on the drive, but gets the drive anyway if its user has access. A task with
			// --cached is left out: its result will be reused, so it must not read undeclared files.
			view.Drive = &drive
		}
	}

	// The program starts in the task's working directory. A task without a working directory starts in the directory of
	// its first input. If it has no inputs either, it starts in the directory for its output files.
	switch {
	case task.Dir != "":
		view.Dir = bytetext.Text(path.Join(root, task.Dir))
	case options.TemporaryDir:
		view.Dir = "/" // the runner replaces it by the temporary directory
	case len(task.Reads) > 0:
		view.Dir = bytetext.Text(path.Join(root, task.Reads[0]))
	case job.Out != "":
		view.Dir = bytetext.Text(path.Join(root, job.Out))
	}

	if job.Out != "" {
		view.Env = append(slices.Clip(view.Env), "DFS_OUT="+path.Join(root, job.Out))
	}
	return view
}

// slurmVariables returns the variables of a job script or an array that are unknown at the submission, or that a retry
// may change. env has the task's other variables.
func slurmVariables(task *plane.Task, env []string) (variables []string) {
	has := func(name string) bool {
		return slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, name+"=") })
	}
	if has(slurm.IndexVariable) {
		variables = []string{fmt.Sprint("SLURM_ARRAY_JOB_ID=", task.Batch)}
	}
	if !task.Slurm {
		return variables
	}

	attempt := slurm.Attempt{
		JobID:      task.ID,
		Node:       task.Peer,
		SubmitHost: task.Home,
		CPUs:       max(task.CPUs, 1),
		Restarts:   max(task.Attempt, 1) - 1,
		Cards:      task.Cards,
	}
	if !has("SLURM_MEM_PER_CPU") {
		attempt.Memory = task.Memory
	}
	return append(variables, attempt.Variables()...)
}

// setLogs tells job which files get its output.
func setLogs(job *runner.Job, attempt worker.Job) {
	mode := attempt.Task.LogMode
	log, errorLog := attempt.Task.LogFiles()

	job.Log = logFile(attempt, log, mode.EmptyLog)
	job.ErrorLog = logFile(attempt, errorLog, mode.EmptyErrorLog)
	job.DiscardOutput = mode.DiscardOutput
	job.DiscardErrors = mode.DiscardErrors
}

// logFile returns a file of the drive under the path that the submitter knows, or nil if name is empty.
func logFile(job worker.Job, name string, empty bool) *runner.LogFile {
	if name == "" {
		return nil
	}
	root := cmp.Or(job.Task.Mount, plane.SeenAs(job.Mount))
	return &runner.LogFile{
		Drive: runner.Bind{Host: job.Mount, Inside: root, Writable: true},
		Path:  path.Join(root, name),
		Empty: empty,
	}
}

// scriptPath returns RunOptions.Script as the program sees it, or "" if the program sees no drive.
func scriptPath(view runner.ProgramEnvironment, script string) string {
	drive := view.Drive
	if len(view.Binds) > 0 {
		drive = &view.Binds[0]
	}
	switch {
	case drive == nil:
		return ""
	case path.IsAbs(script):
		return path.Join(drive.Inside, script)
	}
	return script
}

var invalidHostnameChars = regexp.MustCompile(`[^A-Za-z0-9-]+`)

// hostname returns the host name of an attempt. Attempts cannot see each other's processes, so under a common name
// they would take each other's lock files for stale.
func hostname(peer string, token uint64) string {
	const lengthMax = 63
	name := invalidHostnameChars.ReplaceAllString(peer, "-")
	suffix := fmt.Sprint("-task-", token)
	return strings.TrimLeft(name[:min(len(name), lengthMax-len(suffix))]+suffix, "-")
}

var (
	_ worker.Process                = taskProcess{}
	_ worker.AbortReporter          = taskProcess{}
	_ worker.MissingRuntimeReporter = taskProcess{}
	_ worker.ControlPlaneUser       = taskProcess{}
	_ worker.EvictionReporter       = taskProcess{}
	_ worker.FileLossReporter       = taskProcess{}
	_ worker.MemoryUser             = taskProcess{}
	_ worker.NoteKeeper             = taskProcess{}
	_ worker.PIDReporter            = taskProcess{}
	_ worker.Signaler               = taskProcess{}
)

// taskProcess is a runner.Process with the methods of worker.Process.
type taskProcess struct {
	*runner.Process
	host        *control.Host
	feed        *worker.Feed
	errorPrefix string // precedes the error of the program
}

// Signal implements worker.Signaler.
func (p taskProcess) Signal(name string) error {
	s, ok := runner.SignalOf(name)
	if !ok {
		return fault.New("signal", fault.Invalid, "there is no signal %q", name)
	}
	return p.Process.Signal(s)
}

// LackedRuntime implements worker.MissingRuntimeReporter.
func (p taskProcess) LackedRuntime() bool { return p.Process.Wait().LackedRuntime }

// LostFiles implements worker.FileLossReporter.
func (p taskProcess) LostFiles() bool { return p.Process.Wait().LostFiles }

// WasAborted implements worker.AbortReporter.
func (p taskProcess) WasAborted() bool { return p.Process.Wait().Aborted }

// HoldsGrants implements worker.ControlPlaneUser.
func (p taskProcess) HoldsGrants() bool { return p.host.HoldsGrants() }

// ConfirmGrants implements worker.ControlPlaneUser.
func (p taskProcess) ConfirmGrants(ctx context.Context) (bool, error) {
	return p.host.ConfirmGrants(ctx)
}

// LostCall implements worker.ControlPlaneUser.
func (p taskProcess) LostCall() bool { return p.host.LostCall() }

// WasEvicted implements worker.EvictionReporter.
func (p taskProcess) WasEvicted() bool { return p.Process.Wait().Evicted }

// Wait implements worker.Process.
func (p taskProcess) Wait() plane.Ending {
	outcome := p.Process.Wait()
	p.host.Close()
	if p.feed != nil && outcome.Cause == runner.Killed {
		outcome.Err = cmp.Or(p.feed.Lost(), outcome.Err)
	}
	if outcome.Cause == runner.Exited && outcome.Err != "" {
		outcome.Err = p.errorPrefix + outcome.Err
	}

	return plane.Ending{
		Cause:      outcome.Cause.String(),
		ExitCode:   int64(outcome.ExitCode),
		Signal:     outcome.Signal,
		Result:     outcome.Result,
		Error:      outcome.Err,
		Notes:      outcome.Notes,
		Used:       int64(outcome.CPU),
		Peak:       outcome.MemoryPeak,
		Repeatable: outcome.Repeatable,
		Stdin:      stdinUse(outcome.ReadStdin),
	}
}

func stdinUse(wasRead *bool) plane.StdinUse {
	switch {
	case wasRead == nil:
		return plane.StdinUnknown
	case *wasRead:
		return plane.StdinRead
	}
	return plane.StdinUnread
}
