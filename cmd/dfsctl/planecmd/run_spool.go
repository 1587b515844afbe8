package planecmd

import (
	"io"
	"os"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// outputSpool holds back the standard output of an attempt, which another attempt may still replace. Output may be
// large, so it goes to a temporary file. The zero value is empty.
type outputSpool struct {
	file     *os.File // nil while the spool is empty
	isLinked bool     // Windows cannot remove an open file
}

// Write implements io.Writer.
func (s *outputSpool) Write(data []byte) (n int, err error) {
	if len(data) == 0 {
		return 0, nil
	}

	if s.file == nil {
		s.file, err = os.CreateTemp("", "dfs-output-")
		s.isLinked = err == nil && os.Remove(s.file.Name()) != nil
	}
	if err == nil {
		n, err = s.file.Write(data)
	}
	if err != nil {
		err = cli.Hint(fault.WrapKind("spool for --retries", fault.Other, err),
			"set TMPDIR to a directory with enough free space")
	}
	return n, err
}

// discard empties the spool, and reports whether it had any output.
func (s *outputSpool) discard() bool {
	if s.file == nil {
		return false
	}

	_ = s.file.Close() // nobody needs its contents any more
	if s.isLinked {
		_ = os.Remove(s.file.Name())
	}
	*s = outputSpool{}
	return true
}

// flush moves the contents of the spool to w.
func (s *outputSpool) flush(w io.Writer) error {
	if s.file == nil {
		return nil
	}
	defer s.discard()

	_, err := s.file.Seek(0, io.SeekStart)
	if err == nil {
		_, err = io.Copy(w, s.file)
	}
	return fault.WrapKind("output", fault.Other, err)
}
