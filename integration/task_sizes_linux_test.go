package integration

import (
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

// sizedTasks submits and inspects tasks through one peer.
type sizedTasks struct {
	t *testing.T
	p *harness.Peer
}

func (s sizedTasks) run(args ...string) string {
	s.t.Helper()
	out, code := s.p.Ctl(args...)
	if code != 0 {
		s.t.Fatalf("%q: exit code %d: %s", args, code, out)
	}
	return out
}

func (s sizedTasks) sleeper(flags ...string) string {
	s.t.Helper()
	return strings.Fields(s.run(append(append([]string{"run", "--detach"}, flags...), "--", "sleep", "999")...))[0]
}

func (s sizedTasks) await(id, state, reason string) (info control.TaskInfo) {
	s.t.Helper()
	until(s.t, "task "+id+" is "+state+" "+reason, func() bool {
		s.p.CtlJSON(&info, "task", "info", id)
		return info.State == state && strings.Contains(strings.Join(info.Reasons, "\n"), reason)
	})
	return info
}

func (s sizedTasks) set(settings ...string) {
	s.t.Helper()
	if out, code := s.p.Dfsd("config", append([]string{"set"}, settings...)...); code != 0 {
		s.t.Fatal(code, out)
	}
}

func TestSizesOfTasks(t *testing.T) {
	if len(harness.CPUs(t)) < 2 {
		t.Skip("a wide task needs two CPUs")
	}
	s := sizedTasks{t, harness.Start(t, 1, harness.Options{Args: []string{"--weaker-sandbox"}}).Peer(1)}
	s.set("task-cpus", "2", "task-memory", "256M")
	out := s.run("run", "--cpus", "2", "--", "sh", "-c", "echo $DFS_CPUS $OMP_NUM_THREADS $(($(nice) >= 10))")
	if !strings.Contains(out, "2 2 1\n") {
		t.Error(out)
	}

	first := s.sleeper("--memory", "200M")
	s.await(first, "running", "")
	hopeless := s.sleeper("--cpus", "3")
	second := s.sleeper("--memory", "200M", "--confidential")
	small := s.sleeper()
	s.await(hopeless, "pending", "fits no peer")
	s.await(second, "pending", "keeps room for it")
	s.await(small, "pending", "behind the large task "+second)

	s.set("task-cpus", "0")
	s.await(small, "pending", "takes no tasks")
	if info := s.await(first, "running", ""); info.Attempt != 1 {
		t.Errorf("the setting has restarted a task: %+v", info)
	}
	s.run("task", "cancel", first)
	s.await(second, "running", "")
	s.await(small, "pending", "takes no tasks")

	s.set("task-cpus", "all")
	s.await(small, "running", "")
}

func TestSizesBesideOlderPeers(t *testing.T) {
	older := harness.Releases[slices.IndexFunc(harness.Releases, func(r *harness.Release) bool {
		return r.Version == "0.8.0"
	})]
	c := harness.Start(t, 1, harness.Options{From: older.Programs(t), Args: []string{"--weaker-sandbox"}})
	s := sizedTasks{t, c.AddFrom(c.Peer(1).Token(), "")}
	if out, code := s.p.Ctl("run", "--cpus", "1", "--", "true"); code == 0 || !strings.Contains(out, "level 24") {
		t.Error(code, out)
	}

	s.set("task-cpus", "0")
	s.run("run", "--confidential", "--memory", "64M", "--", "true")
	if info := s.await(s.sleeper("--memory", "64M"), "running", ""); info.Peer != c.Peer(1).Name() {
		t.Errorf("%+v", info)
	}
}
