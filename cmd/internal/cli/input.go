package cli

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/net/fault"
)

// SignalDelay is the wait after the end of an input of unknown size. Ctrl-C ends all programs of a pipeline, and the
// end of the input may be noticed before the signal.
const SignalDelay = 100 * time.Millisecond

var errInputInterrupted = Hint(fault.New("read", fault.Canceled, "the command was interrupted"),
	"the same command begins again")

// Input returns the standard input of c. Its reads fail once a signal has come, also while they wait for a terminal.
func Input(c *cobra.Command) io.Reader {
	return &interruptibleReader{ctx: c.Context(), src: c.InOrStdin()}
}

type interruptibleReader struct {
	ctx context.Context
	src io.Reader
}

func (r *interruptibleReader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, errInputInterrupted
	}

	var n int
	buffer := make([]byte, len(p)) // an abandoned read must not write into p
	done := make(chan error, 1)
	go func() { // a read of src cannot be interrupted, so this may last until the process exits
		var err error
		n, err = r.src.Read(buffer)
		done <- err
	}()

	select {
	case err := <-done:
		return copy(p, buffer[:n]), err
	case <-r.ctx.Done():
		return 0, errInputInterrupted
	}
}
