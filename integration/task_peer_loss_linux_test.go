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

	pickLeader := func() *harness.Peer { return c.Leader(t, c.Peer(1)) }
	pickFollower := func() *harness.Peer { return c.Peers()[(peerIndex(pickLeader())+1)%3] }
	for round := range rounds {
		for _, tc := range []struct {
			name       string
			pickVictim func() *harness.Peer
			kill       func(*harness.Peer)
		}{
			{"a sidecar", pickFollower, func(p *harness.Peer) { syscall.Kill(p.Sidecar(), syscall.SIGKILL) }},
			{"a peer", pickFollower, (*harness.Peer).Kill},
			{"the leader", pickLeader, (*harness.Peer).Kill},
		} {
			dir := fmt.Sprint(tc.name, " ", round)
			checkTasksSurviveKill(t, c, dir, tc.pickVictim(), tc.kill)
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
	gateFile := survivor.Path(dir + " may end") // no task ends before its peer has died
	var ids []string
	for i := range tasks {
		ids = append(ids, submitTask(survivor, "--out", survivor.Path(dir, fmt.Sprint(i)), "--", "sh", "-c",
			`until [ -e "$0" ]; do sleep 0.2; done; echo whole > $DFS_OUT/file`, gateFile))
	}

	peerByTask := map[string]string{}
	eventually(t, "the victim runs one", func() error {
		peerByTask = map[string]string{}
		onVictim := 0
		for _, id := range ids {
			var info taskInfo
			survivor.CtlJSON(&info, "task", "info", id)
			if info.State == "running" {
				peerByTask[id] = info.Peer
			}
			if peerByTask[id] == victim.Name() {
				onVictim++
			}
		}
		if onVictim == 0 {
			return fmt.Errorf("%v", peerByTask)
		}
		return nil
	})

	kill(victim)
	killTime := time.Now()
	must(t, os.WriteFile(gateFile, nil, 0o644))
	for _, id := range ids {
		if peerByTask[id] == victim.Name() {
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
	t.Logf("%s: what it ran began again after %v", dir, time.Since(killTime).Round(100*time.Millisecond))

	for _, id := range ids {
		var info taskInfo
		survivor.CtlJSON(&info, "task", "wait", id, "--timeout", "60s")
		if info.State != "done" ||
			(peerByTask[id] == victim.Name() && info.Attempt < 2) {
			t.Errorf("%s: %+v, which ran on %q", dir, info, peerByTask[id])
		}
		if info.Attempt > 1 && peerByTask[id] != victim.Name() {
			t.Logf("%s: task %s of %s began again, too", dir, id, peerByTask[id])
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
