package integration

import (
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

// taskClient submits and inspects tasks through one peer.
type taskClient struct {
	t    *testing.T
	peer *harness.Peer
}

func (c taskClient) mustCtl(args ...string) string {
	c.t.Helper()
	out, code := c.peer.Ctl(args...)
	if code != 0 {
		c.t.Fatalf("%q: exit code %d: %s", args, code, out)
	}
	return out
}

func (c taskClient) submitSleep(flags ...string) string {
	c.t.Helper()
	return strings.Fields(c.mustCtl(append(append([]string{"run", "--detach"}, flags...), "--", "sleep", "999")...))[0]
}

func (c taskClient) awaitState(id, state, reason string) (info control.TaskInfo) {
	c.t.Helper()
	waitUntil(c.t, "task "+id+" is "+state+" "+reason, func() bool {
		c.peer.CtlJSON(&info, "task", "info", id)
		return info.State == state && strings.Contains(strings.Join(info.Reasons, "\n"), reason)
	})
	return info
}

func (c taskClient) setConfig(settings ...string) {
	c.t.Helper()
	if out, code := c.peer.Dfsd("config", append([]string{"set"}, settings...)...); code != 0 {
		c.t.Fatal(code, out)
	}
}

func TestTasksWaitForRequestedCPUsAndMemory(t *testing.T) {
	if len(harness.CPUs(t)) < 2 {
		t.Skip("a wide task needs two CPUs")
	}
	tasks := taskClient{t, harness.Start(t, 1, harness.Options{Args: []string{"--weaker-sandbox"}}).Peer(1)}
	tasks.setConfig("task-cpus", "2", "task-memory", "256M")
	out := tasks.mustCtl("run", "--cpus", "2", "--", "sh", "-c", "echo $DFS_CPUS $OMP_NUM_THREADS $(($(nice) >= 10))")
	if !strings.Contains(out, "2 2 1\n") {
		t.Error(out)
	}

	first := tasks.submitSleep("--memory", "200M")
	tasks.awaitState(first, "running", "")
	oversized := tasks.submitSleep("--cpus", "3")
	second := tasks.submitSleep("--memory", "200M", "--confidential")
	small := tasks.submitSleep()
	tasks.awaitState(oversized, "pending", "fits no peer")
	tasks.awaitState(second, "pending", "reserves capacity for it")
	tasks.awaitState(small, "pending", "behind the large task "+second)

	tasks.setConfig("task-cpus", "0")
	tasks.awaitState(small, "pending", "takes no tasks")
	if info := tasks.awaitState(first, "running", ""); info.Attempt != 1 {
		t.Errorf("the setting has restarted a task: %+v", info)
	}
	tasks.mustCtl("task", "cancel", first)
	tasks.awaitState(second, "running", "")
	tasks.awaitState(small, "pending", "takes no tasks")

	tasks.setConfig("task-cpus", "all")
	tasks.awaitState(small, "running", "")
}
