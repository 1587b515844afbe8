package integration

import (
	"path/filepath"
	"testing"
	"time"

	"dfs/integration/harness"
)

// Tasks avoid a peer whose CPU is busy with other work. This test needs an idle CPU. So it runs alone, and tally
// starts its static checks only afterwards. It is the first such test of the package, so that they need not wait long.
func TestTasksAvoidBusyPeers(t *testing.T) {
	cpus := harness.CPUs(t)
	if len(cpus) < 2 {
		t.Skip("all peers share one CPU")
	}
	c := harness.Start(t, 3, harness.Options{})
	for i, p := range c.Peers() {
		p.PinToCPU(cpus[min(i, 1)])
	}
	harness.HogCPU(t, cpus[0])

	program := filepath.Join(writeTestScripts(t), "sq.py")
	misplacedRounds := 0
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); <-time.After(500 * time.Millisecond) {
		if !isFirstPeerBusier(c) {
			continue
		}
		tasksByPeer := map[string]int{}
		for range 12 {
			var info taskInfo
			c.Peer(1).CtlJSON(&info, "task", "wait",
				submitTask(c.Peer(1), "--cached=false", "--function", "main", "--args", "[5]", program))
			tasksByPeer[info.Peer]++
		}
		t.Log("tasks by peer: ", tasksByPeer)
		if tasksByPeer["peer-1"] == 0 && len(tasksByPeer) == 2 {
			return
		}
		if isFirstPeerBusier(c) {
			misplacedRounds++
		}
	}

	if misplacedRounds > 0 {
		t.Fatalf("tasks went to the busy peer, %d times", misplacedRounds)
	}
	t.Skip("something else keeps all CPUs of this machine busy")
}

// isFirstPeerBusier reports whether the other peers know that peer 1 is busier than they are.
func isFirstPeerBusier(c *harness.Cluster) bool {
	var queue struct {
		Peers []struct {
			Busy float64 `json:"busy_cpus"`
		}
	}
	c.Peer(2).CtlJSON(&queue, "sched", "queue")
	first := queue.Peers[0].Busy // more than one CPU was measured before the peer was confined
	return first <= 1 && first >= max(queue.Peers[1].Busy, queue.Peers[2].Busy)+0.2
}
