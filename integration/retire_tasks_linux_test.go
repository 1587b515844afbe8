package integration

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// gatedTask is a running --at-most-once task. It writes a result to the drive once its gate file exists.
type gatedTask struct {
	observer         *harness.Peer
	id, gate, result string
	beforeEnd        func() // runs while a command waits for the task; may be nil
}

func startGatedTask(t *testing.T, observer, host *harness.Peer) gatedTask {
	t.Helper()
	task := gatedTask{observer: observer, gate: observer.Path(host.Name() + ".gate")}
	task.result = observer.Path(host.Name() + ".result")
	task.id = submitTask(observer, "--at-most-once", "--peer", host.Name(), "--", "sh", "-c",
		`touch "$1"; until [ -e "$0" ]; do sleep 0.2; done; echo whole >"$1"`, task.gate, task.result)
	eventually(t, "the program of task "+task.id+" runs", func() error {
		_, err := os.Stat(task.result)
		return err
	})
	return task
}

// finish lets the task end, and checks that it has succeeded.
func (task gatedTask) finish(t *testing.T) {
	t.Helper()
	must(t, os.WriteFile(task.gate, nil, 0o644))

	var info taskInfo
	task.observer.CtlJSON(&info, "task", "wait", task.id, "--timeout", "60s")
	if info.State != "done" || info.Attempt != 1 {
		t.Fatalf("task %s: %+v, want done in the first attempt", task.id, info)
	}
	if got, err := os.ReadFile(task.result); err != nil || string(got) != "whole\n" {
		t.Fatalf("the result is %q, %v; want whole", got, err)
	}
}

// finishDuring starts a command, and lets the task end once the command has said that it waits for it. It returns the
// output of the command, which must succeed.
func (task gatedTask) finishDuring(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), harness.Program(program), args...)
	pipe, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	defer time.AfterFunc(3*time.Minute, func() { cmd.Process.Kill() }).Stop()

	var out strings.Builder
	lines := bufio.NewReader(io.TeeReader(pipe, &out))
	for line := ""; !strings.HasPrefix(line, "waiting, because") || !strings.Contains(line, task.naming()); {
		if line, err = lines.ReadString('\n'); err != nil {
			t.Fatalf("%s %q did not wait for task %s:\n%s", program, args, task.id, &out)
		}
	}
	if task.beforeEnd != nil {
		task.beforeEnd()
	}
	task.finish(t)

	io.Copy(io.Discard, lines)
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, &out)
	}
	return out.String()
}

// naming returns the words with which commands name the task.
func (task gatedTask) naming() string { return "cannot restart elsewhere: " + task.id + " (sh)" }

func wantAllIn(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("want %q in:\n%s", part, out)
		}
	}
}

func TestDrainWaitsForAtMostOnceTask(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Copies: 1}), t}
	p, drained := fx.Peer(1), fx.Peer(2)
	task := startGatedTask(t, p, drained)

	fx.ctl(1, 5, task.naming(), "peer", "drain", drained.Name(), "--wait", "--timeout", "1s")
	if out, _ := p.Ctl("peer", "drain", drained.Name()); strings.Contains(out, "is empty") {
		t.Errorf("a peer that runs the task is called empty: %s", out)
	}

	out := task.finishDuring(t, "dfsctl", "--data", p.Data, "peer", "drain", drained.Name(), "--wait")
	wantAllIn(t, out, "peer-2 is empty")
}

func TestLeaveWaitsForAtMostOnceTask(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Copies: 1})
	p, leaver := c.Peer(1), c.Peer(2)
	task := startGatedTask(t, p, leaver)

	out, code := leaver.Dfsd("leave", "--timeout", "2s")
	if code != 5 {
		t.Fatalf("leave --timeout: exit code %d, want 5:\n%s", code, out)
	}
	wantAllIn(t, out, "stays a member", task.naming())
	must(t, os.WriteFile(leaver.Path("still writable"), nil, 0o644))

	var lateID string
	task.beforeEnd = func() { lateID = submitTask(p, "--at-most-once", "--peer", leaver.Name(), "--", "true") }
	out = task.finishDuring(t, "dfsd", "leave", "--data", leaver.Data)
	leaver.MarkRemoved()

	var late taskInfo
	if p.CtlJSON(&late, "task", "info", lateID); late.Attempt != 0 {
		t.Errorf("the leaving peer has taken a new task: %+v", late)
	}
	wantAllIn(t, out, "peer-2 has left", "the output of tasks that ran on peer-2 goes with it")
}

func TestRemovalWaitsForAtMostOnceTaskUnlessNow(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 3, harness.Options{}), t}
	p, retired, stolen := fx.Peer(1), fx.Peer(2), fx.Peer(3)
	backup, err := retired.Admin.SetBackup(t.Context(), admin.BackupPlan{Path: "/", Repository: "/mnt/usb"})
	must(t, err)
	task := startGatedTask(t, p, retired)

	fx.ctl(1, 0, task.naming(), "peer", "remove", retired.Name(), "--dry-run")
	fx.ctl(1, 5, task.naming(), "peer", "remove", retired.Name(), "--yes", "--timeout", "2s")
	waitUntil(t, "the peer is in use again", func() bool {
		info, err := p.Admin.PeerInfo(t.Context(), retired.Name())
		return err == nil && info.State == "alive"
	})

	retired.MarkRemoved()
	out := task.finishDuring(t, "dfsctl", "--data", p.Data, "peer", "remove", retired.Name(), "--yes")
	wantAllIn(t, out, "removed peer-2", "the output of tasks that ran on peer-2 goes with it",
		"its backup "+backup.ID+" of / to /mnt/usb has stopped")
	fx.ctl(1, 0, "peer-2 (removed)", "backup", "list")

	fx.WaitHealthy()
	lostTask := startGatedTask(t, p, stolen)
	stolen.MarkRemoved()
	fx.ctl(1, 0, lostTask.naming(), "peer", "remove", stolen.Name(), "--now")
}
