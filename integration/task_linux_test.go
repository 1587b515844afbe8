package integration

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// writeTestScripts writes programs into a directory outside of the drive, and returns it.
func writeTestScripts(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"sq.py":   "def main(x):\n    return x * x\n",
		"fail.py": "def main():\n    raise Exception('no luck')\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The subtests run tasks on three peers without failures.
func TestTasksRunAndReportResultsOnThreePeers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	for _, tc := range []struct {
		name string
		test func(*testing.T, *harness.Cluster)
	}{
		{"results and exit codes", checkTaskResults}, {"outputs are visible", checkTaskOutputs},
		{"cancelled tasks have ended", checkTaskCancel},
		{"a batch", checkLargeBatch}, {"fair shares", checkFairShares},
		{"confidential data stays", checkConfidentialTasks}, {"protocol", checkJSONProtocol},
	} {
		if !t.Run(tc.name, func(t *testing.T) { tc.test(t, c) }) {
			return
		}
	}
}

// checkTaskResults checks the results and exit codes of scripts and commands. The peer with the least work runs them.
func checkTaskResults(t *testing.T, c *harness.Cluster) {
	dir := writeTestScripts(t)
	if out, code := c.Peer(1).Ctl("run", "--function", "main", "--args", "[5]",
		filepath.Join(dir, "sq.py")); out != "25\n" || code != 0 {
		t.Fatalf("%d %q", code, out)
	}

	for _, tc := range []struct {
		args []string
		out  string
		code int
	}{
		{[]string{"--", "sh", "-c", "echo out; exit 7"}, "out\n", 7},
		{[]string{"--timeout", "1s", "--", "sleep", "60"}, "", 124},
		{[]string{"--function", "main", filepath.Join(dir, "fail.py")}, "no luck", 1},
		{[]string{filepath.Join(dir, "none.py")}, "does not exist", 125},
	} {
		if out, code := c.Peer(2).Ctl(append([]string{"run"}, tc.args...)...); !strings.Contains(out, tc.out) ||
			code != tc.code {
			t.Errorf("run %q: %d %q, want %d %q", tc.args, code, out, tc.code, tc.out)
		}
	}
}

// taskInfo is the output of `task info --json`.
type taskInfo struct {
	ID       string `json:"id"`
	State    string `json:"state"`
	Peer     string `json:"peer"`
	Attempt  int    `json:"attempt"`
	ExitCode *int   `json:"exit_code"`
	Result   any    `json:"result"`
	Error    string `json:"error"`
	Cause    string `json:"cause"`
}

// submitTask submits a command through a peer and returns the task's id.
func submitTask(p *harness.Peer, args ...string) string {
	out, _ := p.Ctl(append([]string{"run", "--detach"}, args...)...)
	return strings.TrimSpace(out)
}

// awaitRunning waits until a task runs, and returns the number of its peer.
func awaitRunning(t *testing.T, p *harness.Peer, id string) int {
	t.Helper()
	var info taskInfo
	eventually(t, "task "+id+" runs", func() error {
		p.CtlJSON(&info, "task", "info", id)
		if info.State != "running" {
			return errors.New(info.State)
		}
		return nil
	})
	return int(info.Peer[len(info.Peer)-1] - '0')
}

// A client in another language uses the JSON protocol.
func checkJSONProtocol(t *testing.T, c *harness.Cluster) {
	python := harness.NeedProgram(t, "python3", "python3")
	_, port, _ := net.SplitHostPort(c.Peer(1).PlaneAddress())

	token, err := os.ReadFile(filepath.Join(c.Peer(1).Data, "plane.token"))
	if err != nil {
		t.Fatal(err)
	}

	identity := filepath.Join(c.Peer(3).Data, "identity") // the identity of any member is accepted
	out, err := exec.Command(python, "testdata/client.py", port, strings.TrimSpace(string(token)),
		identity).CombinedOutput()
	if err != nil || string(out) != "ok\n" {
		t.Fatalf("%v\n%s", err, out)
	}
}

// When a task is done, its output exists on every mount. The output of a failed attempt never appears.
func checkTaskOutputs(t *testing.T, c *harness.Cluster) {
	rounds := 20
	if harness.Soak() {
		rounds = 1_000
	}
	for i := range rounds {
		submitter := c.Peer(i%3 + 1)
		name := fmt.Sprint("out-", i)
		if out, code := submitter.Ctl("run", "--out", submitter.Path(name), "--", "sh", "-c",
			"echo whole > $DFS_OUT/file"); code != 0 {
			t.Fatalf("%d %s", code, out)
		}
		for n, p := range c.Peers() {
			if b, err := os.ReadFile(p.Path(name, "file")); err != nil || string(b) != "whole\n" {
				t.Fatalf("round %d, peer %d: %q %v", i, n+1, b, err)
			}
		}
	}

	if out, code := c.Peer(1).Ctl("run", "--out", c.Peer(1).Path("none"), "--", "sh", "-c",
		"echo half > $DFS_OUT/file; exit 3"); code != 3 {
		t.Fatalf("%d %s", code, out)
	}
	entries, err := os.ReadDir(c.Peer(2).Mount)
	if err != nil || len(entries) != rounds {
		t.Errorf("%v %v", entries, err)
	}
}

// When `task cancel` returns, no process of the task runs any more.
func checkTaskCancel(t *testing.T, c *harness.Cluster) {
	rounds := 10
	if harness.Soak() {
		rounds = 1_000
	}
	for i := range rounds {
		marker := fmt.Sprint(31_000_000 + i)
		submitter := c.Peer(i%3 + 1)
		id := submitTask(submitter, "--timeout", "1h", "--", "sh", "-c", "sleep "+marker+" & sleep "+marker)
		if i%2 == 0 {
			awaitRunning(t, submitter, id)
		}
		if out, code := submitter.Ctl("task", "cancel", id); code != 0 {
			t.Fatalf("%d %s", code, out)
		}
		if leftovers := harness.Processes(marker); len(leftovers) > 0 {
			t.Fatalf("round %d: %v still run", i, leftovers)
		}
	}
}

// One request submits a thousand tasks. Each runs once and has its own result, and all peers take part.
func checkLargeBatch(t *testing.T, c *harness.Cluster) {
	const tasks = 1_000
	var lines bytes.Buffer
	program := filepath.Join(writeTestScripts(t), "sq.py")
	for i := range tasks {
		fmt.Fprintf(&lines, `{"file": %q, "runtime": "starlark", "function": "main", "args": [%d]}`+"\n", program, i)
	}
	file := filepath.Join(t.TempDir(), "batch")
	if err := os.WriteFile(file, lines.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}

	out, code := c.Peer(2).Ctl("task", "batch", file)
	ids := strings.Fields(out)
	if code != 0 || len(ids) != tasks {
		t.Fatalf("%d, %d ids: %.200s", code, len(ids), out)
	}

	results, tasksByPeer := map[string]any{}, map[string]int{}
	var ended []taskInfo
	for want := 100; want <= tasks; want += 100 { // a slow machine needs longer, but it makes progress
		eventually(t, "more tasks have ended", func() error {
			var list struct{ Tasks []taskInfo }
			c.Peer(3).CtlJSON(&list, "task", "history", "--limit", fmt.Sprint(tasks), "--name", "sq.py")
			// Until the last task has ended, the list holds earlier runs of the program.
			ended = slices.DeleteFunc(list.Tasks, func(task taskInfo) bool { return !slices.Contains(ids, task.ID) })
			if len(ended) < want {
				return fmt.Errorf("%d of %d", len(ended), want)
			}
			return nil
		})
	}

	for _, task := range ended {
		results[task.ID] = task.Result
		tasksByPeer[task.Peer]++
		if task.State != "done" || task.Attempt != 1 {
			t.Errorf("%+v", task)
		}
	}
	for i, id := range ids {
		if results[id] != float64(i*i) {
			t.Fatalf("task %s of %d is %v", id, i, results[id])
		}
	}

	t.Log("tasks by peer: ", tasksByPeer)
	if len(tasksByPeer) != len(c.Peers()) {
		t.Errorf("only %v took part", tasksByPeer)
	}
}

// spinScript uses the CPU during a period that all tasks share, and returns the CPU time that it got.
const spinScript = `import time

def main(begin, end):
    late = time.time() > begin
    time.sleep(max(0, begin - time.time()))
    before = time.process_time()
    while time.time() < end:
        pass
    return None if late else time.process_time() - before
`

// Round robin gives all tasks of one peer the same CPU time, as their own clocks measure it. Confidential tasks run on
// the peer that submitted them.
func checkFairShares(t *testing.T, c *harness.Cluster) {
	p := c.Peer(3)
	if out, code := p.Ctl("sched", "discipline", "set", "rr", "--quantum", "50ms"); code != 0 {
		t.Fatal(out)
	}
	defer p.Ctl("sched", "discipline", "set", "priority")

	program := filepath.Join(t.TempDir(), "spin.py")
	if err := os.WriteFile(program, []byte(spinScript), 0o644); err != nil {
		t.Fatal(err)
	}

	startDelay := 4 * time.Second
	duration := 4 * time.Second
	maxRatio := 1.5
	if harness.Soak() { // other clusters use the machine too
		startDelay = 15 * time.Second
		duration = 30 * time.Second
		maxRatio = 1.3
	}

	eventually(t, "tasks that begin in time share the CPUs evenly", func() error {
		start := time.Now().Add(startDelay)
		args := fmt.Sprintf("[%d, %d]", start.Unix(), start.Add(duration).Unix())
		var ids []string
		for range 3 * len(harness.CPUs(t)) {
			ids = append(ids, submitTask(p, "--confidential", "--runtime", "native", "--function", "main",
				"--args", args, program))
		}

		minCPU := math.Inf(1)
		maxCPU := 0.0
		for _, id := range ids {
			var info taskInfo
			p.CtlJSON(&info, "task", "wait", id)
			used, _ := info.Result.(float64)
			minCPU, maxCPU = min(minCPU, used), max(maxCPU, used)
		}
		t.Logf("%d tasks had from %.2f to %.2f s of CPU time: 1 to %.2f", len(ids), minCPU, maxCPU, maxCPU/minCPU)
		if minCPU == 0 || maxCPU/minCPU > maxRatio {
			return fmt.Errorf("1 to %.2f", maxCPU/minCPU)
		}
		return nil
	})
}
