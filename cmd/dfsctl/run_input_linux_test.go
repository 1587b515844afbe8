package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/testenv"
)

// skipWithoutSandbox skips the test where this machine has no sandbox for commands.
func (s sidecarFixture) skipWithoutSandbox() {
	s.t.Helper()
	switch code, _, stderr := s.runCtl("run", "--", "true"); code {
	case 0:
	case 126: // refused: the machine lacks something
		testenv.Lacks(s.t, testenv.Sandbox, stderr)
	default:
		s.t.Fatalf("true ends with %d: %s", code, stderr)
	}
}

// The program gets all of standard input and then its end.
func TestRunForwardsStandardInput(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	longInput := strings.Repeat("0123456789abcdef", 100_000)
	if code, out, stderr := s.runCtlWithInput(t.Context(), longInput,
		"run", "-i", "--", "sh", "-c", "wc -c; exit 3"); code != 3 ||
		strings.TrimSpace(out) != fmt.Sprint(len(longInput)) {
		t.Errorf("%d %q %s", code, out, stderr)
	}

	if code, out, _ := s.runCtlWithInput(t.Context(), "secret",
		"run", "-i", "--confidential", "--", "cat"); code != 0 || out != "secret" {
		t.Errorf("%d %q", code, out)
	}

	s.expectOutput(runFailed, "dfsctl: run: standard input is not a terminal", "run", "-it", "--", "cat")
	s.expectOutput(runFailed, "", "run", "-i", "--retries", "1", "--", "cat")
	s.expectOutput(cli.Usage, "", "run", "-i", "--detach", "--", "cat")
}

// outputBuffer collects the output of a command.
type outputBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *outputBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *outputBuffer) containsFunc(text string) func() bool {
	return func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return strings.Contains(b.text.String(), text)
	}
}

// openTerminal makes a terminal of the given size. Bytes written to keyboard are its keys.
func openTerminal(t *testing.T, columns, rows uint16) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { keyboard.Close() })

	fd := int(keyboard.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		err = unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: rows})
	}
	if err == nil {
		terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	return keyboard, terminal
}

// The program has a terminal of the same size and gets Ctrl-C itself. At the end the terminal has its old settings.
func TestRunAtTerminalForwardsKeysAndSize(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	keyboard, terminal := openTerminal(t, 91, 33)
	before, err := term.GetState(int(terminal.Fd()))
	if err != nil {
		t.Fatal(err)
	}

	var output outputBuffer
	cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) { return nil, nil }})
	cmd.SetIn(terminal)
	cmd.SetOut(&output)
	cmd.SetErr(&output)
	cmd.SetArgs([]string{"--data", s.data, "run", "-it", "--", "sh", "-c",
		`trap 'echo heard' INT; stty size; while :; do read line || continue; echo "got $line"
			[ "$line" = size ] && stty size; [ "$line" = end ] && exit 7; done`})
	exitCode := make(chan int)
	go func() { exitCode <- cli.Main(t.Context(), cmd, io.Discard) }()

	waitUntil(t, output.containsFunc("33 91"))
	io.WriteString(keyboard, "hello\r")
	waitUntil(t, output.containsFunc("got hello"))

	if err := unix.IoctlSetWinsize(int(keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 50, Row: 20}); err != nil {
		t.Fatal(err)
	}
	io.WriteString(keyboard, "size\r") // the new size goes with the next key
	waitUntil(t, output.containsFunc("20 50"))

	io.WriteString(keyboard, "\x03")
	waitUntil(t, output.containsFunc("heard"))
	io.WriteString(keyboard, "end\r")
	if code := <-exitCode; code != 7 {
		t.Errorf("exit code %d", code)
	}

	after, err := term.GetState(int(terminal.Fd()))
	if err != nil || *after != *before {
		t.Errorf("the terminal is left as %+v, it was %+v (%v)", after, before, err)
	}
}
