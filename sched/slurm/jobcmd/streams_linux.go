package jobcmd

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"

	"dfs/sched/slurm"
)

// streams are the standard input, output and error of a task.
type streams struct {
	files [3]*os.File

	pipes   []*os.File // those of files that lead to labelLines
	results chan error // one for each pipe
}

// openStreams opens the files that the options of a step name. They stay open until the process exits.
func openStreams(step *slurm.Step, id int) (s *streams, err error) {
	s = &streams{files: [3]*os.File{os.Stdin, os.Stdout, os.Stderr}, results: make(chan error, 2)}
	stdin, stdout, stderr := step.Files(os.Getenv, id)

	if stdin != "" {
		s.files[0], err = os.Open(stdin)
		if err != nil {
			return nil, err
		}
	}
	s.files[1], err = s.openOutput(step, stdout, os.Stdout)
	if err != nil {
		return nil, err
	}

	if stderr != "" && stderr == stdout {
		s.files[2] = s.files[1]
		return s, nil
	}
	s.files[2], err = s.openOutput(step, stderr, os.Stderr)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// openOutput returns the file through which the task writes to the file with this name, or to own if name is empty.
func (s *streams) openOutput(step *slurm.Step, name string, own *os.File) (*os.File, error) {
	var err error
	target := own
	if name != "" {
		flags := os.O_WRONLY | os.O_CREATE | os.O_TRUNC
		if step.Append {
			flags = os.O_WRONLY | os.O_CREATE | os.O_APPEND
		}
		target, err = os.OpenFile(name, flags, 0o666)
	}
	if err != nil || !step.Label {
		return target, err
	}

	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	s.pipes = append(s.pipes, w)
	go func() {
		defer r.Close() // after an error, the task gets SIGPIPE
		s.results <- labelLines(target, r)
	}()
	return w, nil
}

// drain returns when all labelled output is written. The task must have ended.
func (s *streams) drain() (err error) {
	for _, pipe := range s.pipes {
		pipe.Close()
	}
	for range s.pipes {
		err = errors.Join(err, <-s.results)
	}
	return err
}

// labelLines copies r to w, with the number of the task before each line. It ends the last line, as Slurm does. It
// writes only whole lines, unless they are very long, so that the lines of parallel steps do not mix.
func labelLines(w io.Writer, r io.Reader) error {
	const label = "0: "
	in := bufio.NewReader(r)
	var out []byte

	for isLineStart := true; ; {
		text, readErr := in.ReadSlice('\n')
		if isLineStart && len(text) > 0 {
			out = append(out, label...)
		}
		out = append(out, text...)
		if readErr == io.EOF && (len(text) > 0 || !isLineStart) {
			out = append(out, '\n')
		}
		isLineStart = readErr == nil

		buffered, _ := in.Peek(in.Buffered())
		if len(out) > 0 && bytes.IndexByte(buffered, '\n') < 0 { // the next read may block
			if _, err := w.Write(out); err != nil {
				return err
			}
			out = out[:0]
		}

		if readErr == io.EOF {
			return nil
		} else if readErr != nil && readErr != bufio.ErrBufferFull {
			return readErr
		}
	}
}
