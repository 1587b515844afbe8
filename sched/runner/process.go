package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// cancelledText is the error of an attempt that its caller has ended.
const cancelledText = "cancelled"

// Process is an attempt after Start. Safe for concurrent use.
type Process struct {
	job         Job
	ctx         context.Context // ends with the attempt at the latest
	cancel      context.CancelFunc
	callsCtx    context.Context // for calls to the Host; ends with ctx, or when the calling process dies
	cancelCalls context.CancelFunc
	done        chan struct{}
	result      Outcome // valid once done is closed
	stdout      outputStream
	stderr      outputStream

	lost          lostFiles // set when the program has ended
	askedForInput bool      // a program in a worker has read its empty standard input

	awaitRetry func(context.Context) error // answers protocol.AwaitRetry; nil unless this is the writer of a log

	frozenChanged chan struct{} // wakes watchLimits

	mu           sync.Mutex     // may be held during system calls on procs, but never while waiting for the program
	procs        processControl // nil before its processes start and after they end
	pids         []uint32       // of all values that procs has had
	cpuSpent     time.Duration
	killCause    ExitCause // why the attempt is being killed; Exited if it is not
	killReason   string
	abortReason  string              // see abort
	termination  *pendingTermination // set once the program has been sent TERM
	frozen       bool
	wallTime     time.Duration // wall time that the attempt had run at runningSince
	runningSince time.Time     // when the attempt started or was last thawed
	terminal     *os.File      // our end of its terminal, or nil

	lingerEnd    time.Duration // wall time until which the group of an ended program may run; 0 before its end
	lingerIsOver bool

	notes []string // see AddNote

	lastOutput []byte // at most lastOutputMax bytes; guarded by mu while the program runs
}

// processControl controls the processes of an attempt: a worker or a sandbox.
type processControl interface {
	Freeze() error // returns once the processes have stopped
	Thaw() error
	Signal(name string) error // errNoSignals: the program cannot receive signals
	Terminate() error         // sends TERM to all processes; errNoSignals as above
	Kill()                    // does not wait
	CPU() time.Duration
	PID() int // of the first process, which is a child of this one
}

var errNoSignals = errors.New("cannot receive signals")

// pendingTermination records that the program was sent TERM, and why.
type pendingTermination struct {
	cause     ExitCause
	reason    string
	deadline  time.Time // deadline at which the timer kills the program
	killTimer *time.Timer
}

func newProcess(ctx context.Context, job Job) *Process {
	p := &Process{job: job, done: make(chan struct{}), frozenChanged: make(chan struct{}, 1), runningSince: time.Now()}
	p.ctx, p.cancel = context.WithCancel(ctx)
	p.callsCtx, p.cancelCalls = context.WithCancel(p.ctx)
	p.stdout, p.stderr = newOutputStreams(p)
	return p
}

// run calls runProgram, which runs the program. Meanwhile run enforces the time limits.
func (p *Process) run(runProgram runFunc) Outcome {
	stop := context.AfterFunc(p.ctx, func() { p.kill(Killed, cancelledText) })
	watchDone := make(chan struct{})
	programDone := make(chan struct{})
	go func() { defer close(watchDone); p.watchLimits(programDone) }()

	out := runProgram(p)
	stop()
	close(programDone)
	<-watchDone

	return p.reportLostFiles(p.reportAbort(p.withKillCause(out)))
}

// withKillCause returns out with the reason for which the runner has ended the program, if it has, and its CPU time.
func (p *Process) withKillCause(out Outcome) Outcome {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.killCause != Exited:
		// Keep the exit code if the program exited after TERM, and only its children had to be killed.
		if p.termination == nil || p.killCause != p.termination.cause || out.Cause != Exited {
			out.ExitCode = 128 + 9
		}
		out.Cause = p.killCause
		out.Err = p.killReason
		out.Result = nil
	case p.termination != nil && out.Cause != Refused: // the program ended after TERM, and keeps its exit code
		out.Cause = p.termination.cause
		out.Err = p.termination.reason
		out.Result = nil
	}

	if p.termination != nil {
		p.termination.killTimer.Stop()
	}
	out.CPU = p.cpuSpent
	return out
}

func (p *Process) finish(out Outcome) {
	p.cancel()
	out.Notes = p.notesSoFar()
	p.result = out
	close(p.done)
}

// Wait returns when no process of the attempt is left.
func (p *Process) Wait() Outcome {
	<-p.done
	return p.result
}

// PIDs returns the children of this process that have worked for the attempt, including the writers of its logs. The
// list is complete after Wait.
func (p *Process) PIDs() []uint32 {
	p.mu.Lock()
	pids := slices.Clone(p.pids)
	p.mu.Unlock()

	for _, log := range slices.Compact([]*attemptLog{p.stdout.log, p.stderr.log}) {
		if log != nil && log.writer != nil {
			pids = append(pids, log.writer.PIDs()...)
		}
	}
	return pids
}

// CurrentPIDs returns those of PIDs that work for the attempt now. The others may work for other attempts.
func (p *Process) CurrentPIDs() (pids []uint32) {
	var writers []*Process
	p.mu.Lock()
	if p.procs != nil {
		pids = append(pids, p.pids[len(p.pids)-1])
	}
	for _, log := range slices.Compact([]*attemptLog{p.stdout.log, p.stderr.log}) {
		if log != nil && log.writer != nil {
			writers = append(writers, log.writer)
		}
	}
	p.mu.Unlock()

	for _, writer := range writers {
		pids = append(pids, writer.CurrentPIDs()...)
	}
	return pids
}

// Kill ends the attempt and returns when none of its processes is left. This takes less than a second, unless a process
// is stuck in a system call.
func (p *Process) Kill() {
	p.kill(Killed, "killed")
	<-p.done
}

// Freeze stops all processes of the attempt until Thaw. When it returns they use no CPU. Frozen time does not count.
func (p *Process) Freeze() error { return p.setFrozen(true) }

// Thaw lets a frozen attempt continue.
func (p *Process) Thaw() error { return p.setFrozen(false) }

func (p *Process) setFrozen(frozen bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen == frozen || p.killCause != Exited {
		return nil
	}

	p.frozen = frozen
	if frozen {
		p.wallTime += time.Since(p.runningSince)
	} else {
		p.runningSince = time.Now()
	}
	clock.Wake(p.frozenChanged)

	if p.procs == nil {
		return nil
	}
	if frozen {
		return fault.Wrap("runner freeze", p.procs.Freeze())
	}
	return fault.Wrap("runner thaw", p.procs.Thaw())
}

// Signal carries out a signal of the process table. It does not wait.
func (p *Process) Signal(s Signal) error {
	switch s {
	case STOP:
		return p.Freeze()
	case CONT:
		return p.Thaw()
	case KILL:
		p.kill(Killed, "killed")
		return nil
	}

	p.mu.Lock()
	err := errNoSignals
	if p.procs != nil {
		err = p.procs.Signal(s.String())
	}
	p.mu.Unlock()

	if err == errNoSignals {
		p.kill(Killed, "ended by SIG"+s.String())
		return nil
	}
	return fault.Wrap("runner signal", err)
}

// Stop sends TERM to the program and its descendants, and kills those that remain after grace. It does not wait. If
// the program ends in time, the Outcome has its exit code, but the Cause is Killed. A second call can only shorten the
// grace.
func (p *Process) Stop(grace time.Duration) { p.stop(Killed, cancelledText, grace) }

func (p *Process) stop(cause ExitCause, reason string, grace time.Duration) {
	p.mu.Lock()
	if quota := p.job.QuotaTime; quota > 0 { // or a program that ignores TERM could run as long as its owner likes
		grace = min(grace, max(quota-p.wallTimeLocked(), 0)+defaultGrace)
	}
	if p.termination != nil || p.killCause != Exited {
		if p.termination != nil && time.Now().Add(grace).Before(p.termination.deadline) {
			p.termination.deadline = time.Now().Add(grace)
			p.termination.killTimer.Reset(max(grace, 0))
		}
		p.mu.Unlock()
		return
	}

	mustKill := p.procs == nil || grace <= 0 || p.procs.Terminate() != nil
	if !mustKill {
		p.termination = &pendingTermination{cause, reason, time.Now().Add(grace), time.AfterFunc(grace, func() {
			p.kill(cause, reason)
		})}
	}
	p.mu.Unlock()
	if mustKill {
		p.kill(cause, reason)
	}
}

func (p *Process) setTerminal(terminal *os.File) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.terminal = terminal
}

// Resize changes the size of the terminal. Without a terminal it does nothing.
func (p *Process) Resize(size TerminalSize) error {
	p.mu.Lock()
	terminal := p.terminal
	p.mu.Unlock()
	if terminal == nil {
		return nil
	}
	return fault.WrapKind("runner resize", fault.Closed, resizeTerminal(terminal, size))
}

// CPU returns the CPU time of all processes of the attempt so far.
func (p *Process) CPU() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cpuLocked()
}

func (p *Process) cpuLocked() time.Duration {
	if p.procs == nil {
		return p.cpuSpent
	}
	return p.cpuSpent + p.procs.CPU()
}

// kill kills the attempt. Only the first cause counts.
func (p *Process) kill(cause ExitCause, reason string) {
	p.mu.Lock()
	if p.killCause == Exited {
		p.killCause = cause
		p.killReason = reason
	}
	if p.procs != nil {
		p.procs.Kill()
	}
	p.mu.Unlock()
	p.cancel()
}

// attach sets the processes of the attempt. Earlier requests to freeze or end it are carried out now.
func (p *Process) attach(procs processControl) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.procs = procs
	p.pids = append(p.pids, uint32(procs.PID()))
	switch {
	case p.killCause != Exited || p.lingerIsOver:
		procs.Kill()
	case p.frozen:
		procs.Freeze()
	}
}

// detach separates the attempt from its processes. It returns true if they were not killed, so that a worker can be
// reused.
func (p *Process) detach() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cpuSpent += p.procs.CPU()
	if p.frozen && p.killCause == Exited {
		p.procs.Thaw()
	}
	p.procs = nil
	return p.killCause == Exited
}

func (p *Process) wallTimeLocked() time.Duration {
	if p.frozen {
		return p.wallTime
	}
	return p.wallTime + time.Since(p.runningSince)
}

// watchLimits ends the attempt at its limits of time.
func (p *Process) watchLimits(programDone <-chan struct{}) {
	for {
		p.mu.Lock()
		limits := p.job.Limits
		lingers := p.lingerEnd != 0
		if lingers {
			limits.Time = min(limits.Time, p.lingerEnd)
		}
		wait, cause := checkLimits(limits, p.wallTimeLocked(), p.cpuLocked(), p.frozen)
		p.mu.Unlock()

		if lingers && cause != Exited {
			p.endLinger()
			return
		}

		switch cause {
		case TimedOut:
			p.stop(cause, p.job.timeoutMessage(), p.job.Grace)
			return
		case OutOfCPU:
			p.kill(cause, fmt.Sprintf("used %v of CPU time: --cpu gives it more", p.job.Limits.CPU))
			return
		}

		timer := time.NewTimer(wait)
		select {
		case <-programDone:
			timer.Stop()
			return
		case <-p.frozenChanged:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// cpuCheckMin keeps the last checks before a limit of CPU time from becoming a busy loop.
const cpuCheckMin = 5 * time.Millisecond

// checkLimits returns the cause if a time limit is exceeded. Otherwise it returns Exited, and the time until the next
// check.
func checkLimits(limits Limits, wallTime, cpu time.Duration, frozen bool) (time.Duration, ExitCause) {
	switch {
	case cpu >= limits.CPU:
		return 0, OutOfCPU
	case frozen:
		return time.Hour, Exited
	case wallTime >= limits.Time:
		return 0, TimedOut
	}

	// The limit of CPU time cannot be reached sooner than with all CPUs busy.
	return min(limits.Time-wallTime, max(cpuCheckMin, (limits.CPU-cpu)/time.Duration(runtime.NumCPU()))), Exited
}
