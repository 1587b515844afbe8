package cli

import (
	"context"
	"io"
	"os"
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
	data, err := AwaitRead(r.ctx, func() ([]byte, error) {
		buffer := make([]byte, len(p)) // an abandoned read must not write into p
		n, err := r.src.Read(buffer)
		return buffer[:n], err
	})
	return copy(p, data), err
}

// ReadFile is os.ReadFile for a name that the user gave. That may be a pipe or a terminal, so a signal ends the wait.
func ReadFile(ctx context.Context, name string) ([]byte, error) {
	return AwaitRead(ctx, func() ([]byte, error) { return os.ReadFile(name) })
}

// AwaitRead returns the result of read, or an error as soon as ctx ends. A read of a file cannot be interrupted, so
// read may then go on until the process exits.
func AwaitRead[T any](ctx context.Context, read func() (T, error)) (T, error) {
	var result, none T
	if ctx.Err() != nil {
		return none, errInputInterrupted
	}

	done := make(chan error, 1)
	go func() {
		var err error
		result, err = read()
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, errInputInterrupted
	}
}
