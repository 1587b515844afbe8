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

	proc := &ctlProcess{Cmd: exec.Command(self, append([]string{"--data", s.data}, args...)...)}
	proc.Env = append(os.Environ(), asDfsctlEnv+"=1")
	proc.Stderr = &proc.stderr
	proc.stdout, err = proc.StdoutPipe()
	if err == nil {
		err = proc.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return proc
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
	const needsMemoryNote = "MiB of memory for tasks, and the task needs 104857600\n"

	for _, tc := range []struct {
		name string
		code int
		end  func(*ctlProcess)
		args []string
	}{
		{"the reader of its output has gone", runCancelled, func(proc *ctlProcess) { proc.stdout.Close() }, nil},
		{"it was killed", -1, func(proc *ctlProcess) { proc.Process.Kill() }, nil},
		{"its terminal was closed", runCancelled, func(proc *ctlProcess) { proc.Process.Signal(syscall.SIGHUP) }, nil},
		// timeout(1) sends SIGTERM to the process and to its group
		{"SIGTERM came twice while the task waited", runCancelled, func(proc *ctlProcess) {
			proc.Process.Signal(syscall.SIGTERM)
			proc.Process.Signal(syscall.SIGTERM)
		}, []string{"--memory", "100T"}},
	} {
		start := time.Now()
		proc := s.startCtlProcess(append(append([]string{"run", "--function", "main"}, tc.args...), printingScript)...)
		if tc.args == nil {
			proc.stdout.Read(make([]byte, 1))
		} else {
			waitUntil(t, proc.stderr.containsFunc(needsMemoryNote))
		}

		tc.end(proc)
		io.Copy(io.Discard, proc.stdout) // fails if the pipe is closed
		proc.Wait()

		stderr := proc.stderr.text.String()
		wantLines := 3 // that the task waits, that it fits no peer, and what the peer offers
		if tc.args == nil {
			stderr = withoutMachineNotes(stderr, start)
			wantLines = 0
		}
		if code := proc.ProcessState.ExitCode(); code != tc.code || strings.Count(stderr, "\n") != wantLines {
			t.Errorf("%s: exit code %d: %s", tc.name, code, stderr)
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

	cmd := exec.Command(self, "--data", s.data, "run", "-it", "--", "sh", "-c", "trap '' HUP; echo begun; sleep 1000")
	cmd.Env = append(os.Environ(), asDfsctlEnv+"=1")
	cmd.Stdin = terminal
	cmd.Stdout = terminal
	cmd.Stderr = terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	terminal.Close()

	// The first line may arrive before the local terminal is in raw mode. That terminal then adds a carriage return.
	if line, err := bufio.NewReader(keyboard).ReadString('\n'); err != nil || strings.TrimSpace(line) != "begun" {
		t.Errorf("%q %v", line, err)
	}

	keyboard.Close()
	cmd.Wait()
	waitUntil(t, func() bool { _, out, _ := s.runCtl("task", "list"); return strings.HasPrefix(out, "0 tasks ") })
}
