package runner

import (
	_ "embed"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/net/bytetext"
	"dfs/sched/runner/jail"
)

func TestCommandsGiveExpectedOutputAndExitCode(t *testing.T) {
	r := startSandboxRunner(t)
	for _, tc := range []struct {
		job  Job
		code int
		out  string
	}{
		{Job{Command: []string{"echo", "hello"}}, 0, "hello\n"},
		{Job{Command: []string{"sh", "-c", "exit 7"}}, 7, ""},
		{Job{Command: []string{"sh", "-c", "kill -9 $$"}}, 137, ""},
		// the last one is the directory itself
		{Job{Command: []string{"sh", "-c", "exec ls /proc/self/fd"}}, 0, "0\n1\n2\n3\n"},
		{Job{Command: []string{"cat"}, Stdin: strings.NewReader("typed")}, 0, "typed"},
		{Job{
			Command:            []string{"sh", "-c", "echo $A $PWD $HOME"},
			ProgramEnvironment: ProgramEnvironment{Env: []string{"A=b", "HOME=/"}},
		}, 0, "b /task-work /\n"},
		{Job{
			Code:    Code{Program: []byte("#!/bin/sh\necho $0 $1"), Name: "dir/hi.sh"},
			Command: []string{"one"},
		}, 0,
			"/run/hi.sh one\n"},
		{Job{Command: []string{"sh", "-c", "mktemp -u | cut -c1-5; test -t 0 || echo no terminal"}}, 0,
			"/tmp/\nno terminal\n"},
	} {
		var output syncBuffer
		tc.job.Stdout, tc.job.Stderr = &output, &output
		outcome := runJob(t, r, tc.job)
		if outcome.Cause != Exited || outcome.ExitCode != tc.code || output.String() != tc.out {
			t.Errorf("%v: %+v\n%s", tc.job.Command, outcome, output.String())
		}
	}
}

// The exit codes are those of a shell.
func TestUnstartableProgramGetsShellExitCode(t *testing.T) {
	r := startSandboxRunner(t)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "script"), []byte("#! /nosuch/interp -x\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, mode := range map[string]os.FileMode{"text": 0o644, "binary": 0o755} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte{0, 1, 2, 3}, mode); err != nil {
			t.Fatal(err)
		}
	}

	for _, tc := range []struct {
		command, dir string
		code         int
		err          string
	}{
		{"no-such-command", "", 127, "there is no program no-such-command"},
		{"/nonexist", "", 127, "there is no program /nonexist"},
		{"./script", "", 127, `./script needs the interpreter "/nosuch/interp"`},
		{"./text", "", 126, "cannot start ./text: permission denied"},
		{"./binary", "", 126, "cannot start ./binary: exec format error"},
		{"/usr", "", 126, "cannot start /usr: is a directory"},
		{"true", "/nowhere", 126, "/nowhere"},
	} {
		outcome := runJob(t, r, Job{
			Command: []string{tc.command},
			ProgramEnvironment: ProgramEnvironment{
				Dir:   bytetext.Text(tc.dir),
				Binds: []Bind{{Host: dir, Inside: "/dir"}},
			},
		})
		if outcome.Cause != Refused || outcome.ExitCode != tc.code || !strings.Contains(outcome.Err, tc.err) {
			t.Errorf("%s: %+v", tc.command, outcome)
		}
	}
}

// uncomparableWriter is a writer that is not comparable.
type uncomparableWriter []*syncBuffer

func (w uncomparableWriter) Write(b []byte) (int, error) { return w[0].Write(b) }

func TestStdoutAndStderrStaySeparate(t *testing.T) {
	r := startSandboxRunner(t)
	var stdout, stderr syncBuffer
	outcome := runJob(t, r, Job{
		Command: []string{"sh", "-c", "echo a; echo b >&2"},
		Stdout:  uncomparableWriter{&stdout},
		Stderr:  uncomparableWriter{&stderr},
	})
	if outcome.ExitCode != 0 || stdout.String() != "a\n" || stderr.String() != "b\n" {
		t.Errorf("%q %q %+v", stdout.String(), stderr.String(), outcome)
	}
}

func TestBindsAppearAtTheirPathsWithTheirMode(t *testing.T) {
	r := startSandboxRunner(t)
	drive, inputs := t.TempDir(), t.TempDir()
	os.WriteFile(filepath.Join(inputs, "in"), []byte("data"), 0o644)
	binds := []Bind{{Host: drive, Inside: "/home/ann/dfs/out", Writable: true}, {Host: inputs, Inside: "/home/ann/dfs"}}
	os.Mkdir(filepath.Join(inputs, "out"), 0o755)

	for _, runtime := range []string{Starlark, Native} {
		program := "def main():\n  files.write('result', files.read('../in') + '!')\n  files.mkdir('d')\n" +
			"  files.rename('result', 'd/r')\n  return [files.list(), files.exists('/home/ann/dfs/in')]"
		outcome := runJob(t, r, Job{
			Runtime:            runtime,
			Code:               Code{Program: []byte(program), Function: "main"},
			ProgramEnvironment: ProgramEnvironment{Binds: binds},
		})
		if got := strings.ReplaceAll(string(outcome.Result), " ", ""); got != `[["d"],true]` {
			t.Errorf("%s: %s %+v", runtime, got, outcome)
		}
		if b, err := os.ReadFile(filepath.Join(drive, "d", "r")); string(b) != "data!" {
			t.Errorf("%s: %q %v", runtime, b, err)
		}
		os.RemoveAll(filepath.Join(drive, "d"))

		outcome = runJob(t, r, Job{
			Runtime:            runtime,
			Code:               Code{Program: []byte("files.write('/home/ann/dfs/in', 'x')")},
			ProgramEnvironment: ProgramEnvironment{Binds: binds},
		})
		if b, _ := os.ReadFile(filepath.Join(inputs, "in")); outcome.ExitCode != 1 || string(b) != "data" {
			t.Errorf("%s wrote to a read-only directory: %q %+v", runtime, b, outcome)
		}
	}
}

func TestPendingHostCallEndsWithProgram(t *testing.T) {
	r := startSandboxRunner(t)
	program := "import os, threading\nthreading.Timer(0.05, os._exit, [3]).start()\nsem.wait('s')"
	outcome := runJob(t, r, Job{
		Code: Code{Program: []byte(program)},
		Host: &fakePlane{values: map[string]json.RawMessage{}},
	})
	if outcome.Cause != Exited || outcome.ExitCode != 3 {
		t.Errorf("%+v", outcome)
	}
}

func TestAutoRuntimeFallsBackFromStarlarkToPython(t *testing.T) {
	r := startSandboxRunner(t)
	for _, tc := range []struct{ program, runtime, result string }{
		{"def main(x): return x * x", Starlark, "25"},
		{"import math\ndef main(x): return math.factorial(x)", Native, "120"},
		{"def main(x): return f'{x}'", Native, `"5"`},
		{"def main(x): return sum([x, round(1.2)])", Native, "6"},    // Starlark has no such name
		{"def main(x): return [c for c in str(x)]", Native, `["5"]`}, // Starlark does not iterate over strings
		// it has printed something, so there is no second try
		{"def main(x):\n  print(x)\n  return [c for c in 'a']", Starlark, ""},
		{"def main(x): return 1 // 0", Native, ""},
		{"def main(x): fail('no')", Starlark, ""},
	} {
		outcome := runJob(t, r, Job{Code: Code{
			Program:  []byte(tc.program),
			Function: "main",
			Args:     json.RawMessage("[5]"),
		}})
		if outcome.Runtime != tc.runtime || string(outcome.Result) != tc.result ||
			(outcome.ExitCode == 0) != (tc.result != "") {
			t.Errorf("%s: %s %+v", tc.program, outcome.Result, outcome)
		}
	}

	r.python = ""
	for program, wantLacked := range map[string]bool{
		"import math":                true,
		"print(1)\n[c for c in 'a']": false,
		"fail('no')":                 false,
	} {
		if outcome := runJob(t, r, Job{Code: Code{Program: []byte(program)}}); outcome.ExitCode != 1 ||
			outcome.LackedRuntime != wantLacked {
			t.Errorf("without python3, %s: %+v", program, outcome)
		}
	}
}

func TestTerminalPassesSizeInputAndCtrlC(t *testing.T) {
	r := startSandboxRunner(t)
	stdin, keyboard := io.Pipe()
	defer keyboard.Close()
	var screen syncBuffer
	p := startJob(t, r, Job{
		Command:  []string{"sh", "-c", "stty size; exec 3</dev/tty; read x <&3; echo got $x; stty size; sleep 3600"},
		Terminal: &TerminalSize{80, 25},
		Stdin:    stdin,
		Stdout:   &screen,
	})
	go func() { // nobody reads keys that are pressed later
		<-p.done
		stdin.Close()
	}()

	waitUntil(t, "its size", func() bool { return strings.Contains(screen.String(), "25 80") })
	if err := p.Resize(TerminalSize{132, 50}); err != nil {
		t.Fatal(err)
	}

	io.WriteString(keyboard, "line\n")
	waitUntil(t, "an answer", func() bool { return strings.Contains(screen.String(), "got line\r\n50 132") })
	waitUntil(t, "its end", func() bool {
		keyboard.Write([]byte{3}) // Ctrl-C; a shell that is just starting a command may miss one
		select {
		case <-p.done:
			return true
		default:
			return false
		}
	})
	if outcome := p.Wait(); outcome.ExitCode != 130 {
		t.Errorf("%+v", outcome)
	}
}

//go:embed testdata/probes.py
var escapeProbes []byte

func BenchmarkSandbox(b *testing.B) {
	r := startSandboxRunner(b)
	for name, job := range map[string]Job{
		"command": {Command: []string{"true"}},
		"python3": {
			Runtime: Native,
			Code: Code{
				Program:  []byte("def main(x): return x * x"),
				Function: "main",
				Args:     json.RawMessage(`[5]`),
			},
		},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if outcome := runJob(b, r, job); outcome.ExitCode != 0 {
					b.Fatal(outcome)
				}
			}
		})
	}
}

// Everything that a sandbox shows of the machine is read-only, and the devices still work.
func TestHostMountsAreReadOnlyInSandbox(t *testing.T) {
	var output syncBuffer
	outcome := runJob(t, startSandboxRunner(t),
		Job{Command: []string{"sh", "-c", "echo >/dev/null && cat /proc/self/mountinfo"}, Stdout: &output})
	if outcome.ExitCode != 0 || !strings.Contains(output.String(), " /dev/null ") {
		t.Fatalf("%+v %s", outcome, output.String())
	}

	ownMounts := []string{"/tmp", "/var/tmp", jail.HomeDir, jail.WorkDir, "/dev/pts"}
	for line := range strings.Lines(output.String()) {
		fields := strings.Fields(line)
		if mountPoint, flags := fields[4], fields[5]; !slices.Contains(ownMounts, mountPoint) &&
			!strings.HasPrefix(flags, "ro,nosuid") {
			t.Errorf("%s is mounted with %s", mountPoint, flags)
		}
	}
}

// The start methods spawn and forkserver read the main module from its file, also if the program was sent here.
func TestMultiprocessingWorksInSubmittedProgram(t *testing.T) {
	const program = `import multiprocessing
def square(x): return x * x
if __name__ == "__main__":
    for how in "spawn", "forkserver":
        with multiprocessing.get_context(how).Pool(1) as pool:
            print(__file__, pool.map_async(square, [2, 3]).get(50))
`
	var stdout, stderr syncBuffer
	outcome := runJob(t, startSandboxRunner(t), Job{
		Code:    Code{Name: "pool.py", Program: []byte(program)},
		Runtime: Native,
		Stdout:  &stdout,
		Stderr:  &stderr,
	})
	if outcome.ExitCode != 0 || stdout.String() != "pool.py [4, 9]\npool.py [4, 9]\n" {
		t.Errorf("%+v %q %.500s", outcome, stdout.String(), stderr.String())
	}
}
