package jail

import (
	"bufio"
	"debug/elf"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"dfs/net/testenv"
	"dfs/sched/runner/prereq"
)

// sandboxShell is bash in a sandbox.
type sandboxShell struct {
	*Sandbox
	t     *testing.T
	in    io.Writer
	lines *bufio.Scanner
}

func startShell(t *testing.T) *sandboxShell {
	t.Helper()
	needSandbox(t)

	stdin, stdinWriter, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	stdoutReader, stdout, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}

	env := []string{"PATH=" + Path, "HOME=/tmp"}
	sandbox, err := Start("/proc/self/exe", Spec{
		Argv:               []string{"bash", "--norc"},
		ProgramEnvironment: ProgramEnvironment{Env: env, Dir: "/tmp"},
		Memory:             64 << 20,
		Scratch:            1 << 20,
		Processes:          8,
		Weaker:             true,
	},
		Pipes{Stdin: stdin, Stdout: stdout, Stderr: stdout})
	stdin.Close()
	stdout.Close()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sandbox.Kill(); sandbox.Wait(); stdinWriter.Close(); stdoutReader.Close() })
	return &sandboxShell{sandbox, t, stdinWriter, bufio.NewScanner(stdoutReader)}
}

// requireOutput runs a command, and checks a part of its output.
func (s *sandboxShell) requireOutput(command, want string) {
	s.t.Helper()
	fmt.Fprintln(s.in, command+"; echo END")
	text := ""
	for s.lines.Scan() && s.lines.Text() != "END" {
		text += s.lines.Text() + "\n"
	}
	if !strings.Contains(text, want) {
		s.t.Fatalf("%s: %q, want %q", command, text, want)
	}
}

// connectCommand is a command that connects to a closed port of the sandbox's own loopback interface.
const connectCommand = "true </dev/tcp/127.0.0.1/1"

func TestConnectWorksWithEarlyOrLateConnector(t *testing.T) {
	defer func() { forceEarlyConnector = false }()
	for _, forceEarlyConnector = range []bool{false, true} {
		shell := startShell(t)
		if forceEarlyConnector {
			shell.requireOutput("tr '\\0' ' ' </proc/2/cmdline; echo", connectorEntry)
		}
		shell.requireOutput(connectCommand, "Connection refused")
		shell.requireOutput(connectCommand, "Connection refused")
	}
}

func TestLookupOfUserStartsNoConnector(t *testing.T) {
	shell := startShell(t)
	if executable, err := elf.Open("/proc/self/exe"); err == nil {
		defer executable.Close()
		if executable.Section(".interp") != nil {
			t.Skip("a dynamically linked binary always starts the connector")
		}
	}

	shell.requireOutput("id", "uid=")
	if pids := processTree(shell.pid1.Pid); len(pids) != 2 {
		t.Errorf("got the processes %v, want only process 1 and the shell", pids)
	}
}

// At the limit of processes, a connect call does not hang, and signals still arrive.
func TestConnectFailsAndSignalsArriveAtProcessLimit(t *testing.T) {
	shell := startShell(t)
	shell.requireOutput("trap 'exit 5' TERM; echo ready", "ready")
	if !shell.group.hasLimits {
		testenv.Lacks(t, testenv.ControlGroups, "the sandbox got none")
	}

	setProcessLimit := func(processes int) {
		dir := shell.group.pidsDir
		if dir == "" {
			dir = shell.group.unifiedDir
		}
		if err := writeSetting(dir+"/pids.max", fmt.Sprint(processes)); err != nil {
			t.Fatal(err)
		}
	}

	if connectorIsLate := len(processTree(shell.pid1.Pid)) == 2; connectorIsLate {
		for _, processes := range []int{2, 3} { // no room for the connector, or for its threads
			setProcessLimit(processes)
			shell.requireOutput(connectCommand, "Resource temporarily unavailable")
		}
		setProcessLimit(100)
		shell.requireOutput(connectCommand, "Connection refused")
	}

	setProcessLimit(1)
	if err := shell.Signal("TERM"); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(shell.in, "while :; do read -t 0.01; done")
	if exit := shell.Wait(); exit.Code != 5 {
		t.Errorf("%+v", exit)
	}
}

// Sandboxes do not depend on their spawner, and the next one gets another spawner.
func TestSandboxesSurviveEndOfSpawner(t *testing.T) {
	shell := startShell(t)
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	spawner := spawnerOf("/proc/self/exe")
	for _, endSpawner := range []func(){func() { spawner.cmd.Process.Kill() }, spawner.stop} {
		endSpawner()
		sandbox, err := Start("/proc/self/exe", Spec{
			Argv:               []string{"/bin/true"},
			ProgramEnvironment: ProgramEnvironment{Dir: "/tmp"},
			Memory:             64 << 20,
			Scratch:            1 << 20,
			Processes:          8,
			Weaker:             true,
		}, Pipes{Stdin: null, Stdout: null, Stderr: null})
		if err != nil {
			t.Fatal(err)
		}
		if exit := sandbox.Wait(); exit.Code != 0 {
			t.Errorf("%+v", exit)
		}
		shell.requireOutput("echo alive", "alive")
	}
}

func TestDedupeEnvKeepsLastValidValue(t *testing.T) {
	got := dedupeEnv([]string{"A=1", "B", "=x", "A=2=3", "C=\x00"})
	if want := []string{"A=2=3", "B="}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// Process 1 has no Go runtime. A function that checks its stack, or tells the race detector, could hang it.
func TestProcess1NeedsNoRuntime(t *testing.T) {
	for _, file := range []string{"first_linux.go", "first_supervise_linux.go"} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for part := range strings.SplitSeq(string(source), "\n\n") {
			if strings.Contains("\n"+part, "\nfunc ") && !strings.Contains(part, "//go:nosplit\n//go:norace\n") {
				t.Errorf("no go:nosplit and go:norace:\n%.200s", part)
			}
		}
	}
}

var missingSandbox = sync.OnceValue(func() prereq.MissingSandboxFeature {
	return SandboxMissing("/proc/self/exe", true)
})

func needSandbox(t *testing.T) {
	t.Helper()
	if missing := missingSandbox(); missing.Problem != "" {
		testenv.Lacks(t, testenv.Sandbox, missing)
	}
}
