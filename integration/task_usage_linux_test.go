package integration

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

// busyProgram holds 50 MB, uses a third of a second of CPU time, creates the file of its argument, and sleeps.
const busyProgram = `python3 -c '
import sys, time
held = b"x" * 50_000_000
while time.process_time() < 0.3: pass
open(sys.argv[1], "w").close()
time.sleep(600)'`

// askJSON runs dfsctl with --json, and decodes its answer.
func askJSON[D any](u shellUser, args string) (doc D) {
	u.t.Helper()
	if err := json.Unmarshal([]byte(u.run("dfsctl --json "+args+" 2>/dev/null", 0, "")), &doc); err != nil {
		u.t.Fatal(err)
	}
	return doc
}

func detachTask(u shellUser, args string) string {
	u.t.Helper()
	return strings.TrimSpace(u.run("cd family; dfsctl run --detach 2>/dev/null "+args, 0, ""))
}

func TestRunningTaskShowsItsUsageOnAnotherPeer(t *testing.T) {
	harness.NeedProgram(t, "script", "bsdutils")
	c, ann, bob := startTaskGroup(t)
	root := shellUser{t: t, programs: ann.programs, peer: ann.peer}
	far := c.AddWithFlags()
	id := detachTask(ann, "--peer "+far.Name()+" -- "+busyProgram+" began")
	ann.run("timeout 120 sh -c 'until test -e family/began; do sleep 0.1; done'", 0, "")

	for _, task := range []control.TaskInfo{
		askJSON[control.TaskInfo](ann, "task info "+id),
		askJSON[control.Tasks](ann, "task list").Tasks[0],
		askJSON[control.Tasks](root, "top").Tasks[0],
	} {
		live := task.Live
		if live == nil || live.CPU == nil || live.Memory == nil {
			t.Fatalf("no measurement: %+v", live)
		}
		if *live.CPU < 0.25 || *live.Memory < 50e6 || *live.Memory > 200e6 {
			t.Errorf("got %v s and %d bytes, want about 0.3 s and 50 MB", *live.CPU, *live.Memory)
		}
	}
	t.Log(ann.run("dfsctl task info "+id, 0, "MB of memory"))
	t.Log(root.run("dfsctl top | grep -A1 'EXPECTED *CPU *MEMORY'", 0, " MB"))
	t.Log(ann.run("script -qec 'dfsctl task list' /dev/null", 0, " MB"))
	ann.run("dfsctl task list | tr -s ' '", 0, "ID STATE NAME PEER ATTEMPT WAITED RAN OWNER\n")
	bob.run("dfsctl task info "+id, 3, "")

	// A program without a control group has figures too.
	ann.run("echo 'for i in range(1 << 40): pass' > family/loop.py", 0, "")
	loop := detachTask(ann, "--runtime starlark loop.py")
	waitUntil(t, "the Starlark task has a figure for memory", func() bool {
		live := askJSON[control.TaskInfo](ann, "task info "+loop).Live
		return live != nil && live.Memory != nil
	})
	ann.run("dfsctl task cancel "+loop, 0, "cancelled")

	far.Freeze()
	defer far.Thaw()
	if task := askJSON[control.TaskInfo](ann, "task info "+id); task.State == "running" && task.Live.CPU != nil {
		t.Errorf("a frozen peer has measured %v s", *task.Live.CPU)
	}
	t.Log(ann.run("dfsctl task info "+id, 0, ""))
}

func TestCancelAllAndUsageConcernOnePerson(t *testing.T) {
	_, ann, bob := startTaskGroup(t)
	root := shellUser{t: t, programs: ann.programs, peer: ann.peer}
	ann.run("dfsctl run --array 1-3 -- true", 0, "")
	bob.run("dfsctl run -- false", 1, "")

	first := detachTask(ann, "-- sh -c 'touch began; sleep 600'")
	second := detachTask(ann, "--after-any "+first+" -- touch followed")
	detachTask(ann, "--after-any "+second+" -- touch followed")
	detachTask(ann, "--after "+first+" -- touch followed")
	bobs := detachTask(bob, "-- sleep 600")
	ann.run("timeout 120 sh -c 'until test -e family/began; do sleep 0.1; done'", 0, "")

	ann.run("dfsctl task cancel --all --owner 3001", 4, "--owner")
	for _, args := range []string{"", "--all --owner ''", "--owner 3001", "--all " + bobs, "--all --batch"} {
		root.run("dfsctl task cancel "+args, 2, "")
	}
	root.run("dfsctl task cancel --all", 0, "cancelled 0 tasks")
	ann.run("dfsctl task cancel --all", 0, "cancelled 4 tasks")
	ann.run("dfsctl task list; test ! -e family/followed", 0, "0 tasks")
	ann.run("dfsctl task retry "+first+"; dfsctl task cancel --all", 0, "cancelled 1 task\n")

	waitUntil(t, "Bob's task runs", func() bool {
		return askJSON[control.TaskInfo](bob, "task info "+bobs).State == "running"
	})
	root.run("dfsctl task cancel --all --owner 3001 --grace 0s", 0, "cancelled 1 task\n")

	const stats = "task stats --by owner --since 7d"
	for _, tc := range []struct {
		user  shellUser
		owner string
		tasks uint64
	}{{ann, "3000", 4}, {bob, "3001", 2}} {
		got := askJSON[control.UsageReport](tc.user, stats).Owners
		if len(got) != 1 || got[0].Owner != tc.owner || got[0].Tasks != tc.tasks || got[0].CPUHours <= 0 {
			t.Errorf("got %+v, want only %d tasks of %s", got, tc.tasks, tc.owner)
		}
	}
	if got := askJSON[control.UsageReport](root, stats).Owners; len(got) != 2 {
		t.Errorf("root sees %+v, want both users", got)
	}
	t.Log(root.run("dfsctl "+stats, 0, "CPU HOURS"))
	root.run("dfsctl task stats --since 7d", 2, "--by owner")
}
