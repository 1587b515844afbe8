package runner

import (
	_ "embed"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/bytetext"
	"dfs/sched/runner/jail"
)

func TestCommandsGiveExpectedOutputAndExitCode(t *testing.T) {
	r := startSandboxRunner(t)
	for _, c := range []struct {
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
		}, 0, "b /tmp /\n"},
		{Job{
			Code:    Code{Program: []byte("#!/bin/sh\necho $0 $1"), Name: "dir/hi.sh"},
			Command: []string{"one"},
		}, 0,
			"/run/hi.sh one\n"},
		{Job{Command: []string{"sh", "-c", "mktemp -u | cut -c1-5; test -t 0 || echo no terminal"}}, 0,
			"/tmp/\nno terminal\n"},
	} {
		var text syncBuffer
		c.job.Stdout, c.job.Stderr = &text, &text
		out := runJob(t, r, c.job)
		if out.Cause != Exited || out.ExitCode != c.code || text.String() != c.out {
			t.Errorf("%v: %+v\n%s", c.job.Command, out, text.String())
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

	for _, c := range []struct {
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
		out := runJob(t, r, Job{
			Command: []string{c.command},
			ProgramEnvironment: ProgramEnvironment{
				Dir:   bytetext.Text(c.dir),
				Binds: []Bind{{Host: dir, Inside: "/dir"}},
			},
		})
		if out.Cause != Refused || out.ExitCode != c.code || !strings.Contains(out.Err, c.err) {
			t.Errorf("%s: %+v", c.command, out)
		}
	}
}

// uncomparableWriter is a writer that is not comparable.
type uncomparableWriter []*syncBuffer

func (l uncomparableWriter) Write(b []byte) (int, error) { return l[0].Write(b) }

func TestStdoutAndStderrStaySeparate(t *testing.T) {
	r := startSandboxRunner(t)
	var text, errs syncBuffer
	out := runJob(t, r, Job{
		Command: []string{"sh", "-c", "echo a; echo b >&2"},
		Stdout:  uncomparableWriter{&text},
		Stderr:  uncomparableWriter{&errs},
	})
	if out.ExitCode != 0 || text.String() != "a\n" || errs.String() != "b\n" {
		t.Errorf("%q %q %+v", text.String(), errs.String(), out)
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
		out := runJob(t, r, Job{
			Runtime:            runtime,
			Code:               Code{Program: []byte(program), Function: "main"},
			ProgramEnvironment: ProgramEnvironment{Binds: binds},
		})
		if got := strings.ReplaceAll(string(out.Result), " ", ""); got != `[["d"],true]` {
			t.Errorf("%s: %s %+v", runtime, got, out)
		}
		if b, err := os.ReadFile(filepath.Join(drive, "d", "r")); string(b) != "data!" {
			t.Errorf("%s: %q %v", runtime, b, err)
		}
		os.RemoveAll(filepath.Join(drive, "d"))

		out = runJob(t, r, Job{
			Runtime:            runtime,
			Code:               Code{Program: []byte("files.write('/home/ann/dfs/in', 'x')")},
			ProgramEnvironment: ProgramEnvironment{Binds: binds},
		})
		if b, _ := os.ReadFile(filepath.Join(inputs, "in")); out.ExitCode != 1 || string(b) != "data" {
			t.Errorf("%s wrote to a read-only directory: %q %+v", runtime, b, out)
		}
	}
}

func TestPendingHostCallEndsWithProgram(t *testing.T) {
	r := startSandboxRunner(t)
	program := "import os, threading\nthreading.Timer(0.05, os._exit, [3]).start()\nsem.wait('s')"
	out := runJob(t, r, Job{
		Code: Code{Program: []byte(program)},
		Host: &fakePlane{values: map[string]json.RawMessage{}},
	})
	if out.Cause != Exited || out.ExitCode != 3 {
		t.Errorf("%+v", out)
	}
}

func TestAutoRuntimeFallsBackFromStarlarkToPython(t *testing.T) {
	r := startSandboxRunner(t)
	for _, c := range []struct{ program, runtime, result string }{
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
		out := runJob(t, r, Job{Code: Code{
			Program:  []byte(c.program),
			Function: "main",
			Args:     json.RawMessage("[5]"),
		}})
		if out.Runtime != c.runtime || string(out.Result) != c.result || (out.ExitCode == 0) != (c.result != "") {
			t.Errorf("%s: %s %+v", c.program, out.Result, out)
		}
	}

	r.python = ""
	for program, unfit := range map[string]bool{
		"import math":                true,
		"print(1)\n[c for c in 'a']": false,
		"fail('no')":                 false,
	} {
		if out := runJob(t, r, Job{Code: Code{Program: []byte(program)}}); out.ExitCode != 1 ||
			out.LackedRuntime != unfit {
			t.Errorf("without python3, %s: %+v", program, out)
		}
	}
}

func TestTerminalPassesSizeInputAndCtrlC(t *testing.T) {
	r := startSandboxRunner(t)
	keys, keyboard := io.Pipe()
	defer keyboard.Close()
	var screen syncBuffer
	p := startJob(t, r, Job{
		Command:  []string{"sh", "-c", "stty size; exec 3</dev/tty; read x <&3; echo got $x; stty size; sleep 3600"},
		Terminal: &TerminalSize{80, 25},
		Stdin:    keys,
		Stdout:   &screen,
	})
	go func() { // nobody reads keys that are pressed later
		<-p.done
		keys.Close()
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
	if out := p.Wait(); out.ExitCode != 130 {
		t.Errorf("%+v", out)
	}
}

//go:embed testdata/probes.py
var escapeProbes []byte

func BenchmarkSandbox(b *testing.B) {
	r := startSandboxRunner(b)
	for name, c := range map[string]Job{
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
				if out := runJob(b, r, c); out.ExitCode != 0 {
					b.Fatal(out)
				}
			}
		})
	}
}

// Everything that a sandbox shows of the machine is read-only, and the devices still work.
func TestHostMountsAreReadOnlyInSandbox(t *testing.T) {
	var text syncBuffer
	out := runJob(t, startSandboxRunner(t),
		Job{Command: []string{"sh", "-c", "echo >/dev/null && cat /proc/self/mountinfo"}, Stdout: &text})
	if out.ExitCode != 0 || !strings.Contains(text.String(), " /dev/null ") {
		t.Fatalf("%+v %s", out, text.String())
	}

	for line := range strings.Lines(text.String()) {
		f := strings.Fields(line)
		if at, flags := f[4], f[5]; at != "/tmp" && at != jail.HomeDir && at != "/dev/pts" &&
			!strings.HasPrefix(flags, "ro,nosuid") {
			t.Errorf("%s is mounted with %s", at, flags)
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
	var text, errors syncBuffer
	out := runJob(t, startSandboxRunner(t), Job{
		Code:    Code{Name: "pool.py", Program: []byte(program)},
		Runtime: Native,
		Stdout:  &text,
		Stderr:  &errors,
	})
	if out.ExitCode != 0 || text.String() != "pool.py [4, 9]\npool.py [4, 9]\n" {
		t.Errorf("%+v %q %.500s", out, text.String(), errors.String())
	}
}
