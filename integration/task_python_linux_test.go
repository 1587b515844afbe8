package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
	"dfs/sched/client"
)

// cafeScript prints 4 with python3, and 5 as Starlark.
const cafeScript = "print(len('café'))\n"

// writeScript writes a program outside of the drive, and returns its path.
func writeScript(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantRun checks that dfsctl run succeeds, and prints exactly this on both of its outputs.
func wantRun(t *testing.T, p *harness.Peer, want string, args ...string) {
	t.Helper()
	if out, code := p.Ctl(append([]string{"run"}, args...)...); out != want || code != 0 {
		t.Errorf("%s: run %q: exit code %d and %q, want %q", p.Name(), args, code, out, want)
	}
}

// programEffects is everything that a user sees of a program, except the frames of a traceback.
type programEffects struct {
	output, lastError, files string
	code                     int
}

// runForEffects runs a command in a new directory.
func runForEffects(t *testing.T, dir string, command ...string) programEffects {
	t.Helper()
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}

	var stdout, stderr bytes.Buffer
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = []string{"LANG=C.UTF-8", "HOME=" + t.TempDir()}
	cmd.Stdin = strings.NewReader("Ann\n3\n4\n")
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}

	effects := programEffects{output: stdout.String(), code: cmd.ProcessState.ExitCode()}
	effects.files = harness.Shell(t, dir, "{ grep -r '' || :; } | sort -s -t: -k1,1")
	for line := range strings.Lines(harness.StripWaitNotices(stderr.String())) {
		// Before Python 3.12, the module traceback makes no suggestions.
		effects.lastError, _, _ = strings.Cut(strings.TrimSpace(line), ". Did you mean")
	}
	return effects
}

func TestPythonTasksAgreeWithPython3(t *testing.T) {
	harness.Parallel(t)
	python := harness.NeedProgram(t, "/usr/bin/python3", "python3")
	text, err := os.ReadFile("testdata/beginners.txt")
	programs := strings.Split(string(text), "\n-- ")[1:]
	if err != nil || len(programs) < 100 {
		t.Fatalf("%d programs: %v", len(programs), err)
	}

	programs = append(programs, "saved on Windows\n\uFEFFif True:\r\n    print(len('é'))\r",
		"saved as Latin-1\n# coding: latin-1\nprint('\xe9')")

	p := harness.Start(t, 2, harness.Options{}).Peer(1)
	for _, program := range programs {
		name, source, _ := strings.Cut(program, "\n")
		file := writeScript(t, "program.py", source+"\n")
		want := runForEffects(t, filepath.Join(t.TempDir(), name), python, file)
		got := runForEffects(t, p.Path(name), harness.Program("dfsctl"), "run", "--data", p.Data, "-i", file)
		if got != want {
			t.Errorf("%s:\nas a task  %+v\nby python3 %+v", name, got, want)
		}
	}
}

func TestPythonTaskEndsBesideAWaitingDaemonThread(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	if out, code := p.Ctl("queue", "create", "q"); code != 0 {
		t.Fatal(out)
	}
	wantRun(t, p, "end\n", "--timeout", "1m", writeScript(t, "waits.py", `import threading
waiter = threading.Thread(target=lambda: queue.receive("q", 600), daemon=True)
waiter.start()
waiter.join(1)
print("end")
`))
}

// Every way to submit a script chooses the same language, whatever names the script uses.
func TestEverySubmissionChoosesSameScriptLanguage(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane-open"}}).Peer(1)
	const script = "if False: fail(json.encode(1))\n" + cafeScript
	file := writeScript(t, "cafe.py", script)

	wantRun(t, p, "4\n", file)
	wantRun(t, p, "4\n", "--confidential", file)
	wantRun(t, p, "5\n", "--runtime", "starlark", file)
	wantRun(t, p, "5\n", writeScript(t, "cafe.star", script))

	batch := writeScript(t, "batch", fmt.Sprintf(`{"file": %q} {"file": %[1]q}`, file))
	for _, args := range [][]string{
		{"run", "--array", "1-2", file}, {"task", "batch", "--wait", batch}, {"run", "--each", file, ":::", "a", "b"},
	} {
		if out, _ := p.Ctl(args...); !strings.HasPrefix(out, "4\n4\n") {
			t.Errorf("%q: %s", args, out)
		}
	}

	for name, want := range map[string]string{"parent.py": "4\n", "parent.star": "5\n"} {
		child, _ := p.Ctl("run", writeScript(t, name, fmt.Sprintf(`print(spawn(%q, "", []))`, cafeScript)))
		if out, _ := p.Ctl("task", "logs", "-f", strings.TrimSpace(child)); out != want {
			t.Errorf("the child of %s printed %q, want %q", name, out, want)
		}
	}

	for runtime, want := range map[string]string{"": "4\n", "starlark": "5\n"} {
		result := runByProtocol(t, p, client.Task{Program: script, Runtime: runtime})
		if result.Output != want || result.WhyStarlark != "" {
			t.Errorf("CPU_TASK with the runtime %q: %+v, want %q", runtime, result, want)
		}
	}
}

// runByProtocol runs a task through the JSON protocol of a peer that has --plane-open.
func runByProtocol(t *testing.T, p *harness.Peer, task client.Task) client.Result {
	t.Helper()
	plane, err := client.Dial(t.Context(), p.PlaneAddress(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer plane.Close()

	result, err := plane.Run(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// programsWithoutPython returns a directory with the programs of dfs, whose sidecar finds no python3.
func programsWithoutPython(t *testing.T) string {
	testenv.Need(t, testenv.Mounts)
	const script = `for f in /usr/bin/python3 /usr/local/bin/python3; do [ ! -e $f ] || mount --bind /dev/null $f; done`
	wrapper := fmt.Sprintf("#!/bin/sh\nexec unshare -m --propagation slave sh -c '%s; exec \"$0\" \"$@\"' %q \"$@\"\n",
		script, harness.Program("dfsplane"))
	dir := filepath.Dir(writeScript(t, "dfsplane", wrapper))
	harness.Shell(t, dir, `chmod +x dfsplane && cp "$0"/dfsd "$0"/dfsctl .`, harness.Program(""))
	return dir
}

// While no member has python3, a script is refused, except in the JSON protocol. A member that is away still counts.
func TestScriptsWaitForThePeerWithPython(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{ProgramsDir: programsWithoutPython(t), Args: []string{"--plane-open"}})
	server := c.Peer(1)
	file := writeScript(t, "cafe.py", cafeScript)
	const remedy = "install the package python3"
	wantRefusal := func(args ...string) {
		t.Helper()
		out, code := server.Ctl(append([]string{"run"}, args...)...)
		if code != 125 || !strings.Contains(out, remedy) || !strings.Contains(out, "--runtime starlark") {
			t.Errorf("run %q: exit code %d and %q, want a refusal", args, code, out)
		}
	}

	wantRefusal(file)
	wantRun(t, server, "5\n", "--runtime", "starlark", file)
	failed := runByProtocol(t, server, client.Task{Program: "exit(len('café'))"})
	if !strings.Contains(failed.WhyStarlark, remedy) {
		t.Errorf("the JSON protocol answers %+v, want the remedy", failed)
	}

	laptop := c.AddFrom(server.Token(), "")
	laptop.WaitReady()
	wantRun(t, laptop, "4\n", file)
	wantRefusal("--confidential", file)
	if out, code := server.Ctl("task", "retry", failed.ID); code != 0 {
		t.Fatal(out)
	}
	if out, code := server.Ctl("task", "wait", failed.ID); code != 5 {
		t.Errorf("a retry has changed the language: exit code %d: %s", code, out)
	}

	laptop.Terminate()
	server.Terminate() // so that it forgets all gossip
	server.Restart()
	id := submitTask(server, file)
	laptop.Restart()
	if out, _ := server.Ctl("task", "logs", "-f", id); out != "4\n" {
		t.Errorf("task %s printed %q", id, out)
	}

	laptop.Terminate()
	laptop.Up("--plane", "off")
	waitUntil(t, "a member without a control plane no longer counts", func() bool {
		return strings.Contains(submitTask(server, file), remedy)
	})
}
