package integration

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
)

// A sidecar, a peer and the leader die while they run tasks. The tasks run again on other peers, and each publishes its
// output once.
func TestTasksOutliveTheirPeers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	rounds := 1
	if harness.Soak() {
		rounds = 10
	}

	leader := func() *harness.Peer { return c.Leader(t, c.Peer(1)) }
	follower := func() *harness.Peer { return c.Peers()[(peerIndex(leader())+1)%3] }
	for round := range rounds {
		for _, x := range []struct {
			who    string
			victim func() *harness.Peer
			kill   func(*harness.Peer)
		}{
			{"a sidecar", follower, func(p *harness.Peer) { syscall.Kill(p.Sidecar(), syscall.SIGKILL) }},
			{"a peer", follower, (*harness.Peer).Kill},
			{"the leader", leader, (*harness.Peer).Kill},
		} {
			dir := fmt.Sprint(x.who, " ", round)
			checkTasksSurviveKill(t, c, dir, x.victim(), x.kill)
			if t.Failed() {
				return
			}
		}
	}
}

// peerIndex returns the number of a peer, counted from 0.
func peerIndex(p *harness.Peer) int { return int(p.Name()[len(p.Name())-1] - '1') }

// checkTasksSurviveKill kills a peer while all peers run tasks that write into dir. It restarts the peer after the
// tasks have ended.
func checkTasksSurviveKill(t *testing.T, c *harness.Cluster, dir string, victim *harness.Peer,
	kill func(*harness.Peer),
) {
	t.Helper()
	const tasks = 6
	survivor := c.Peers()[(peerIndex(victim)+1)%3]
	gate := survivor.Path(dir + " may end") // no task ends before its peer has died
	var ids []string
	for i := range tasks {
		ids = append(ids, submitTask(survivor, "--out", survivor.Path(dir, fmt.Sprint(i)), "--", "sh", "-c",
			`until [ -e "$0" ]; do sleep 0.2; done; echo whole > $DFS_OUT/file`, gate))
	}

	ran := map[string]string{}
	eventually(t, "the victim runs one", func() error {
		ran = map[string]string{}
		there := 0
		for _, id := range ids {
			var info taskInfo
			survivor.CtlJSON(&info, "task", "info", id)
			if info.State == "running" {
				ran[id] = info.Peer
			}
			if ran[id] == victim.Name() {
				there++
			}
		}
		if there == 0 {
			return fmt.Errorf("%v", ran)
		}
		return nil
	})

	kill(victim)
	died := time.Now()
	must(t, os.WriteFile(gate, nil, 0o644))
	for _, id := range ids {
		if ran[id] == victim.Name() {
			eventually(t, "its task begins again", func() error {
				var info taskInfo
				survivor.CtlJSON(&info, "task", "info", id)
				if info.Attempt < 2 {
					return fmt.Errorf("%+v", info)
				}
				return nil
			})
			break
		}
	}
	t.Logf("%s: what it ran began again after %v", dir, time.Since(died).Round(100*time.Millisecond))

	for _, id := range ids {
		var info taskInfo
		survivor.CtlJSON(&info, "task", "wait", id, "--timeout", "60s")
		if info.State != "done" ||
			(ran[id] == victim.Name() && info.Attempt < 2) {
			t.Errorf("%s: %+v, which ran on %q", dir, info, ran[id])
		}
		if info.Attempt > 1 && ran[id] != victim.Name() {
			t.Logf("%s: task %s of %s began again, too", dir, id, ran[id])
		}
	}

	entries, err := os.ReadDir(survivor.Path(dir))
	if err != nil || len(entries) != tasks {
		t.Errorf("%s has %v: %v", dir, entries, err)
	}
	for i := range tasks {
		if b, err := os.ReadFile(survivor.Path(dir, fmt.Sprint(i), "file")); err != nil || string(b) != "whole\n" {
			t.Errorf("%s: %q %v", dir, b, err)
		}
	}

	if victim.Daemon() == 0 {
		victim.Restart()
	}
	c.WaitHealthy()
}
