package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// backUpPeers stops a cluster, copies the data directories of some peers, and starts it again. The result stops the
// cluster with stop and puts the copies back.
func backUpPeers(t *testing.T, c *harness.Cluster, peers ...*harness.Peer) (restore func(stop func(*harness.Peer))) {
	dir := t.TempDir()
	for _, p := range slices.Backward(c.Peers()) { // the voter stops last
		p.Terminate()
	}
	for _, p := range peers {
		harness.Shell(t, dir, fmt.Sprintf("cp -a %q %s", p.Data, p.Name()))
	}

	c.RestartAll()
	c.WaitHealthy()

	return func(stop func(*harness.Peer)) {
		for _, p := range slices.Backward(c.Peers()) {
			stop(p)
		}
		for _, p := range peers {
			harness.Shell(t, dir, fmt.Sprintf("mv %[1]q %[1]q.newer && mv %s %[1]q", p.Data, p.Name()))
		}
	}
}

func terminatePeer(p *harness.Peer) { p.Terminate() }

// fileSeries is a number of files whose names and contents follow from a prefix.
type fileSeries struct {
	prefix string
	count  int
}

func (s fileSeries) file(i int) (name string, data []byte) {
	name = fmt.Sprint(s.prefix, i)
	return name, bytes.Repeat([]byte(name), 10_000)
}

func (s fileSeries) write(t *testing.T, p *harness.Peer) {
	t.Helper()
	for i := range s.count {
		name, data := s.file(i)
		must(t, os.WriteFile(p.Path(name), data, 0o644))
	}
}

// wantOnlyIn checks that dir has these files and no others.
func (s fileSeries) wantOnlyIn(t *testing.T, dir string) {
	t.Helper()
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != s.count {
		t.Fatalf("%s has %v, %v; want %v", dir, entries, err, s)
	}
	for i := range s.count {
		name, want := s.file(i)
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s in %s: %d bytes, %v", name, dir, len(got), err)
		}
	}
}

// awaitDivergence waits until a peer has stopped because of a different history, and advises a command.
func awaitDivergence(t *testing.T, p *harness.Peer, command string) {
	t.Helper()
	waitUntil(t, p.Name()+" reports the different history", func() bool {
		if _, err := os.Stat(filepath.Join(p.Data, "diverged.json")); err != nil {
			return false
		}
		st, err := p.Admin.Status(t.Context())
		return err == nil && st.Cluster.Term == 0 && !st.Self.Ready && st.Self.Next == "dfsctl cluster "+command &&
			strings.Contains(st.Cluster.Reason, "different histories")
	})
}

func previewAndConfirm(t *testing.T, p *harness.Peer, verb string) {
	t.Helper()
	if out, code := p.Ctl("cluster", verb); code != 0 || !strings.Contains(out, "salvage") {
		t.Fatalf("preview of %s on %s: %d %s", verb, p.Name(), code, out)
	}
	if out, code := p.Ctl("cluster", verb, "--yes"); code != 0 {
		t.Fatalf("%s on %s: %d %s", verb, p.Name(), code, out)
	}
}

// The only voter starts from yesterday's copy while the other peer is off, and takes new files. When the two meet, both
// stop and keep their files. A person can then choose either side.
func TestDivergedHistoriesStopUntilSideIsChosen(t *testing.T) {
	harness.Parallel(t)
	for _, tc := range []struct {
		name   string
		sides  [2]fileSeries // of the voter and of the other
		stop   func(*harness.Peer)
		chosen int
	}{
		{"the voter has more entries", [2]fileSeries{{"photo", 30}, {"tax", 10}}, (*harness.Peer).Kill, 1},
		{"the voter has fewer entries", [2]fileSeries{{"photo", 3}, {"tax", 30}}, terminatePeer, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			harness.Parallel(t)
			c := harness.Start(t, 2, harness.Options{})
			voter, other := c.Peer(1), c.Peer(2)

			restore := backUpPeers(t, c, voter)
			tc.sides[1].write(t, other)
			restore(tc.stop)
			voter.Restart()
			tc.sides[0].write(t, voter)

			other.Up()
			for _, p := range c.Peers() {
				awaitDivergence(t, p, "recover")
				if out, _ := p.Ctl("cluster", "recover"); !strings.Contains(out, "peer-1 was set back") {
					t.Errorf("%s does not name the restored side: %s", p.Name(), out)
				}
				if err := os.WriteFile(p.Path("photo1"), []byte("changed"), 0o644); err == nil {
					t.Errorf("%s accepts a change", p.Name())
				}
			}

			if out, code := other.Ctl("cluster", "rejoin", "--yes"); code != 4 || !strings.Contains(out, "recover") {
				t.Errorf("rejoin before a side is chosen: %d %s", code, out)
			}

			for i, p := range c.Peers() {
				p.Terminate()
				salvageDir := t.TempDir()
				harness.Shell(t, salvageDir, fmt.Sprintf("%q salvage %q --to .", harness.Program("dfsd"), p.Data))
				tc.sides[i].wantOnlyIn(t, salvageDir)
			}

			for _, p := range c.Peers() { // the voter remembers the difference while the other is off
				p.Up()
				awaitDivergence(t, p, "recover")
			}

			previewAndConfirm(t, c.Peers()[tc.chosen], "recover")
			previewAndConfirm(t, c.Peers()[1-tc.chosen], "rejoin")
			c.WaitHealthy()
			for _, p := range c.Peers() {
				tc.sides[tc.chosen].wantOnlyIn(t, p.Mount)
			}
		})
	}
}

// The other peer runs when the restored voter starts, which at first only seems to be behind. With its newer data
// directory back in place, the drive goes on by itself.
func TestDriveResumesWhenVoterRestoreIsUndone(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	voter := c.Peer(1)
	other := c.Peer(2)
	taxFiles := fileSeries{"tax", 10}

	restore := backUpPeers(t, c, voter)
	taxFiles.write(t, other)
	restore(func(p *harness.Peer) {
		if p == voter {
			p.Terminate()
		}
	})

	voter.Up()
	awaitDivergence(t, voter, "recover")
	awaitDivergence(t, other, "recover")

	voter.Terminate()
	must(t, os.RemoveAll(voter.Data))
	must(t, os.Rename(voter.Data+".newer", voter.Data))
	voter.Restart()
	other.WaitReady()
	c.WaitHealthy()
	taxFiles.wantOnlyIn(t, other.Mount)
}

// A minority of three voters, or a peer that is no admin, stops only itself. It rejoins without a recovery.
func TestDivergedMinorityStopsOnlyItself(t *testing.T) {
	harness.Parallel(t)
	for name, peers := range map[string]int{"one of three voters": 3, "no admin": 2} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			c := harness.Start(t, peers, harness.Options{})
			first := c.Peer(1)
			restored := c.Peers()[:peers-1]
			last := c.Peer(peers)
			if peers == 2 {
				if out, code := first.Ctl("peer", "role", last.Name(), "user"); code != 0 {
					t.Fatal(out)
				}
			}

			restore := backUpPeers(t, c, restored...)
			fileSeries{"tax", 10}.write(t, first)
			restore(terminatePeer)
			for _, p := range restored {
				p.Up()
			}

			first.WaitReady()
			daemonPID := first.Daemon()
			last.Up()
			awaitDivergence(t, last, "rejoin")

			photos := fileSeries{"photo", 5}
			photos.write(t, first)
			waitUntil(t, "the others name the way out", func() bool {
				return strings.Contains(first.Status().Cluster.Reason, "different history; `dfsctl cluster rejoin`")
			})
			waitUntil(t, "they do not count on its copies", func() bool {
				return slices.ContainsFunc(first.Status().Peers,
					func(p admin.PeerStatus) bool { return p.State == "dead" })
			})

			previewAndConfirm(t, last, "rejoin")
			c.WaitHealthy()
			photos.wantOnlyIn(t, last.Mount)
			if first.Daemon() != daemonPID {
				t.Error("the majority has restarted")
			}
		})
	}
}

// A restored peer that was no majority is merely behind, and its first start succeeds.
func TestRestoredFollowerCatchesUp(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	follower := c.Peer(2)
	taxFiles := fileSeries{"tax", 10}

	restore := backUpPeers(t, c, follower)
	taxFiles.write(t, follower)
	restore(func(p *harness.Peer) {
		if p == follower {
			p.Terminate()
		}
	})

	follower.Restart()
	c.WaitHealthy()
	taxFiles.wantOnlyIn(t, follower.Mount)
}
