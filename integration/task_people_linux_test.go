package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/cluster/suspend/suspendtest"
	"dfs/integration/harness"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// awaitAttempt waits until an attempt of a task, or a later one, has printed "began". It returns the task.
func awaitAttempt(t *testing.T, p *harness.Peer, id string, attempt uint64) (info control.TaskInfo) {
	t.Helper()
	waitUntil(t, fmt.Sprint("attempt ", attempt, " runs"), func() bool {
		p.CtlJSON(&info, "task", "info", id)
		if info.State == "failed" {
			t.Fatalf("before attempt %d: %+v", attempt, info)
		}
		out, _ := p.Ctl("task", "logs", id)
		return info.State == "running" && info.Attempt >= attempt && strings.Contains(out, "began")
	})
	return info
}

// A task loses four attempts by crashes, so any further loss that counted would fail it.
//
// The test runs alone, as TestSuspendEndsWaitingCalls does.
func TestTaskWaitsForItsPeerThroughStopsAndSleeps(t *testing.T) {
	harness.NeedFUSE(t)
	logind := suspendtest.Start(t)
	env := []string{"DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + t.TempDir() + "/none"}
	c := harness.Start(t, 1, harness.Options{Env: env})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")
	name := laptop.Name()

	if out, code := server.Ctl("run", "--peer", "nobody", "--", "true"); code != 125 || !strings.Contains(out, name) {
		t.Errorf("an unknown peer: exit code %d: %s", code, out)
	}

	id := submitTask(server, "--peer", strings.ToUpper(name), "--", "sh", "-c", "echo began; sleep 3600")
	attempt := uint64(0)
	awaitNextAttempt := func() {
		t.Helper()
		info := awaitAttempt(t, server, id, attempt+1)
		attempt = info.Attempt
		if info.Peer != name {
			t.Fatalf("attempt %d runs on %s", attempt, info.Peer)
		}
	}

	for awaitNextAttempt(); attempt < plane.LostMax; awaitNextAttempt() {
		laptop.Kill()
		laptop.Restart()
	}
	wantConfig(t, laptop, 0, "restarting tasks", "set", "--now", "task-network", "true")
	awaitNextAttempt()

	isWaiting := func() bool {
		out, _ := server.Ctl("task", "why", id)
		return strings.Contains(out, name+": it does not answer")
	}
	laptop.Terminate()
	waitUntil(t, "the task waits for the stopped laptop", isWaiting)
	env[0] = "DBUS_SYSTEM_BUS_ADDRESS=" + logind.Address
	laptop.Restart()
	awaitNextAttempt()

	delayLock := logind.NextLock()
	logind.Announce(true)
	if !delayLock.Released(time.Minute) {
		t.Fatal("the laptop delays the suspension")
	}

	laptop.Freeze()
	defer laptop.Thaw()
	waitUntil(t, "the task waits for the sleeping laptop", isWaiting)
	laptop.Thaw()
	logind.Announce(false)
	awaitNextAttempt()
}

func TestRootsTasksWriteBesideAWorkstation(t *testing.T) {
	c, root, _ := startTaskGroup(t)
	workstation := root.peer
	root.id = 0
	root.peer = c.Peer(1)
	ctlOK(t, root.peer, "peer", "role", workstation.Name(), "user")
	root.run(`mkdir roots; cd roots; dfsctl run --array 1-16 -- sh -c 'sleep 0.3; touch $DFS_INDEX'; ls | wc -l`,
		0, "16\n")
	root.run("cd roots; dfsctl run --peer "+workstation.Name()+" -- touch there", 1, "Permission denied")
}

// Ann's batch fills all slots, and only its first task can end before Bob's task has run.
func TestSingleTaskOvertakesAnotherMembersBatch(t *testing.T) {
	_, ann, bob := startTaskGroup(t)
	ann.run(`cd ann; dfsctl run --detach --array 1-1000 -- \
		sh -c 'touch began$DFS_INDEX; until test -e go$DFS_INDEX; do sleep 0.5; done'
		until test -e began1; do sleep 0.1; done`, 0, "")
	id := strings.TrimSpace(bob.run("dfsctl run --detach -- true 2>/dev/null", 0, ""))
	ann.run("touch ann/go1", 0, "")
	bob.run("dfsctl task wait --timeout 1m "+id, 0, "done")
}
