package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/sched/runner/protocol"
)

const (
	logWriterMemory = 64 << 20
	logDrainTime    = 2 * time.Second // for the last output of a killed program
	logRetryPause   = time.Second / 2

	// logPatience is how long the drive may fail while the attempt is not frozen. A peer that is cut off freezes its
	// attempts, so such an outage may have any length.
	logPatience = 5 * time.Minute
)

// LogFile is a file to which the output of an attempt is appended, without a limit.
type LogFile struct {
	Drive Bind   // the file must lie in it
	Path  string // below Drive.Inside
	Empty bool   // the file loses its contents before the program starts
}

// attemptLog writes a LogFile. A worker opens and writes the file, confined to the drive and with the rights of the
// program. So no link leads the output elsewhere, and a mount that hangs cannot stop this process.
type attemptLog struct {
	*logBuffer
	attempt *Process
	file    *LogFile
	writer  *Process // nil before startLogWriter, which sets it under attempt.mu

	opened     chan struct{} // closed when the file is open
	openedOnce sync.Once
	giveUpAt   atomic.Int64 // wall time of the attempt; 0: the writer has not failed since its last read
	limitNote  sync.Once
}

// newAttemptLog returns nil if file is nil.
func newAttemptLog(p *Process, file *LogFile) *attemptLog {
	if file == nil {
		return nil
	}
	return &attemptLog{logBuffer: newLogBuffer(), attempt: p, file: file, opened: make(chan struct{})}
}

// runWithLog is like p.run, but also writes the job's logs. The program does not start if a file cannot be opened. If
// a log is incomplete, the program goes on, but the attempt does not succeed.
func (r *Runner) runWithLog(p *Process, runProgram runFunc) Outcome {
	logs := slices.Compact([]*attemptLog{p.stdout.log, p.stderr.log})
	logs = slices.DeleteFunc(logs, func(log *attemptLog) bool { return log == nil })
	for _, log := range logs {
		r.startLogWriter(log)
	}

	hasStarted := false
	out := p.run(func(p *Process) Outcome {
		for _, log := range logs {
			select {
			case <-log.opened:
			case <-log.writer.done:
				return Outcome{Cause: Refused, ExitCode: 126, Err: fmt.Sprintf(
					"cannot open the log %s: %s; name a file on the drive that the task may write",
					log.file.Path, log.writer.Wait().Err)}
			}
		}
		hasStarted = true
		return runProgram(p)
	})

	// People see these two as the end of the output. The error has the traceback of a script.
	p.stdout.addLine(string(out.Result))
	if out.Cause == Killed && out.Err == cancelledText { // also before a reload, after which the task goes on
		p.stderr.addLine(notePrefix + "this attempt was stopped")
	} else {
		p.stderr.addLine(out.Err)
	}

	for _, log := range logs {
		log.close()
	}
	for _, log := range logs {
		if end := log.writer.Wait(); hasStarted && end.Err != "" {
			out.Err += fmt.Sprintf("\nthe log %s is incomplete: %s", log.file.Path, end.Err)
			out.Err = strings.TrimPrefix(out.Err, "\n")
			if out.Cause == Exited && out.ExitCode == 0 {
				out.ExitCode = 1
			}
		}
	}
	return out
}

// startLogWriter starts the worker that writes log. It ends after its input, or soon after the attempt is killed.
func (r *Runner) startLogWriter(log *attemptLog) {
	p := log.attempt
	command := []string{log.file.Path}
	if log.file.Empty {
		command = append(command, protocol.EmptyLog)
	}

	writer := newProcess(context.WithoutCancel(p.ctx), Job{
		User:               p.job.User,
		Command:            command,
		Stdin:              log,
		Limits:             Limits{Memory: logWriterMemory},
		ProgramEnvironment: ProgramEnvironment{Binds: []Bind{log.file.Drive}, As: p.job.As, Umask: p.job.Umask},
	})
	writer.awaitRetry = log.awaitRetry
	p.mu.Lock()
	log.writer = writer
	p.mu.Unlock()

	go func() {
		out := r.runInWorker(writer, protocol.LogWriter).Outcome
		if out.Err != "" && writer.ctx.Err() != nil {
			out.Err = "the drive did not answer in time"
		}
		log.close()
		writer.finish(out)
	}()
	go func() {
		<-p.ctx.Done()
		select {
		case <-writer.done:
		case <-time.After(logDrainTime):
			writer.kill(Killed, "")
			log.close()
		}
	}()
}

// Read is the input of the writer, which asks for it when the file is open and has accepted all earlier bytes.
func (l *attemptLog) Read(b []byte) (int, error) {
	l.openedOnce.Do(func() { close(l.opened) })
	l.giveUpAt.Store(0)
	return l.logBuffer.Read(b)
}

var errNoRetry = errors.New("the attempt waits no longer for the drive")

// awaitRetry answers protocol.AwaitRetry. An attempt that was told to stop does not wait for the drive.
func (l *attemptLog) awaitRetry(ctx context.Context) error {
	p := l.attempt
	p.mu.Lock()
	now := p.wallTimeLocked()
	isStopping := p.termination != nil
	p.mu.Unlock()

	l.giveUpAt.CompareAndSwap(0, int64(now+logPatience))
	if isStopping || int64(now) > l.giveUpAt.Load() || !clock.Sleep(ctx, logRetryPause) {
		return errNoRetry
	}
	return nil
}

// noteLimit tells the readers of the job's other output, once, that it ends here.
func (l *attemptLog) noteLimit(job *Job) {
	l.limitNote.Do(func() {
		if job.Stderr != nil {
			fmt.Fprintf(job.Stderr, "\nnote: the output after %s is only in %s\n", formatExactSize(job.Limits.Output),
				l.file.Path)
		}
	})
}
