package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// ctlProcess is a dfsctl that runs as a process of its own.
type ctlProcess struct {
	*exec.Cmd
	stdout io.ReadCloser
	stderr outputBuffer
}

func (s sidecarFixture) startCtlProcess(args ...string) *ctlProcess {
	s.t.Helper()
	self, err := os.Executable()
	if err != nil {
		s.t.Fatal(err)
	}

	a := &ctlProcess{Cmd: exec.Command(self, append([]string{"--data", s.data}, args...)...)}
	a.Env = append(os.Environ(), asDfsctlEnv+"=1")
	a.Stderr = &a.stderr
	a.stdout, err = a.StdoutPipe()
	if err == nil {
		err = a.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return a
}

// A task does not outlive the dfsctl that shows its output, however that ends. If it waits, dfsctl says why, once.
func TestTaskEndsWhenDfsctlRunEnds(t *testing.T) {
	s := newSlowSidecar(t, "task/attach")
	printingScript := writeScript(t, `
def main():
    for i in range(1000000000):
        if i % 100000 == 0:
            print(i)
`)
	const needsMore = "MiB of memory for tasks, and the task needs 104857600\n"

	for _, x := range []struct {
		name string
		code int
		end  func(*ctlProcess)
		args []string
	}{
		{"the reader of its output has gone", runCancelled, func(a *ctlProcess) { a.stdout.Close() }, nil},
		{"it was killed", -1, func(a *ctlProcess) { a.Process.Kill() }, nil},
		{"its terminal was closed", runCancelled, func(a *ctlProcess) { a.Process.Signal(syscall.SIGHUP) }, nil},
		// timeout(1) sends SIGTERM to the process and to its group
		{"SIGTERM came twice while the task waited", runCancelled, func(a *ctlProcess) {
			a.Process.Signal(syscall.SIGTERM)
			a.Process.Signal(syscall.SIGTERM)
		}, []string{"--memory", "100T"}},
	} {
		began := time.Now()
		a := s.startCtlProcess(append(append([]string{"run", "--function", "main"}, x.args...), printingScript)...)
		if x.args == nil {
			a.stdout.Read(make([]byte, 1))
		} else {
			waitUntil(t, a.stderr.containsFunc(needsMore))
		}

		x.end(a)
		io.Copy(io.Discard, a.stdout) // an error: it is closed
		a.Wait()

		stderr := noPythonNote.ReplaceAllString(a.stderr.text.String(), "")
		wantLines := 3 // that it waits, that it fits no peer, and what the peer has
		if x.args == nil {
			stderr = withoutMachineNotes(stderr, began)
			wantLines = 0
		}
		if code := a.ProcessState.ExitCode(); code != x.code || strings.Count(stderr, "\n") != wantLines {
			t.Errorf("%s: exit code %d: %s", x.name, code, stderr)
		}
		waitUntil(t, func() bool { _, out, _ := s.runCtl("task", "list"); return strings.HasPrefix(out, "0 tasks ") })
	}
}

// A program at a terminal ends when that terminal is closed, even if it does not read.
func TestTaskEndsWithItsTerminal(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	keyboard, terminal := openTerminal(t, 80, 24)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	c := exec.Command(self, "--data", s.data, "run", "-it", "--", "sh", "-c", "trap '' HUP; echo begun; sleep 1000")
	c.Env = append(os.Environ(), asDfsctlEnv+"=1")
	c.Stdin = terminal
	c.Stdout = terminal
	c.Stderr = terminal
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	terminal.Close()

	// The first line may arrive before the local terminal is in raw mode. That terminal then adds a carriage return.
	if line, err := bufio.NewReader(keyboard).ReadString('\n'); err != nil || strings.TrimSpace(line) != "begun" {
		t.Errorf("%q %v", line, err)
	}

	keyboard.Close()
	c.Wait()
	waitUntil(t, func() bool { _, out, _ := s.runCtl("task", "list"); return strings.HasPrefix(out, "0 tasks ") })
}
