package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

// Slow machines and links make the drive slow, but cause no error. The cluster starts healthy, and is slowed down from
// one moment to the next.
func TestSlowMachinesAndLinksCauseNoErrors(t *testing.T) {
	harness.Parallel(t)
	const stutterCase = "a twentieth of each second"
	onEachPeer := func(slowDown func(*harness.Peer) func()) func(*harness.Cluster) {
		return func(c *harness.Cluster) {
			for _, p := range c.Peers() {
				slowDown(p)
			}
		}
	}

	for _, tc := range []struct {
		name     string
		opts     harness.Options
		slowDown func(*harness.Cluster)
	}{
		{"a twentieth of a core", harness.Options{},
			onEachPeer(func(p *harness.Peer) func() { return p.Throttle(20) })},
		{stutterCase, harness.Options{Env: oldKernelEnv},
			onEachPeer(func(p *harness.Peer) func() { return p.Stutter(20, time.Second) })},
		{"far and lossy", harness.Options{Net: true, LossyLinks: true},
			func(c *harness.Cluster) { c.SetDelayAndLoss(300*time.Millisecond, 0.02) }},
		{"a round trip of 1.8 s", harness.Options{Net: true, LossyLinks: true},
			func(c *harness.Cluster) { c.SetDelayAndLoss(900*time.Millisecond, 0) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			harness.Parallel(t)
			tree := makeMixedTree(t)
			tc.opts.Copies = 2 // so some reads need another peer
			c := harness.Start(t, 3, tc.opts)
			writer := otherPeers(c, c.Leader(t, c.Peer(1)))[0]

			// The task outlasts several renewals of its session, and must not be started again.
			runOnce := func() {
				if out, code := writer.Ctl("run", "--at-most-once", "--", "sleep", "15"); code != 0 {
					t.Errorf("a task ended with %d: %s", code, out)
				}
			}

			defer logFaultCounts(t, c)
			var earlyTasks sync.WaitGroup
			defer earlyTasks.Wait()
			if tc.name == stutterCase { // the sessions of these two tasks begin before any delay is measured
				id := submitTask(writer, "--at-most-once", "--", "sleep", "15")
				awaitRunning(t, writer, id)
				earlyTasks.Go(func() {
					runOnce()
					if out, code := writer.Ctl("task", "wait", id); code != 0 {
						t.Errorf("the running task ended with %d: %s", code, out)
					}
				})
			}

			tc.slowDown(c)
			start := time.Now()
			if out, err := exec.Command("cp", "-r", tree, writer.Path("tree")).CombinedOutput(); err != nil {
				t.Fatalf("cp: %v\n%s", err, out)
			}
			if out, err := exec.Command("sync", writer.Path("tree", "large")).CombinedOutput(); err != nil {
				t.Fatalf("sync: %v\n%s", err, out)
			}
			t.Logf("copied after %v", time.Since(start).Round(time.Second))

			for _, p := range otherPeers(c, writer) {
				harness.WantSameTree(t, p.Mount, harness.ReadTree(t, p.Path("tree")), harness.ReadTree(t, tree))
				if err := errors.Join(writeFile(p.Path("note"), seededBytes(1, 5000)),
					os.Remove(p.Path("note"))); err != nil {
					t.Error(err)
				}
				t.Logf("read and changed on another mount after %v", time.Since(start).Round(time.Second))
			}
			runOnce()
		})
	}
}

// makeMixedTree returns a directory with small files in a few directories, and a large file.
func makeMixedTree(t *testing.T) string {
	tree := t.TempDir()
	err := writeFile(filepath.Join(tree, "large"), seededBytes(0, harness.SizeByTier(1, 5)<<20))
	for i := range harness.SizeByTier(5, 59) {
		dir := filepath.Join(tree, fmt.Sprint("dir", i%6))
		file := filepath.Join(dir, fmt.Sprint(i))
		err = errors.Join(err, os.MkdirAll(dir, 0o755), writeFile(file, seededBytes(uint64(i), 20*i*i)))
	}
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// logFaultCounts logs how often the peers have lost links, leases and leaders.
func logFaultCounts(t *testing.T, c *harness.Cluster) {
	var logs []byte
	for _, p := range c.Peers() {
		log, err := os.ReadFile(p.Log)
		if err != nil {
			t.Error(err)
		}
		logs = append(logs, log...)
	}
	for _, text := range []string{"link given up", "its lease had ended", "leading=true", "put failed", "cut off"} {
		t.Logf("%q: %d times", text, strings.Count(string(logs), text))
	}
}
