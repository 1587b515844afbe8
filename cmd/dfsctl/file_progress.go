package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const copyProgressInterval = 250 * time.Millisecond

var errCopyInterrupted = fault.New("file", fault.Canceled, "the command was interrupted")

// copyWithProgress lets store read src, shows how far it is, and returns the number of bytes. total is 0 if it is
// unknown. The bytes pass through a pipe, so that reading and storing overlap, and Ctrl-C ends the wait for a silent
// source.
func copyWithProgress(
	c *cobra.Command, name string, src io.Reader, total int64, store func(io.Reader) error,
) (int64, error) {
	var progressWG sync.WaitGroup
	defer progressWG.Wait()
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()

	r, w := io.Pipe()
	counter := &countingReader{src: src}
	context.AfterFunc(ctx, func() { w.CloseWithError(errCopyInterrupted) })
	go func() { // a read of src cannot be interrupted, so nobody waits for this
		_, err := io.CopyBuffer(w, counter, make([]byte, 1<<20))
		if err == nil && total == 0 && !clock.Sleep(ctx, cli.SignalDelay) {
			err = errCopyInterrupted
		}
		w.CloseWithError(fileError(name, err))
	}()

	progressWG.Go(func() {
		line := newProgressLine(c.ErrOrStderr())
		began := time.Now()
		defer line.clear()
		for clock.Sleep(ctx, copyProgressInterval) {
			line.show(formatCopyProgress(counter.count.Load(), total, time.Since(began)))
		}
	})

	err := store(r)
	return counter.count.Load(), err
}

func formatCopyProgress(done, total int64, elapsed time.Duration) string {
	switch {
	case total == 0 || done > total:
		return cluster.FormatBytes(done)
	case done == total:
		return cluster.FormatBytes(done) + ", waiting for the sync"
	}
	bar := cli.ProgressLine(total, total-done, elapsed)
	return fmt.Sprintf("%s of %s  %s", cluster.FormatBytes(done), cluster.FormatBytes(total), bar)
}

type countingReader struct {
	src   io.Reader
	count atomic.Int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.src.Read(p)
	c.count.Add(int64(n))
	return n, err
}
