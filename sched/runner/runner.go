package runner

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"os"
	"runtime"
	"slices"
	"sync"

	"dfs/net/fault"
	"dfs/sched/runner/child"
	"dfs/sched/runner/jail"
	"dfs/sched/runner/prereq"
	"dfs/sched/runner/wasm"
)

// workerEntry is the first argument of this binary when it is started as a worker: a child process that interprets
// Starlark and wasm programs.
const workerEntry = "@worker"

// Main checks whether a Runner has started this process as a worker. If so, Main does the worker's job and then exits
// the process. Otherwise it returns at once. Every program or test that uses a Runner must call Main first. (A process
// that is started for sandboxes never reaches Main: the init function of package jail takes it over.)
func Main() {
	if len(os.Args) > 1 && os.Args[1] == workerEntry {
		os.Exit(child.Main())
	}
}

// Options tune a Runner. The zero value works.
type Options struct {
	Binary string       // the executable for workers and sandboxes, which must call Main; default: this one
	Limits Limits       // used where a job sets no limit; zero fields are taken from DefaultLimits
	Warm   int          // number of workers to start in advance, about 15 MB each; default 2; -1: none
	Weaker bool         // run commands even if this machine lacks a layer of isolation, such as cgroups
	Log    *slog.Logger // default none

	Scratch string // has the TMPDIR of each job with NoSandbox; default: DefaultScratch
	Records string // a directory of this Runner alone, from which the next one learns of such jobs; may be ""

	Further func() map[string]string // returns jail.Spec.Further for each native program; may be nil
}

// Runner runs programs. Safe for concurrent use.
type Runner struct {
	opts         Options
	abilities    []RuntimeAvailability
	python       string // path of python3; "" if it is not installed
	pool         *workerPool
	trustedNote  string // see RuntimeAvailability.Trusted
	noNamespaces bool   // see Bare

	hasOldProcesses bool   // those of an earlier Runner did not end
	removeOldFiles  func() // see endOldAttempts

	mu            sync.Mutex
	closed        bool
	processesByID map[string]*Process
	attempts      sync.WaitGroup // has one count for each running attempt, and for removeOldFiles
}

// New returns a Runner. It finds out which runtimes work on this machine, and runs a trial command in a sandbox for
// that purpose. It kills the processes that an earlier Runner has left behind. The caller must also call Run.
func New(opts Options) (*Runner, error) {
	switch {
	case opts.Binary != "":
	case runtime.GOOS == "linux":
		opts.Binary = "/proc/self/exe" // the running binary, even if an upgrade has replaced its file
	default:
		self, err := os.Executable()
		if err != nil {
			return nil, fault.WrapKind("runner", fault.Unsupported, err)
		}
		opts.Binary = self
	}

	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	opts.Warm = cmp.Or(opts.Warm, 2)
	opts.Scratch = cmp.Or(opts.Scratch, DefaultScratch)
	r := &Runner{opts: opts, pool: newWorkerPool(opts), processesByID: map[string]*Process{}}
	r.removeOldFiles = r.endOldAttempts()

	workerMissing := jail.WorkerMissing()
	sandboxMissing := jail.SandboxMissing(opts.Binary, opts.Weaker)
	if sandboxMissing.Problem != "" || opts.Weaker {
		r.trustedNote = r.probeTrusted()
	}

	python := RuntimeAvailability{Runtime: Python}
	if runtime.GOOS != "linux" {
		python.Missing = "python3 programs need Linux"
		python.Fix = "run it on a peer with Linux"
	} else {
		r.python = findPython()
		if r.python == "" {
			python.Missing = "there is no python3 in /usr/bin"
			python.Fix = "install the package python3"
		}
	}

	r.abilities = []RuntimeAvailability{
		{Runtime: Starlark, Missing: workerMissing}, {Runtime: Wasm, Missing: workerMissing},
		{Runtime: Native, Missing: sandboxMissing.Problem, Fix: sandboxMissing.Fix, Trusted: r.trustedNote}, python,
	}
	return r, nil
}

// Run keeps idle workers ready for new jobs, until ctx ends. Then it kills all running attempts and all workers, and
// returns when they are gone.
func (r *Runner) Run(ctx context.Context) error {
	r.attempts.Go(r.removeOldFiles)
	r.pool.run(ctx)

	r.mu.Lock()
	r.closed = true
	running := slices.Collect(maps.Values(r.processesByID))
	r.mu.Unlock()

	for _, p := range running {
		p.kill(Killed, "the runner ended")
	}
	r.attempts.Wait()
	r.pool.close()
	return nil
}

// Abilities lists all runtimes, and says for each what this machine lacks to run it, if anything.
func (r *Runner) Abilities() []RuntimeAvailability { return r.abilities }

// WholeSandbox reports whether programs get every layer of the sandbox of Linux.
func (r *Runner) WholeSandbox() bool {
	return runtime.GOOS == "linux" && r.missingReason(Native) == "" && r.trustedNote == ""
}

// PythonMissing says why this machine runs no python3 programs, with the remedy; "" if it does.
func (r *Runner) PythonMissing() string {
	return cmp.Or(r.missingReason(Python), r.missingReason(Native))
}

func (r *Runner) missingReason(runtime string) string {
	for _, a := range r.abilities {
		if a.Runtime == runtime {
			return prereq.MissingSandboxFeature{Problem: a.Missing, Fix: a.Fix}.String()
		}
	}
	return "there is no runtime " + runtime
}

// Start starts an attempt, and returns without waiting for its end. The attempt ends when its program exits or exceeds
// a limit, when Process.Kill is called, or when ctx ends.
//
// The error is fault.Invalid if no machine could run the job, and fault.Unsupported if this machine lacks something
// that the job needs. It is fault.Exist if an attempt with the same id is running, and fault.Closed once Run has shut
// down.
func (r *Runner) Start(ctx context.Context, job Job) (*Process, error) {
	job.Weaker = job.Weaker || r.opts.Weaker || job.Trusted
	if uid := os.Getuid(); job.NoSandbox && uid > 0 && job.As != nil && int(job.As.UID) != uid {
		return nil, fault.New("runner", fault.Permission, "only root can run a task as UID %d", job.As.UID)
	}
	job, err := job.withDefaults(r.opts.Limits)
	if err != nil {
		return nil, err
	}

	runProgram, err := r.chooseRunFunc(job)
	if err != nil {
		return nil, err
	}

	if job.NoSandbox {
		if err := job.useAccount(); err != nil {
			return nil, err
		}
	}

	p := newProcess(ctx, job)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, fault.New("runner", fault.Closed, "%s", job.ID)
	}
	if r.processesByID[job.ID] != nil {
		return nil, fault.New("runner", fault.Exist, "%s", job.ID)
	}

	r.processesByID[job.ID] = p
	r.attempts.Add(1)
	go func() { // this goroutine ends with the attempt; at shutdown, Run waits for it
		defer r.attempts.Done()
		out := r.runWithLog(p, runProgram)
		r.mu.Lock()
		delete(r.processesByID, job.ID)
		r.mu.Unlock()
		p.finish(out)
	}()
	return p, nil
}

// runFunc runs the program of p to its end.
type runFunc func(p *Process) Outcome

// chooseRunFunc chooses the runtime for job, and returns the function that will run the program. It starts nothing. It
// returns an error if this machine lacks that runtime.
func (r *Runner) chooseRunFunc(job Job) (runFunc, error) {
	name := job.Runtime
	run := r.runAuto
	switch job.Runtime {
	case Auto:
		switch {
		case job.Program == nil || job.Terminal != nil || isExecutable(job.Program):
			name = Native
			run = r.runNative
		case wasm.IsModule(job.Program):
			name = Wasm
			run = r.workerRunFunc(Wasm)
		default:
			name = Starlark
		}
	case Starlark, Wasm:
		run = r.workerRunFunc(job.Runtime)
	case Native, Python:
		name = Native
		run = r.runNative
	default:
		return nil, fault.New("runner", fault.Invalid, "runtime %q: auto, python3, starlark, native or wasm",
			job.Runtime)
	}

	if job.NoSandbox {
		return run, r.checkNoSandbox(job, name)
	}
	if missing := r.missingReason(name); missing != "" && !(name == Native && job.Weaker) {
		return nil, fault.New("runner", fault.Unsupported, "%s: %s", name, missing)
	}
	return run, nil
}

func (r *Runner) workerRunFunc(name string) runFunc {
	return func(p *Process) Outcome { return r.runInWorker(p, name).Outcome }
}

// runAuto runs a script that was submitted below level.NoSurprises, and so has no language. It must give the answer
// that it would have given before the update. So it tries Starlark, and then python3 if the script has failed without
// any effect.
func (r *Runner) runAuto(p *Process) Outcome {
	starlarkOutcome := r.runInWorker(p, Starlark)
	if !starlarkOutcome.tryPython || starlarkOutcome.Cause != Exited || p.ctx.Err() != nil {
		return starlarkOutcome.Outcome
	}

	pythonOutcome := r.runNative(p)
	if pythonOutcome.Cause == Refused {
		starlarkOutcome.Err += "\n(python3 could not try: " + pythonOutcome.Err + ")"
		starlarkOutcome.LackedRuntime = true
		return starlarkOutcome.Outcome
	}
	return pythonOutcome
}
