package runner

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/net/fault"
	"dfs/sched/runner/jail"
	"dfs/sched/runner/protocol"
)

// workerOutcome is the Outcome of running a program in a worker.
type workerOutcome struct {
	Outcome
	tryPython bool // the program failed without any effect, so python3 may try it
}

// runInWorker runs the program of p in a worker.
func (r *Runner) runInWorker(p *Process, runtime string) workerOutcome {
	job := &p.job
	identity := job.As.String()
	if job.Umask != nil {
		identity += fmt.Sprint(" umask ", *job.Umask)
	}

	key := workerReuseKey{job.User, identity, job.Limits.Memory, fmt.Sprint(job.Binds), runtime == protocol.LogWriter}
	worker, err := r.pool.take(key)
	if err != nil {
		return workerOutcome{Outcome: Outcome{Cause: Refused, ExitCode: 1, Err: fault.Text(err), Runtime: runtime}}
	}

	worker.beginTask(p)
	runMsg := job.runMessage()
	runMsg.Runtime = runtime
	runMsg.Env = job.Env
	runMsg.Dir = job.Dir
	runMsg.Binds = job.Binds
	runMsg.Steps = job.Limits.Steps
	err = worker.conn.Write(protocol.Message{Run: runMsg})

	var done protocol.DoneReport
	if !errors.Is(err, fault.Invalid) {
		done, err = p.serveCalls(worker.conn) // also after a failed write: the worker may say why it gave up
	}
	if err != nil {
		worker.Kill()
		<-worker.exited
	}

	reusable := worker.endTask(p)
	out := p.outcomeOf(done)
	if err != nil {
		out = worker.deathOutcome(err)
	}

	if reusable && out.Cause == Exited && worker.taskCount < tasksPerWorkerMax {
		r.pool.put(worker)
	} else {
		worker.quit()
	}
	if reusable && out.Cause == Refused && worker.taskCount > 1 {
		// A reused worker cannot open directories that were replaced since its start, for example by a new mount. Try
		// again with another worker.
		return r.runInWorker(p, runtime)
	}

	out.Runtime = runtime
	if job.WatchStdin && job.Stdin == nil {
		out.ReadStdin = new(p.askedForInput)
	}
	out.Repeatable = done.Same && out.Cause == Exited
	out.MemoryPeak = max(done.Peak, worker.peakMemory())
	return workerOutcome{out, done.End == protocol.Syntax || done.Pure}
}

// workerProcess is a worker process that runs Starlark or wasm programs one after the other.
type workerProcess struct {
	cmd       *exec.Cmd
	limits    *jail.Worker
	conn      *protocol.Conn
	pipes     [2]*os.File
	stderr    *prefixBuffer
	exited    chan struct{}
	closeOnce sync.Once // closes our ends once

	key        workerReuseKey
	taskCount  int // number of started tasks
	idleSince  time.Time
	cpuAtStart time.Duration // CPU time when its task started

	mu      sync.Mutex
	onDeath func() // called if the worker dies; cancels the task's pending call
}

func startWorker(binary string) (*workerProcess, error) {
	childStdin, toWorker, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	fromWorker, childStdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, childStdin.Close(), toWorker.Close())
	}

	w := &workerProcess{
		pipes:  [2]*os.File{toWorker, fromWorker},
		conn:   protocol.New(fromWorker, toWorker, protocol.ToRunnerMax),
		stderr: &prefixBuffer{},
		exited: make(chan struct{}),
	}
	w.cmd = exec.Command(binary)
	w.cmd.Args = []string{os.Args[0], workerEntry}
	w.cmd.Env = []string{"GOMAXPROCS=2", "GOTRACEBACK=none"}
	w.cmd.Stdin = childStdin
	w.cmd.Stdout = childStdout
	w.cmd.Stderr = w.stderr

	w.limits, err = jail.StartWorker(w.cmd)

	// The worker has its own copies of these ends. Ours must be closed, or its death would not end the reads.
	childStdin.Close()
	childStdout.Close()
	if err != nil {
		toWorker.Close()
		fromWorker.Close()
		return nil, fault.WrapKind("worker", fault.Unsupported, err)
	}

	go func() { // it ends with the process, which quit ends
		w.cmd.Wait()
		close(w.exited)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.onDeath != nil {
			w.onDeath()
		}
	}()
	return w, nil
}

func (w *workerProcess) beginTask(p *Process) {
	w.taskCount++
	w.cpuAtStart = w.totalCPU()
	w.mu.Lock()
	w.onDeath = p.cancelCalls
	w.mu.Unlock()
	p.attach(w)
}

// endTask separates p from the worker. It reports whether the worker can run another program.
func (w *workerProcess) endTask(p *Process) bool {
	w.mu.Lock()
	w.onDeath = nil
	w.mu.Unlock()
	return p.detach()
}

// quit ends the worker and returns when it has gone. A second call does nothing.
func (w *workerProcess) quit() {
	w.Kill()
	<-w.exited
	w.closeOnce.Do(func() {
		w.pipes[0].Close()
		w.pipes[1].Close()
		w.limits.Close()
	})
}

var _ processControl = (*workerProcess)(nil)

func (w *workerProcess) Freeze() error       { return w.limits.Freeze() }
func (w *workerProcess) Thaw() error         { return w.limits.Thaw() }
func (w *workerProcess) Signal(string) error { return errNoSignals }
func (w *workerProcess) Terminate() error    { return errNoSignals }
func (w *workerProcess) Kill()               { w.cmd.Process.Kill() }
func (w *workerProcess) PID() int            { return w.cmd.Process.Pid }
func (w *workerProcess) CPU() time.Duration  { return w.totalCPU() - w.cpuAtStart }

// totalCPU returns the CPU time of the worker since its start.
func (w *workerProcess) totalCPU() time.Duration {
	if d, err := w.limits.CPU(); err == nil {
		return d
	}
	<-w.exited
	return w.cmd.ProcessState.UserTime() + w.cmd.ProcessState.SystemTime()
}

func (w *workerProcess) peakMemory() int64 {
	select {
	case <-w.exited:
		return jail.Peak(w.cmd.ProcessState)
	default:
		return 0
	}
}

// outOfMemoryTexts are the messages with which a Go program dies when it gets no memory. The garbage collector may die
// by SIGSEGV.
var outOfMemoryTexts = []string{"out of memory", "cannot allocate memory", "failed to allocate", "SIGSEGV"}

// deathOutcome returns the reason why a worker died, or was killed, before its program ended.
func (w *workerProcess) deathOutcome(err error) Outcome {
	if outcome, ok := protocolErrorOutcome(err); ok {
		return outcome
	}

	text := w.stderr.String()
	code := w.cmd.ProcessState.ExitCode()
	if slices.ContainsFunc(outOfMemoryTexts, func(word string) bool { return strings.Contains(text, word) }) {
		return outOfMemoryOutcome(w.key.memory)
	}
	if code < 0 {
		return Outcome{Cause: Crashed, ExitCode: 137, Err: killedExternallyText}
	}
	line, _, _ := strings.Cut(text, "\n")
	return Outcome{Cause: Crashed, ExitCode: 1, Err: fmt.Sprintf("the interpreter ended with code %d: %s", code, line)}
}

const killedExternallyText = "killed from outside, as the system does where it runs out of memory"

func outOfMemoryOutcome(limit int64) Outcome {
	return Outcome{
		Cause:    OutOfMemory,
		ExitCode: 137,
		Err:      fmt.Sprintf("needs more than %s of memory: --memory gives it more", formatExactSize(limit)),
	}
}

// protocolErrorOutcome returns the outcome of a program that broke the protocol.
func protocolErrorOutcome(err error) (Outcome, bool) {
	switch {
	case errors.Is(err, fault.TooBig):
		return Outcome{
			Cause:    TooMuchOutput,
			ExitCode: 1,
			Err:      fmt.Sprintf("a result or call of more than %d MiB", protocol.ToRunnerMax>>20),
		}, true
	case errors.Is(err, fault.Invalid):
		return Outcome{Cause: Crashed, ExitCode: 1, Err: err.Error()}, true
	}
	return Outcome{}, false
}

// stderrMax is how many bytes of a worker's standard error are kept. The cause of a crash is at the beginning.
const stderrMax = 8 << 10

// prefixBuffer keeps the first bytes that are written to it.
type prefixBuffer struct {
	mu   sync.Mutex
	text []byte
}

var _ io.Writer = (*prefixBuffer)(nil)

func (p *prefixBuffer) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if room := stderrMax - len(p.text); room > 0 {
		p.text = append(p.text, b[:min(room, len(b))]...)
	}
	return len(b), nil
}

func (p *prefixBuffer) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return string(p.text)
}
