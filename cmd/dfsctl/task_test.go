package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"dfs/cmd/dfsctl/simcmd"
	"dfs/cmd/internal/cli"
	"dfs/net/testenv"
	"dfs/sched/control"
)

// The exit codes of `dfsctl run` for a task that could not be submitted, and for a cancelled one.
const runFailed, runCancelled = 125, 130

// withoutMachineNotes removes the note of `dfsctl run` that the task starts late, unless the run was quick.
func withoutMachineNotes(stderr string, start time.Time) string {
	if time.Since(start) < 1500*time.Millisecond {
		return stderr
	}
	return regexp.MustCompile(`^dfsctl: task \d+ waits:\n(  .*\n)*`).ReplaceAllString(stderr, "")
}

// writeScript writes a program in Starlark, which needs no sandbox, and returns its path.
func writeScript(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program.star")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// expectExitCode runs a command that ends with the exit code of a task.
func (s sidecarFixture) expectExitCode(code int, args ...string) {
	s.t.Helper()
	if got, out, stderr := s.runCtl(args...); got != code {
		s.t.Errorf("%q: exit code %d, want %d: %s%s", args, got, code, out, stderr)
	}
}

func TestRunExecutesScriptsAndRejectsBadFlags(t *testing.T) {
	s := newSidecar(t)
	squareScript := writeScript(t, "def main(x):\n    print('squares')\n    return x * x\n")
	s.expectOutput(0, "squares\n25\n", "run", "--function", "main", "--args", "[5]", squareScript)
	s.expectOutput(0, "squares\n36\n", "run", "--function", "main", "--args", "[6]", "--confidential", squareScript)
	s.expectExitCode(1, "run", "--function", "main", "--args", "[]", squareScript) // an argument is missing
	s.expectOutput(runFailed, "", "run", "--args", "5", squareScript)
	s.expectOutput(runFailed, "", "run", "nowhere.py")
	s.expectOutput(runFailed, "", "run", "--memory", "much", squareScript)
	s.expectOutput(runFailed, "", "run", "--claim", "gpu=1", squareScript)
	s.expectOutput(runFailed, "dfsctl: run: input nowhere: does not exist\n", "run", "--input", "nowhere", squareScript)
	s.expectOutput(runFailed, "", "run", "--input", squareScript, squareScript) // no drive is mounted
	s.expectOutput(cli.Usage, "", "run")

	emptyScript := writeScript(t, "x = 1\n")
	s.expectOutput(0, "", "run", "--array", "1-3%2", emptyScript)
	s.expectOutput(runFailed, "", "run", "--array", "3-1", emptyScript)

	first := s.expectOutput(0, "", "run", "--detach", "--key", "k", emptyScript)
	if second := s.expectOutput(0, "", "run", "--detach", "--key", "k", emptyScript); second != first {
		t.Errorf("%q, then %q", first, second)
	}
}

func TestRunRefusesTooLongArgs(t *testing.T) {
	s := newSidecar(t)
	program := writeScript(t, "def main(x=1):\n    return x\n")
	longArgs := `["` + strings.Repeat("x", 20_000) + `"]`

	_, _, stderr := s.runCtl("run", "--function", "main", "--args", longArgs, program)

	if !strings.Contains(stderr, "have 20004 bytes, and may have at most 16384") {
		t.Error(stderr)
	}
}

// With --json there is one document on standard output and nothing else, however the task ends.
func TestRunWithJSONPrintsOneDocument(t *testing.T) {
	s := newSidecar(t)
	program := writeScript(t, "def main(x):\n    print('{')\n    return 10 // x\n")
	for _, tc := range []struct {
		code int
		want string
		args []string
	}{
		{0, `done 0 5`, []string{"--function", "main", "--args", "[2]", program}},
		{1, `failed 1 null`, []string{"--function", "main", "--args", "[0]", program}},
	} {
		start := time.Now()
		code, out, stderr := s.runCtl(append([]string{"run", "--json"}, tc.args...)...)
		stderr = withoutMachineNotes(stderr, start)
		var info control.TaskInfo
		if err := json.Unmarshal([]byte(out), &info); err != nil || info.Schema != 1 || info.ExitCode == nil ||
			code != tc.code {
			t.Fatalf("%q: %d %v: %s", tc.args, code, err, out)
		}
		result := string(info.Result)
		if result == "" {
			result = "null"
		}
		if got := fmt.Sprint(info.State, " ", *info.ExitCode, " ", result); got != tc.want ||
			!strings.HasPrefix(stderr, "{\n") {
			t.Errorf("%q: %s, want %s: %s", tc.args, got, tc.want, stderr)
		}
	}

	code, out, _ := s.runCtl("run", "--json", "--array", "1-3", writeScript(t, "print('{')\n"))
	var tasks control.Tasks
	if err := json.Unmarshal([]byte(out), &tasks); err != nil || code != 0 || tasks.Schema != 1 ||
		len(tasks.Tasks) != 3 || tasks.Tasks[2].State != "done" {
		t.Errorf("%d %v: %s", code, err, out)
	}
}

// A function whose result depends on its program and arguments alone runs once. A task that prints or reads files runs
// again, unless --cached promises that its result is the same.
func TestResultCacheReusesOnlyPureOrCachedTasks(t *testing.T) {
	testenv.NeedAll(t, "it runs many tasks")
	s := newSidecar(t)
	program := writeScript(t, `
def alone(x):
    return x * x

def prints(x):
    print("squares")
    return x * x

def looks(x):
    return time.time() * 0 + x
`)

	cacheHits := func() uint64 {
		t.Helper()
		var results control.Results
		if err := json.Unmarshal([]byte(s.expectOutput(0, "", "sched", "cache", "get", "--json")),
			&results); err != nil {
			t.Fatal(err)
		}
		return results.Hits
	}

	for _, tc := range []struct {
		function string
		flags    []string
		hits     uint64
		out      string
	}{
		{"alone", nil, 2, "9\n"}, {"alone", []string{"--cached=false"}, 0, "9\n"},
		{"prints", nil, 0, "squares\n9\n"}, {"prints", []string{"--cached"}, 2, "squares\n9\n"},
		{"looks", nil, 0, "3"}, {"looks", []string{"--cached"}, 2, "3"},
	} {
		before := cacheHits()
		for range 3 {
			s.expectOutput(0, tc.out,
				append(append([]string{"run", "--args", "[3]", "--function", tc.function}, tc.flags...), program)...)
		}
		if n := cacheHits() - before; n != tc.hits {
			t.Errorf("%s %v: %d results were used again, want %d", tc.function, tc.flags, n, tc.hits)
		}
	}

	id := strings.TrimSpace(s.expectOutput(0, "", "run", "--detach", "--function", "alone", "--args", "[3]", program))
	s.expectOutput(0, id+" is done\nhost-a: it had this result as task ", "task", "why", id)
	s.expectOutput(runFailed, "", "run", "--cached", "--array", "1-3", program)

	s.expectOutput(0, "every task runs\n", "sched", "cache", "set", "--entries", "0")
	before := cacheHits()
	s.expectOutput(0, "9\n", "run", "--function", "alone", "--args", "[3]", program)
	if cacheHits() != before {
		t.Error("it did not run")
	}
}

func TestTaskAndSchedCommandsFollowTaskLifecycle(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(cli.NotFound, "", "task", "info", "77777")
	s.expectOutput(cli.Usage, "", "task", "info", "x")

	endlessScript := writeScript(t, "def main():\n    for i in range(1000000000):\n        pass\n")
	id := strings.TrimSpace(s.expectOutput(0, "", "run", "--detach", "--function", "main", endlessScript))
	var info control.TaskInfo
	waitUntil(t, func() bool {
		_, out, _ := s.runCtl("task", "info", id, "--json")
		return json.Unmarshal([]byte(out), &info) == nil && info.State == "running"
	})
	if info.Schema != 1 || info.ID != id || info.Peer != "host-a" || info.Attempt != 1 || info.ExitCode != nil ||
		len(info.Reasons) != 1 {
		t.Errorf("%+v", info)
	}

	s.expectOutput(0, "1 task waits or runs\n", "task", "list")
	s.expectOutput(0, id+" is running\nhost-a: ", "task", "why", id)
	s.expectOutput(0, id+" is running\nhost-a: ", "explain", id)
	s.expectOutput(0, "1 init (host-a) RUNNING\n└─ 2 program.star RUNNING\n", "proc", "tree")
	s.expectOutput(cli.TimedOut, "", "task", "wait", id, "--timeout", "10ms")
	s.expectOutput(0, "0 wait, 1 run; priority\n", "sched", "queue")

	dependentID := strings.TrimSpace(s.expectOutput(0, "", "run", "--detach", "--after", id, endlessScript))
	s.expectOutput(0, dependentID+" is pending\nit follows task "+id+", which is running\n", "task", "why", dependentID)
	s.expectOutput(0, id+" is cancelled\n", "task", "cancel", id)
	waitUntil(t, func() bool {
		_, out, _ := s.runCtl("task", "info", dependentID)
		return strings.HasPrefix(out, dependentID+" is cancelled")
	})

	s.expectOutput(cli.Conflict, "", "task", "cancel", id)
	s.expectExitCode(runCancelled, "task", "wait", id)

	s.expectOutput(0, id+" is pending\n", "task", "retry", id)
	waitUntil(t, func() bool {
		_, out, _ := s.runCtl("task", "info", id)
		return strings.HasPrefix(out, id+" is running")
	})
	s.expectOutput(0, "done: ", "proc", "terminate", "3")
	s.expectOutput(0, "ID ", "task", "history")
	s.expectOutput(cli.Usage, "", "task", "history", "--state", "over")

	batch := filepath.Join(t.TempDir(), "batch")
	line, _ := json.Marshal(map[string]any{
		"file":     writeScript(t, "def main(x):\n    print(x)\n    return x\n"),
		"function": "main",
		"args":     []int{7},
	})
	if err := os.WriteFile(batch, []byte(strings.Repeat(string(line)+"\n", 20)), 0o600); err != nil {
		t.Fatal(err)
	}

	if out := s.expectOutput(0, "", "task", "batch", os.DevNull); out != "" {
		t.Errorf("a batch without tasks prints %q", out)
	}
	ids := strings.Fields(s.expectOutput(0, "", "task", "batch", batch))
	if len(ids) != 20 {
		t.Fatal(ids)
	}
	for _, id := range ids {
		s.expectOutput(0, id+" is done\n", "task", "wait", id)
	}
	s.expectOutput(0, "7\n", "task", "logs", ids[19])

	s.expectOutput(0, "rr\n", "sched", "discipline", "set", "rr", "--quantum", "20ms")
	s.expectOutput(0, "rr\nquantum  20ms\n", "sched", "discipline", "get")
	s.expectOutput(cli.Usage, "", "sched", "discipline", "set", "fair")
	s.expectOutput(0, "least mean waiting: ", "sched", "compare")

	var comparison simcmd.SchedulerComparison
	_, out, stderr := s.runCtl("sched", "compare", "--json", "--cpus", "3")
	if err := json.Unmarshal([]byte(out), &comparison); err != nil || comparison.CPUs != 3 ||
		len(comparison.Disciplines[0].Processes) < 20 {
		t.Errorf("%v: %s%s", err, out, stderr)
	}
	s.expectOutput(cli.Usage, "", "sched", "compare", "--cpus", "0")
	s.expectOutput(0, "", "sched", "gantt", "--svg", filepath.Join(t.TempDir(), "gantt.svg"))
}

func TestProcCommandsCreateSignalAndWait(t *testing.T) {
	s := newSidecar(t)
	parent := strings.TrimSpace(s.expectOutput(0, "", "proc", "create", "parent"))
	child := strings.TrimSpace(s.expectOutput(0, "", "proc", "create", "child", "--parent", parent))
	s.expectOutput(cli.TimedOut, "", "proc", "wait", parent, "--timeout", "10ms")

	s.expectOutput(0, "done: "+child+"\n", "proc", "signal", child, "STOP")
	s.expectOutput(0, child+" is READY stopped\n", "proc", "info", child)
	s.expectOutput(0, "", "proc", "exit", child, "3")
	s.expectOutput(0, child+" ended with 3\n", "proc", "wait", parent)

	s.expectOutput(0, "", "proc", "group", "signal", parent, "KILL")
	s.expectOutput(cli.NotFound, "", "proc", "terminate", "999")
	s.expectOutput(0, "PID ", "proc", "list")
}

// Ctrl-C cancels the task.
func TestInterruptCancelsRunningTask(t *testing.T) {
	s := newSidecar(t)
	endlessScript := writeScript(t, "def main():\n    for i in range(1000000000):\n        pass\n")
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		waitUntil(t, func() bool { _, out, _ := s.runCtl("task", "list"); return strings.Contains(out, " running ") })
		interrupt()
	}()

	var info control.TaskInfo
	code, out, stderr := s.runCtlWithInput(ctx, "", "run", "--json", "--function", "main", endlessScript)
	if err := json.Unmarshal([]byte(out), &info); code != runCancelled || err != nil || info.State != "cancelled" {
		t.Errorf("%d %v %s%s", code, err, out, stderr)
	}
	s.expectOutput(0, "0 tasks wait or run\n", "task", "list")
}

// Ctrl-C while the task is being submitted leaves no task behind.
func TestInterruptBeforeSubmitLeavesNoTask(t *testing.T) {
	s := newSidecar(t)
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	endlessScript := writeScript(t, "def main():\n    for i in range(1000000000):\n        pass\n")
	if code, _, stderr := s.runCtlWithInput(ctx, "", "run", "--function", "main", endlessScript); code != runCancelled {
		t.Errorf("%d %s", code, stderr)
	}
	s.expectOutput(0, "0 tasks wait or run\n", "task", "list")
}
