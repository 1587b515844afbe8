package runner

import "io"

// outputStream says where the standard output or the standard error of a program goes.
type outputStream struct {
	isDiscarded bool
	writer      io.Writer   // may be nil
	log         *attemptLog // may be nil
	passedBytes *int64      // count against Limits.Output; guarded by Process.mu
}

// newOutputStreams returns the streams of p's job. They share the limit, unless standard error has a log of its own:
// output that is safe in a log must not get the program killed for its other stream.
func newOutputStreams(p *Process) (stdout, stderr outputStream) {
	job := &p.job
	stdout = outputStream{writer: job.Stdout, log: newAttemptLog(p, job.Log), passedBytes: new(int64)}
	stderr = outputStream{writer: job.Stderr, log: stdout.log, passedBytes: stdout.passedBytes}
	if job.ErrorLog != nil {
		stderr.log = newAttemptLog(p, job.ErrorLog)
		stderr.passedBytes = new(int64)
	}

	stdout.isDiscarded = job.DiscardOutput
	stderr.isDiscarded = job.DiscardErrors
	return stdout, stderr
}

// equals reports whether two streams go to the same places. Equal ones share a pipe, so that their lines stay in order.
// Writers that are not comparable count as different.
func (s *outputStream) equals(other *outputStream) bool {
	defer func() { recover() }()
	return *s == *other
}

// addLine adds a line of dfs to the log of the stream.
func (s *outputStream) addLine(text string) {
	if s.log != nil && !s.isDiscarded {
		s.log.addLine(text)
	}
}

// writeOutput passes output of the program on, up to the limit. A log gets all of it.
func (p *Process) writeOutput(to *outputStream, b []byte) {
	p.mu.Lock()
	if *to.passedBytes == 0 {
		p.keepStartNoteLocked(b)
	}
	allowedBytes := min(int64(len(b)), p.job.Limits.Output-*to.passedBytes)
	if !to.isDiscarded {
		*to.passedBytes += allowedBytes
	}
	p.lastOutput = append(p.lastOutput, b[max(0, len(b)-lastOutputMax):]...)
	p.lastOutput = p.lastOutput[max(0, len(p.lastOutput)-lastOutputMax):]
	p.mu.Unlock()

	if to.isDiscarded {
		return
	}
	if to.writer != nil && allowedBytes > 0 {
		to.writer.Write(b[:allowedBytes]) // errors of a reader that has gone do not matter
	}

	overLimit := allowedBytes < int64(len(b))
	if to.log != nil {
		to.log.write(b)
		if overLimit {
			to.log.noteLimit(&p.job)
		}
	} else if overLimit {
		p.kill(TooMuchOutput, "wrote more than "+formatExactSize(p.job.Limits.Output)+": --output allows more")
	}
}
