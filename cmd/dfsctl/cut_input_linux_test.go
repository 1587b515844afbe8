package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
)

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// runCtlWithStreams runs dfsctl with in as its standard input.
func (s sidecarFixture) runCtlWithStreams(
	ctx context.Context, in io.Reader, output io.Writer, args ...string,
) (code int) {
	cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) { return nil, nil }})
	cmd.SetIn(in)
	cmd.SetOut(output)
	cmd.SetErr(output)
	cmd.SetArgs(append([]string{"--data", s.data}, args...))
	return cli.Main(ctx, cmd, output)
}

func TestStdinReadErrorIsNotEndOfInput(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	for _, tc := range []struct {
		err  error
		code int
		text string
	}{{syscall.EIO, runFailed, "cannot read all of standard input"}, {syscall.EBADF, 0, "complete"}} {
		var output outputBuffer
		in := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(tc.err))
		code := s.runCtlWithStreams(t.Context(), in, &output, "run", "-i", "--", "sh", "-c", "cat && echo complete")
		if code != tc.code || !output.containsFunc(tc.text)() || output.containsFunc("complete")() != (code == 0) {
			t.Errorf("%v: exit code %d: %s", tc.err, code, &output.text)
		}
	}
}

// Ctrl-C also ends the program that feeds dfsctl in a pipeline. This task survives TERM, so it would see a false EOF.
func TestCtrlCIsNotTheEndOfInput(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	ctx, interrupt := context.WithCancel(t.Context())
	in := readerFunc(func([]byte) (int, error) {
		<-ctx.Done()
		return 0, io.EOF
	})

	var output outputBuffer
	exitCode := make(chan int)
	go func() {
		exitCode <- s.runCtlWithStreams(ctx, in, &output, "run", "-i", "--grace", "1s", "--", "sh", "-c",
			"trap '' TERM; echo begun; cat; echo complete")
	}()
	waitUntil(t, output.containsFunc("begun"))
	interrupt()
	if code := <-exitCode; code != exitInterrupted || output.containsFunc("complete")() {
		t.Errorf("exit code %d: %s", code, &output.text)
	}
}

func TestCtrlCEndsTheWaitForInput(t *testing.T) {
	s := newSidecar(t)
	for _, command := range []string{"kv set k -", "task batch -", "run --each -- true", "sim sched --trace -"} {
		ctx, interrupt := context.WithCancel(t.Context())
		silentTerminal := readerFunc(func([]byte) (int, error) {
			interrupt()
			<-t.Context().Done()
			return 0, io.EOF
		})

		var output outputBuffer
		code := s.runCtlWithStreams(ctx, silentTerminal, &output, strings.Fields(command)...)
		if code == 0 || !output.containsFunc("interrupted")() {
			t.Errorf("%s: exit code %d: %s", command, code, &output.text)
		}
	}
}

func TestCtrlCEndsTheWaitForANamedPipe(t *testing.T) {
	s := newSidecar(t)
	for _, command := range []string{"run", "run --each -- true ::::", "task batch", "sim sched --trace"} {
		pipe := filepath.Join(t.TempDir(), "pipe")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}

		ctx, interrupt := context.WithCancel(t.Context())
		var output outputBuffer
		exitCode := make(chan int)
		go func() { exitCode <- s.runCtlWithStreams(ctx, nil, &output, append(strings.Fields(command), pipe)...) }()
		silentWriter, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns once dfsctl has opened the pipe
		if err != nil {
			t.Fatal(err)
		}

		interrupt()
		waitUntil(t, output.containsFunc("interrupted"))
		if code := <-exitCode; code == 0 {
			t.Errorf("%s: exit code 0: %s", command, &output.text)
		}
		silentWriter.Close()
	}
}

// interruptingWriter calls interrupt at each write.
type interruptingWriter struct{ interrupt func() }

func (w interruptingWriter) Write(p []byte) (int, error) {
	w.interrupt()
	return len(p), nil
}

func TestInterruptDuringSubmitLeavesNoTask(t *testing.T) {
	s := newSidecar(t)
	endlessScript := writeScript(t, "def main():\n    for i in range(1000000000):\n        pass\n")

	// The note about the variable comes between reading the program and submitting it.
	ctx, interrupt := context.WithCancel(t.Context())
	code := s.runCtlWithStreams(ctx, nil, interruptingWriter{interrupt},
		"run", "--env", "UNSET", "--function", "main", endlessScript)
	if code != runCancelled {
		t.Error(code)
	}
	s.expectOutput(0, "0 tasks wait or run\n", "task", "list")
}
