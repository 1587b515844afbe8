package integration

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/integration/harness"
)

// A cluster of the last release is updated one peer at a time, while programs work on the other mounts and tasks run.
// They see no error. The format level rises only after the last update, and until then the status names the peers that
// hold it back.
func TestRollingUpgradeFailsNoCallOrTask(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease()
	c := harness.Start(t, 3, harness.Options{ProgramsDir: release.Programs(t)})
	load := newWorkload(t)

	runUnderLoad := func(label string, action func(), peers ...*harness.Peer) {
		t.Helper()
		stopLoad := load.start(peers...)
		stopTasks := startTaskLoad(t, peers)
		action()
		sleep(time.Second)
		t.Logf("%s: %v; %d tasks", label, stopLoad(), stopTasks())
	}

	for i, p := range c.Peers() {
		runUnderLoad(p.Name()+" is updated", func() {
			if code, took := p.Terminate(); code != 0 {
				t.Errorf("%s ended with exit code %d after %v", p.Name(), code, took)
			}
			p.ProgramsDir = ""
			p.Restart()
		}, otherPeers(c, p)...)
		if t.Failed() {
			return
		}

		runUnderLoad("all work", func() {}, c.Peers()...)
		if i == 2 {
			break
		}

		for _, q := range c.Peers()[:i+1] {
			waitUntil(t, q.Name()+" says who holds the format level back", func() bool {
				return strings.Contains(q.Status().Cluster.FormatReason, "peer-3 runs an older dfs")
			})
			if n := q.Status().Cluster.FormatLevel; n != release.Level {
				t.Errorf("%s: format level %d", q.Name(), n)
			}

			for _, args := range [][]string{
				{"trash", "list"}, {"layout", "set", q.Mount, "trash=7d"},
				{"quota", "set", q.Mount, "files=10000000"},
			} {
				ctlOK(t, q, args...)
			}
		}
	}

	for _, p := range c.Peers() {
		waitUntil(t, "the new format level begins", func() bool {
			return p.Status().Cluster.FormatLevel == level.Newest
		})
		if reason := p.Status().Cluster.FormatReason; reason != "" {
			t.Errorf("%s is held back by %s", p.Name(), reason)
		}
		if keep := p.Status().Trash.Keep; keep != "7d" {
			t.Errorf("the update has set the trash to %s", keep)
		}
	}

	c.WaitHealthy()
	runUnderLoad("at the new level", func() { takeSnapshot(t, c.Peer(1), "") }, c.Peers()...)
	load.verifyOnPeers(c.Peers())
}

// startTaskLoad submits one task after the other through each peer. The result ends that and returns the number of
// tasks.
func startTaskLoad(t *testing.T, peers []*harness.Peer) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	taskCounts := make([]int, len(peers))
	for i, p := range peers {
		wg.Go(func() {
			for ; ctx.Err() == nil; taskCounts[i]++ {
				out, code := p.Ctl("run", "--cached=false", "--", "sh", "-c", "echo $((6 * 7))")
				if out != "42\n" || code != 0 {
					t.Errorf("a task that %s submitted: %d %q", p.Name(), code, out)
					return
				}
			}
		})
	}
	return func() (sum int) {
		cancel()
		wg.Wait()
		for _, n := range taskCounts {
			sum += n
		}
		return sum
	}
}

// While a cluster has members of the last release, machines of both versions can join through members of both.
func TestMixedVersionsJoinUntilFormatLevelRises(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease()
	c := harness.Start(t, 1, harness.Options{ProgramsDir: release.Programs(t)})

	second := c.AddFrom(c.Peer(1).Token(), "")
	c.WaitHealthy()
	c.AddFrom(second.Token(), release.Programs(t))
	c.WaitHealthy()

	for i, p := range c.Peers() {
		content := seededBytes(uint64(i), 100_000)
		must(t, os.WriteFile(p.Path(p.Name()), content, 0o644))
		for _, q := range c.Peers() {
			mustRead(t, q.Path(p.Name()), content)
		}
	}
	const wantReason = "peer-1 runs an older dfs, peer-3 runs an older dfs"
	waitUntil(t, "status names both", func() bool { return second.Status().Cluster.FormatReason == wantReason })
	if n := second.Status().Cluster.FormatLevel; n != release.Level {
		t.Errorf("format level %d", n)
	}
}

// Once all members are updated, the first release is refused, for a new machine and for an earlier member.
func TestFirstReleaseIsKeptOffNewerData(t *testing.T) {
	harness.Parallel(t)
	oldPrograms := harness.Releases[0].Programs(t)
	c := harness.Start(t, 3, harness.Options{ProgramsDir: oldPrograms})
	second, third := c.Peer(2), c.Peer(3)
	c.Update(c.Peers()...)

	oldJoin := exec.Command(filepath.Join(oldPrograms, "dfsd"), "join", second.Token(),
		"--data", t.TempDir(), "--no-mount", "--listen", "127.0.0.1:0", "--http", "off", "--plane", "off")
	out, err := oldJoin.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "older than the cluster's: update it there") {
		t.Errorf("a machine of the first release joins at the new level: %v %s", err, out)
	}
	if n := len(second.Status().Peers); n != 3 {
		t.Errorf("%d members", n)
	}

	third.Terminate()
	third.ProgramsDir = oldPrograms
	if out, code := third.Dfsd("up"); code == 0 || !strings.Contains(out, "written by a newer version") {
		t.Errorf("a member that is set back to the first release: exit code %d, %s", code, out)
	}
	third.ProgramsDir = ""
	third.Restart()
	c.WaitHealthy()

	// The first release cannot decrypt what a peer of a new cluster stores. It refuses that, and deletes nothing.
	singlePeer := harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.WriteFile(singlePeer.Path("f"), seededBytes(1, 100_000), 0o644))

	singlePeer.Terminate()
	singlePeer.ProgramsDir = oldPrograms
	if out, code := singlePeer.Dfsd("up"); code == 0 || !strings.Contains(out, "written by a newer version") {
		t.Errorf("the first release on an encrypted directory: exit code %d, %s", code, out)
	}
	singlePeer.ProgramsDir = ""
	singlePeer.Restart()
	if got, err := os.ReadFile(singlePeer.Path("f")); err != nil || string(got) != string(seededBytes(1, 100_000)) {
		t.Errorf("after the first release was refused: %d bytes, %v", len(got), err)
	}
}
