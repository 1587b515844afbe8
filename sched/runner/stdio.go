package runner

import (
	"io"
	"os"
	"sync"

	"dfs/sched/runner/jail"
	"dfs/sched/runner/protocol"
)

// sandboxStdio connects a sandbox with the reader and the writers of its job.
type sandboxStdio struct {
	p       *Process
	theirs  []*os.File // closed once the program has them
	ours    []*os.File
	copying sync.WaitGroup
}

// open creates the pipes of the program. If usesProtocol is true, it also creates a connection for calls.
func (s *sandboxStdio) open(usesProtocol bool) (jail.Pipes, *protocol.Conn, error) {
	var p jail.Pipes
	var conn *protocol.Conn
	if usesProtocol {
		in, to, err := os.Pipe()
		if err != nil {
			return p, nil, err
		}
		s.theirs = append(s.theirs, in)
		s.ours = append(s.ours, to)

		from, out, err := os.Pipe()
		if err != nil {
			return p, nil, err
		}
		s.theirs = append(s.theirs, out)
		s.ours = append(s.ours, from)
		p.TalkIn = in
		p.TalkOut = out
		conn = protocol.New(from, to, protocol.ToRunnerMax)
	}

	j := &s.p.job
	if j.Terminal != nil {
		t, err := s.openTerminal(*j.Terminal)
		p.Stdin = t
		p.Stdout = t
		p.Stderr = t
		return p, conn, err
	}

	var err error
	p.Stdin, err = s.inputPipe(j.Stdin)
	if err != nil {
		return p, nil, err
	}

	p.Stdout, err = s.outputPipe(j.Stdout)
	if err != nil {
		return p, nil, err
	}

	p.Stderr = p.Stdout
	if !sameWriter(j.Stderr, j.Stdout) {
		p.Stderr, err = s.outputPipe(j.Stderr)
	}
	return p, conn, err
}

// openTerminal makes a terminal between the program and the reader and writer of the job.
func (s *sandboxStdio) openTerminal(size Size) (*os.File, error) {
	ours, theirs, err := openTerminal(size)
	if err != nil {
		return nil, err
	}

	s.theirs = append(s.theirs, theirs)
	s.ours = append(s.ours, ours)
	s.p.setTerminal(ours)
	if in := s.p.job.Stdin; in != nil {
		go io.Copy(ours, in) // a blocked read outlives the attempt
	}
	s.copyOutput(ours, s.p.job.Stdout)
	return theirs, nil
}

// sameWriter reports whether two writers are equal. Equal ones share a pipe, so that their lines stay in order. Writers
// that are not comparable count as different.
func sameWriter(a, b io.Writer) bool {
	defer func() { recover() }()
	return a == b
}

// inputPipe copies r to the program until either ends. A blocked read outlives the attempt.
func (s *sandboxStdio) inputPipe(r io.Reader) (*os.File, error) {
	if r == nil {
		null, err := os.Open(os.DevNull)
		s.theirs = append(s.theirs, null)
		return null, err
	}

	inside, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	s.theirs = append(s.theirs, inside)
	go func() {
		io.Copy(to, r)
		to.Close()
	}()
	return inside, nil
}

// outputPipe copies the output of the program to w, up to the limit.
func (s *sandboxStdio) outputPipe(w io.Writer) (*os.File, error) {
	from, outside, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	s.theirs = append(s.theirs, outside)
	s.ours = append(s.ours, from)
	s.copyOutput(from, w)
	return outside, nil
}

// copyOutput copies until the program's end of the given file is closed.
func (s *sandboxStdio) copyOutput(from *os.File, w io.Writer) {
	s.copying.Go(func() {
		b := make([]byte, 32<<10)
		for {
			n, err := from.Read(b)
			if n > 0 {
				s.p.writeOutput(w, b[:n])
			}
			if err != nil {
				return
			}
		}
	})
}

// closeTheirs closes this process's copies of the program's pipe ends.
func (s *sandboxStdio) closeTheirs() {
	for _, f := range s.theirs {
		f.Close()
	}
	s.theirs = nil
}

// drain returns when all output of the program was passed on.
func (s *sandboxStdio) drain() { s.copying.Wait() }

func (s *sandboxStdio) close() {
	s.closeTheirs()
	s.drain()
	for _, f := range s.ours {
		f.Close()
	}
}
