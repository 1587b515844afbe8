package runner

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"dfs/sched/runner/protocol"
)

const (
	logWriterMemory = 64 << 20
	logDrainTime    = 2 * time.Second // for the last output of a killed program
)

// LogFile is a file to which the output of an attempt is appended, without a limit.
type LogFile struct {
	Drive Bind   // the file must lie in it
	Path  string // below Drive.Inside
}

// attemptLog writes a LogFile. A worker opens and writes the file, confined to the drive and with the rights of the
// program. So no link leads the output elsewhere, and a mount that hangs cannot stop this process.
type attemptLog struct {
	writer *Process
	input  *io.PipeWriter
	opened <-chan struct{} // closed when the file is open

	limitNote sync.Once

	mu      sync.Mutex // held during a write, which waits for the worker
	midLine bool       // the last byte was no newline
}

// runWithLog is like p.run, but also writes the job's Log. The program does not start if the file cannot be opened. If
// a write fails, the program goes on, but the attempt does not succeed.
func (r *Runner) runWithLog(p *Process, runProgram runFunc) Outcome {
	if p.job.Log == nil {
		out := p.run(runProgram)
		out.Notes = p.notesSoFar()
		return out
	}

	log := r.startLog(p)
	out := p.run(func(p *Process) Outcome {
		select {
		case <-log.opened:
			p.log = log
			return runProgram(p)
		case <-log.writer.done:
			return Outcome{Cause: Refused, ExitCode: 126, Err: fmt.Sprintf(
				"cannot open the log %s: %s; --log needs a file on the drive that the task may write",
				p.job.Log.Path, log.writer.Wait().Err)}
		}
	})

	out.Notes = p.notesSoFar()
	for _, note := range out.Notes {
		log.writeLine(notePrefix + note)
	}

	// People see these two as the end of the output. The error has the traceback of a script.
	log.writeLine(string(out.Result))
	if out.Cause == Killed && out.Err == cancelledText { // also before a reload, after which the task goes on
		log.writeLine("note: this attempt was stopped")
	} else {
		log.writeLine(out.Err)
	}

	log.input.Close()
	if end := log.writer.Wait(); p.log != nil && end.Err != "" {
		out.Err += fmt.Sprintf("\nthe log %s is incomplete: %s", p.job.Log.Path, end.Err)
		out.Err = strings.TrimPrefix(out.Err, "\n")
		if out.Cause == Exited && out.ExitCode == 0 {
			out.ExitCode = 1
		}
	}
	return out
}

// startLog starts the worker that writes the log of p. It ends after its input, or soon after p is killed.
func (r *Runner) startLog(p *Process) *attemptLog {
	output, input := io.Pipe()
	stdin := &firstReadSignaler{Reader: output, firstRead: make(chan struct{})}
	writer := newProcess(context.WithoutCancel(p.ctx), Job{
		User: p.job.User, Command: []string{p.job.Log.Path}, Stdin: stdin, Limits: Limits{Memory: logWriterMemory},
		ProgramEnvironment: ProgramEnvironment{Binds: []Bind{p.job.Log.Drive}, As: p.job.As, Umask: p.job.Umask},
	})

	go func() {
		out := r.runInWorker(writer, protocol.LogWriter).Outcome
		if out.Err != "" && writer.ctx.Err() != nil {
			out.Err = "the drive did not answer in time"
		}
		output.Close()
		writer.finish(out)
	}()
	go func() {
		<-p.ctx.Done()
		select {
		case <-writer.done:
		case <-time.After(logDrainTime):
			writer.kill(Killed, "")
			output.Close()
		}
	}()
	return &attemptLog{writer: writer, input: input, opened: stdin.firstRead}
}

// firstReadSignaler closes a channel when it is first read.
type firstReadSignaler struct {
	io.Reader
	firstRead chan struct{}
	once      sync.Once
}

func (r *firstReadSignaler) Read(b []byte) (int, error) {
	r.once.Do(func() { close(r.firstRead) })
	return r.Reader.Read(b)
}

// write appends b, and waits while the drive is slower than the program. The worker's Outcome reports a failure.
func (l *attemptLog) write(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(b) > 0 {
		l.input.Write(b)
		l.midLine = b[len(b)-1] != '\n'
	}
}

// writeLine appends text as a line of its own, unless it is empty. The program must have ended.
func (l *attemptLog) writeLine(text string) {
	if text == "" {
		return
	}
	if l.midLine {
		text = "\n" + text
	}
	l.write([]byte(strings.TrimSuffix(text, "\n") + "\n"))
}

// noteLimit tells the readers of the job's other output, once, that it ends here.
func (l *attemptLog) noteLimit(job *Job) {
	l.limitNote.Do(func() {
		if job.Stderr != nil {
			fmt.Fprintf(job.Stderr, "\nnote: the output after %s is only in %s\n", formatSize(job.Limits.Output),
				job.Log.Path)
		}
	})
}
