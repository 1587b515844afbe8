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

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/testenv"
)

// commands skips the test where this machine has no sandbox for commands.
func (s sidecar) commands() {
	s.t.Helper()
	switch code, _, errs := s.ctl("run", "--", "true"); code {
	case 0:
	case 126: // refused: the machine lacks something
		testenv.Lacks(s.t, testenv.Sandbox, errs)
	default:
		s.t.Fatalf("true ends with %d: %s", code, errs)
	}
}

// The program gets all of standard input and then its end.
func TestRunWithInput(t *testing.T) {
	s := newSidecar(t)
	s.commands()
	long := strings.Repeat("0123456789abcdef", 100_000)
	if code, out, errs := s.ctlWith(t.Context(), long, "run", "-i", "--", "sh", "-c", "wc -c; exit 3"); code != 3 ||
		strings.TrimSpace(out) != fmt.Sprint(len(long)) {
		t.Errorf("%d %q %s", code, out, errs)
	}

	if code, out, _ := s.ctlWith(t.Context(), "secret", "run", "-i", "--confidential", "--", "cat"); code != 0 ||
		out != "secret" {
		t.Errorf("%d %q", code, out)
	}

	s.want(runFailed, "dfsctl: run: standard input is not a terminal", "run", "-it", "--", "cat")
	s.want(runFailed, "", "run", "-i", "--retries", "1", "--", "cat")
	s.want(cli.Usage, "", "run", "-i", "--detach", "--", "cat")
}

// screen collects the output of a command.
type screen struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *screen) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *screen) shows(text string) func() bool {
	return func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return strings.Contains(s.text.String(), text)
	}
}

// openTerminal makes a terminal of the given size. Bytes written to keyboard are its keys.
func openTerminal(t *testing.T, columns, rows uint16) (keyboard, sat *os.File) {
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
		sat, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sat.Close() })
	return keyboard, sat
}

// The program has a terminal of the same size and gets Ctrl-C itself. At the end the terminal has its old settings.
func TestRunAtATerminal(t *testing.T) {
	s := newSidecar(t)
	s.commands()
	keyboard, sat := openTerminal(t, 91, 33)
	before, err := term.GetState(int(sat.Fd()))
	if err != nil {
		t.Fatal(err)
	}

	var shown screen
	c := newRootCmd(&app{listMounts: func() ([]mounttab.Mount, error) { return nil, nil }})
	c.SetIn(sat)
	c.SetOut(&shown)
	c.SetErr(&shown)
	c.SetArgs([]string{"--data", s.data, "run", "-it", "--", "sh", "-c",
		`trap 'echo heard' INT; stty size; while :; do read line || continue; echo "got $line"
			[ "$line" = size ] && stty size; [ "$line" = end ] && exit 7; done`})
	ended := make(chan int)
	go func() { ended <- cli.Main(t.Context(), c, io.Discard) }()

	until(t, shown.shows("33 91"))
	io.WriteString(keyboard, "hello\r")
	until(t, shown.shows("got hello"))

	if err := unix.IoctlSetWinsize(int(keyboard.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 50, Row: 20}); err != nil {
		t.Fatal(err)
	}
	io.WriteString(keyboard, "size\r") // the new size goes with the next key
	until(t, shown.shows("20 50"))

	io.WriteString(keyboard, "\x03")
	until(t, shown.shows("heard"))
	io.WriteString(keyboard, "end\r")
	if code := <-ended; code != 7 {
		t.Errorf("exit code %d", code)
	}

	after, err := term.GetState(int(sat.Fd()))
	if err != nil || *after != *before {
		t.Errorf("the terminal is left as %+v, it was %+v (%v)", after, before, err)
	}
}
