package runner

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"dfs/sched/runner/jail"
	"dfs/sched/runner/protocol"
)

// sandboxStdio connects a sandbox with the reader and the writers of its job.
type sandboxStdio struct {
	process            *Process
	childFiles         []*os.File // closed once the program has them
	parentFiles        []*os.File
	outputCopiers      sync.WaitGroup
	outputs, talkPipes []*os.File // parts of parentFiles
	watchedInput       *os.File   // one of parentFiles, or nil; see Job.WatchStdin
}

// open creates the pipes of the program. If usesProtocol is true, it also creates a connection for calls.
func (s *sandboxStdio) open(usesProtocol bool) (jail.Pipes, *protocol.Conn, error) {
	var pipes jail.Pipes
	var conn *protocol.Conn
	if usesProtocol {
		childRead, parentWrite, err := os.Pipe()
		if err != nil {
			return pipes, nil, err
		}
		s.childFiles = append(s.childFiles, childRead)
		s.parentFiles = append(s.parentFiles, parentWrite)

		parentRead, childWrite, err := os.Pipe()
		if err != nil {
			return pipes, nil, err
		}
		s.childFiles = append(s.childFiles, childWrite)
		s.parentFiles = append(s.parentFiles, parentRead)
		s.talkPipes = []*os.File{parentRead, parentWrite}
		pipes.TalkIn = childRead
		pipes.TalkOut = childWrite
		conn = protocol.New(parentRead, parentWrite, protocol.ToRunnerMax)
	}

	job := &s.process.job
	if job.Terminal != nil {
		terminal, err := s.openTerminal(*job.Terminal)
		pipes.Stdin = terminal
		pipes.Stdout = terminal
		pipes.Stderr = terminal
		return pipes, conn, err
	}

	var err error
	pipes.Stdin, err = s.inputPipe(job.Stdin)
	if err != nil {
		return pipes, nil, err
	}

	pipes.Stdout, err = s.outputPipe(&s.process.stdout)
	if err != nil {
		return pipes, nil, err
	}

	pipes.Stderr = pipes.Stdout
	if !s.process.stderr.equals(&s.process.stdout) {
		pipes.Stderr, err = s.outputPipe(&s.process.stderr)
	}
	return pipes, conn, err
}

// openTerminal makes a terminal between the program and the reader and writer of the job.
func (s *sandboxStdio) openTerminal(size TerminalSize) (*os.File, error) {
	master, childEnd, err := openTerminal(size)
	if err != nil {
		return nil, err
	}

	s.childFiles = append(s.childFiles, childEnd)
	s.parentFiles = append(s.parentFiles, master)
	s.process.setTerminal(master)
	if in := s.process.job.Stdin; in != nil {
		go io.Copy(master, in) // a blocked read outlives the attempt
	}
	s.copyOutput(master, &s.process.stdout)
	return childEnd, nil
}

// inputPipe copies r to the program until either ends. A blocked read outlives the attempt.
func (s *sandboxStdio) inputPipe(r io.Reader) (*os.File, error) {
	if r == nil && s.process.job.WatchStdin {
		if empty, err := openWatchedInput(); err == nil { // otherwise the Outcome cannot tell
			s.watchedInput = empty
			s.parentFiles = append(s.parentFiles, empty)
			return empty, nil
		}
	}
	if r == nil {
		null, err := os.Open(os.DevNull)
		s.childFiles = append(s.childFiles, null)
		return null, err
	}

	childRead, parentWrite, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	s.childFiles = append(s.childFiles, childRead)
	go func() {
		io.Copy(parentWrite, r)
		parentWrite.Close()
	}()
	return childRead, nil
}

// readStdin returns Outcome.ReadStdin.
func (s *sandboxStdio) readStdin() *bool {
	if s.watchedInput == nil {
		return nil
	}
	wasRead, err := wasAccessed(s.watchedInput)
	if err != nil {
		return nil
	}
	return &wasRead
}

// outputPipe copies the output of the program to a stream.
func (s *sandboxStdio) outputPipe(to *outputStream) (*os.File, error) {
	parentRead, childWrite, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	s.childFiles = append(s.childFiles, childWrite)
	s.parentFiles = append(s.parentFiles, parentRead)
	s.copyOutput(parentRead, to)
	return childWrite, nil
}

// copyOutput copies until the program's end of the given file is closed, or until it is empty after limitWaits.
func (s *sandboxStdio) copyOutput(from *os.File, to *outputStream) {
	s.outputs = append(s.outputs, from)
	s.outputCopiers.Go(func() {
		b := make([]byte, 32<<10)
		var err error
		for err == nil {
			var n int
			if n, err = from.Read(b); n > 0 {
				s.process.writeOutput(to, b[:n])
			}
		}

		for left := bufferedOutputMax; left > 0 && errors.Is(err, os.ErrDeadlineExceeded); {
			n := readBuffered(from, b)
			if n == 0 {
				return
			}
			s.process.writeOutput(to, b[:n])
			left -= n
		}
	})
}

// bufferedOutputMax is more than a pipe holds, which is at most 1 MiB unless root has raised that limit.
const bufferedOutputMax = 16 << 20

// limitWaits is called when no process of the attempt is left. A direct attempt may have passed its pipes to other
// processes, such as the master of an ssh connection, which must not keep it from ending.
func (s *sandboxStdio) limitWaits() {
	if !s.process.job.NoSandbox {
		return
	}

	const lastMessageTime = 10 * time.Second
	for _, f := range s.outputs {
		_ = f.SetReadDeadline(time.Now()) // it may be closed already
	}
	for _, f := range s.talkPipes {
		_ = f.SetDeadline(time.Now().Add(lastMessageTime))
	}
}

// closeChildFiles closes this process's copies of the program's pipe ends.
func (s *sandboxStdio) closeChildFiles() {
	for _, f := range s.childFiles {
		f.Close()
	}
	s.childFiles = nil
}

// drain returns when all output of the program was passed on.
func (s *sandboxStdio) drain() { s.outputCopiers.Wait() }

func (s *sandboxStdio) close() {
	s.closeChildFiles()
	s.drain()
	for _, f := range s.parentFiles {
		f.Close()
	}
}
