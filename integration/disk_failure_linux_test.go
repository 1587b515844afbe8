package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// While files are written, the disk below one peer's blocks fails, and then the disk below another's log. No program
// notices, and both peers report it. The first peer's block store stays stopped and its daemon continues. The peer
// without a log ends, and is not restarted over and over.
func TestFailedDisksAreReportedAndFailNoCalls(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	blocksDisk := harness.NewLoopDisk(t, "ext4", 1<<30)
	logDisk := harness.NewLoopDisk(t, "ext4", 1<<30)
	c := harness.Start(t, 3, harness.Options{})
	for p, d := range map[int]*harness.LoopDisk{2: blocksDisk, 3: logDisk} {
		c.Peer(p).Terminate()
		d.ReplaceDir(t, filepath.Join(c.Peer(p).Data, map[int]string{2: "blocks", 3: "log"}[p]))
		c.Peer(p).Restart()
	}
	c.WaitHealthy()

	written := map[string][]byte{}
	n := 0
	writeBatch := func(peer int, phase string) {
		t.Helper()
		for range 20 {
			n++
			name := fmt.Sprint("f-", n)
			data := seededBytes(uint64(n), 1+n*7919%200_000)
			err := writeFile(c.Peer(peer).Path(name), data)
			if n%3 == 0 {
				err = writeSynced(c.Peer(peer).Path(name), data)
			}
			if err != nil {
				t.Fatalf("%s, mount %d, file %d: %v", phase, peer, n, err)
			}
			written[name] = data
		}
	}

	for p := 1; p <= 3; p++ {
		writeBatch(p, "before")
	}

	daemonPID := c.Peer(2).Daemon()
	powerCutTime := time.Now()
	blocksDisk.CutPower(t)
	for p := 1; p <= 3; p++ {
		writeBatch(p, "with the blocks of peer 2 gone")
	}

	eventually(t, "everybody to know of peer 2", func() error {
		for _, p := range c.Peers() {
			if st := p.Status(); !strings.Contains(st.Cluster.Reason,
				"peer-2: its block store has stopped: input/output error") {
				return fmt.Errorf("it is %s: %s", st.Cluster.Health, st.Cluster.Reason)
			}
		}
		return nil
	})

	eventually(t, "what peer 2 has lost to be made elsewhere", func() error {
		var scrub admin.Scrub
		c.Peer(2).CtlJSON(&scrub, "scrub", "status")
		for _, p := range scrub.Peers {
			if p.Name == "peer-2" && (p.State != "idle" || p.Ended.Before(powerCutTime)) {
				return fmt.Errorf("its scrub: %+v", p)
			}
		}
		st := c.Peer(2).Status()
		if st.Repair.ExtentsBelowTarget > 0 || st.Repair.BadReplicas > 0 {
			return fmt.Errorf("%d extents are below their copies, %d replicas are bad", st.Repair.ExtentsBelowTarget,
				st.Repair.BadReplicas)
		}
		return nil
	})
	if pid := c.Peer(2).Daemon(); pid != daemonPID {
		t.Errorf("daemon 2 was %d and is %d", daemonPID, pid)
	}

	verifyFiles := func(peers ...int) {
		t.Helper()
		mismatches := 0
		for name, data := range written {
			for _, p := range peers {
				if got, err := os.ReadFile(c.Peer(p).Path(name)); err != nil || !bytes.Equal(got, data) {
					mismatches++
					if mismatches < 5 {
						t.Errorf("%s in mount %d: %d of %d bytes, %v", name, p, len(got), len(data), err)
					}
				}
			}
		}
	}
	verifyFiles(1, 2, 3)

	logDisk.CutPower(t)
	for p := 1; p <= 2; p++ {
		writeBatch(p, "with the log of peer 3 gone")
	}

	if code, _ := c.Peer(3).AwaitExit(); code != 4 {
		t.Errorf("exit code %d of a peer whose log has failed, want 4", code)
	}
	text, err := os.ReadFile(c.Peer(3).Log)
	if err != nil || !strings.Contains(string(text), "has failed") ||
		strings.Count(string(text), "restarting it") > 1 {
		t.Errorf("peer 3 says (%v):\n%s", err, text)
	}
	verifyFiles(1, 2)
}
