package planecmd

import (
	"hash/maphash"
	"io"

	"github.com/spf13/cobra"

	"dfs/net/fault"
	"dfs/sched/worker"
)

// attemptPrinter prints the output of one task. If the task starts again, a pipe or file should still get the standard
// output of exactly one attempt. So the printer skips as many bytes of the new attempt as it has printed, and compares
// them. Output may be large, so it keeps only a checksum. If they differ, its caller fetches the skipped bytes again.
type attemptPrinter struct {
	stdout, stderr io.Writer
	skipsRepeats   bool // false: each attempt is printed from its beginning

	printed runningChecksum // of standard output
	skipped runningChecksum // of the current attempt's standard output; it catches up with printed

	// Bytes of the current attempt's standard error. After a rewind, the position is behind the printed bytes.
	stderrPosition, stderrPrinted int64
}

// runningChecksum identifies a sequence of bytes, however it is divided into writes.
type runningChecksum struct {
	hash maphash.Hash
	size int64
}

var checksumSeed = maphash.MakeSeed()

func (s *runningChecksum) reset() {
	s.hash.SetSeed(checksumSeed)
	s.size = 0
}

func (s *runningChecksum) add(data []byte) {
	_, _ = s.hash.Write(data) // never fails
	s.size += int64(len(data))
}

func newAttemptPrinter(c *cobra.Command) *attemptPrinter {
	p := &attemptPrinter{stdout: c.OutOrStdout(), stderr: c.ErrOrStderr(), skipsRepeats: isOutputData(c)}
	p.rewind()
	return p
}

// beginAttempt prepares for the first piece of another attempt.
func (p *attemptPrinter) beginAttempt() {
	p.skipped.reset()
	p.stderrPosition = 0
	p.stderrPrinted = 0
}

// rewind prepares for the first piece of the current attempt, whose standard output is then printed whole.
func (p *attemptPrinter) rewind() {
	p.printed.reset()
	p.skipped.reset()
	p.stderrPosition = 0
}

// isBehind reports whether the current attempt has written less than was printed.
func (p *attemptPrinter) isBehind() bool { return p.skipped.size < p.printed.size }

// print prints the next pieces of the current attempt. It stops and returns true if the attempt's standard output does
// not begin with the printed bytes.
func (p *attemptPrinter) print(pieces []worker.Piece) (differs bool, err error) {
	for _, piece := range pieces {
		if piece.Stream == worker.Stderr {
			err = p.printStderr(piece.Data)
		} else {
			differs, err = p.printStdout(piece.Data)
		}
		if differs || err != nil {
			break
		}
	}
	return differs, fault.WrapKind("output", fault.Other, err)
}

func (p *attemptPrinter) printStdout(data []byte) (differs bool, err error) {
	if p.isBehind() {
		n := min(int64(len(data)), p.printed.size-p.skipped.size)
		p.skipped.add(data[:n])
		if p.isBehind() {
			return false, nil
		}
		if p.skipped.hash.Sum64() != p.printed.hash.Sum64() {
			return true, nil
		}
		data = data[n:]
	}

	if p.skipsRepeats {
		p.printed.add(data)
		p.skipped.size = p.printed.size
	}
	_, err = p.stdout.Write(data)
	return false, err
}

func (p *attemptPrinter) printStderr(data []byte) error {
	repeated := min(int64(len(data)), p.stderrPrinted-p.stderrPosition)
	p.stderrPosition += int64(len(data))
	p.stderrPrinted = max(p.stderrPrinted, p.stderrPosition)
	_, err := p.stderr.Write(data[repeated:])
	return err
}
