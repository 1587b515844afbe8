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

// textMax is the size in bytes of the largest text that a command keeps in memory. A larger one is probably the wrong
// file, such as a film.
const textMax = 256 << 20

// ReadFile is ReadAll for a name that the user gave.
func ReadFile(ctx context.Context, name string) ([]byte, error) {
	f, err := AwaitRead(ctx, func() (*os.File, error) { return os.Open(name) }) // a pipe waits for its writer
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(ctx, name, f)
}

// ReadAll reads a text, which errors call name. Its source may be a pipe or a terminal, so a signal ends the wait. The
// error is fault.TooBig if the text exceeds textMax.
func ReadAll(ctx context.Context, name string, src io.Reader) ([]byte, error) {
	tooBig := Hint(fault.New("read", fault.TooBig, "%s has more than %d MiB", Printable(name), textMax>>20),
		"check that it is the right input, or divide it")
	if f, ok := src.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Size() > textMax {
			return nil, tooBig
		}
	}

	text, err := AwaitRead(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(src, textMax+1)) })
	if len(text) > textMax {
		return nil, tooBig
	}
	return text, err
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
