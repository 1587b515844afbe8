package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Of two machines, the one with the only vote dies for good while a program writes on the other. The other recovers the
// cluster alone. It still has every file that was closed there, accepts writes, and can remove the dead machine.
func TestRecoveryWithoutOnlyVoterKeepsClosedFiles(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	lost, survivor := c.Peer(1), c.Peer(2)
	writer := startBackgroundWriter(t, survivor)

	lost.Kill()
	lost.MarkRemoved()
	writer.awaitFailure()
	survivor.Kill() // the next start finds the peer waiting for the lost one
	survivor.Up()

	stopWrites := writeIgnoringErrors(survivor)
	recoverAlone(t, survivor)
	stopWrites()
	writer.verifyFiles(survivor)

	must(t, os.WriteFile(survivor.Path("after"), []byte("written after the recovery"), 0o644))
	removeDeadPeer(t, survivor, lost.Name())
	c.WaitHealthy()

	survivor.Kill()
	survivor.Restart()
	writer.verifyFiles(survivor)
	survivor.Terminate()
	if hiddenEntries, err := os.ReadDir(survivor.Mount); err != nil || len(hiddenEntries) > 0 {
		t.Errorf("programs wrote %d files into the directory beneath the mount, %v", len(hiddenEntries), err)
	}
}

// writeIgnoringErrors tries to write files into p's mount until stop is called, and ignores all errors.
func writeIgnoringErrors(p *harness.Peer) (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for i := 0; ; i++ {
			select {
			case <-stopping:
				return
			default:
				_ = os.WriteFile(p.Path(fmt.Sprintf("spilt-%d", i%100)), []byte("spilt"), 0o644)
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}

// backgroundWriter writes and closes small files in a mount until that fails, half of them in a directory that the
// mount created.
type backgroundWriter struct {
	t     *testing.T
	ended chan struct{}

	mu     sync.Mutex
	closed map[string]uint64 // the closed files and the seeds of their contents
}

// startBackgroundWriter starts a writer on p, and returns once it has closed some files.
func startBackgroundWriter(t *testing.T, p *harness.Peer) *backgroundWriter {
	t.Helper()
	w := &backgroundWriter{t: t, ended: make(chan struct{}), closed: map[string]uint64{}}
	ownDir := p.Name() + "-own"
	must(t, os.Mkdir(p.Path(ownDir), 0o755))

	go func() {
		defer close(w.ended)
		for i := uint64(0); ; i++ {
			name := fmt.Sprintf("%s-%d", p.Name(), i)
			if i%2 == 0 {
				name = filepath.Join(ownDir, name)
			}
			if os.WriteFile(p.Path(name), seededBytes(i, workloadFileSize(int(i))), 0o644) != nil {
				return
			}
			w.mu.Lock()
			w.closed[name] = i
			w.mu.Unlock()
		}
	}()
	waitUntil(t, "files are written", func() bool { w.mu.Lock(); defer w.mu.Unlock(); return len(w.closed) >= 50 })
	return w
}

// awaitFailure waits until the writer has failed.
func (w *backgroundWriter) awaitFailure() {
	w.t.Helper()
	select {
	case <-w.ended:
		w.t.Logf("%d files were closed", len(w.closed))
	case <-time.After(time.Minute):
		w.t.Fatal("writing goes on")
	}
}

// verifyFiles checks that every closed file is complete on p.
func (w *backgroundWriter) verifyFiles(p *harness.Peer) {
	w.t.Helper()
	for name, seed := range w.closed {
		if got, err := os.ReadFile(p.Path(name)); err != nil ||
			!bytes.Equal(got, seededBytes(seed, workloadFileSize(int(seed)))) {
			w.t.Fatalf("%s on %s: %d bytes, %v", name, p.Name(), len(got), err)
		}
	}
}

// The machine without the vote is lost. There is nothing to recover: the command refuses, and names the remedy.
func TestRecoveryIsRefusedWhenOnlyLearnerIsLost(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	survivor, lost := c.Peer(1), c.Peer(2)
	lost.Kill()

	var recovery admin.Recovery
	if code := survivor.CtlJSON(&recovery, "cluster", "recover", "--yes"); code != 4 || recovery.Begun ||
		recovery.Refused == "" {
		t.Fatalf("%d %+v", code, recovery)
	}
	out, code := survivor.Ctl("cluster", "recover", "--yes")
	if code != 4 || !strings.Contains(out, "nothing to recover") || !strings.Contains(out,
		"dfsctl peer remove peer-2") {
		t.Errorf("%d %s", code, out)
	}
	must(t, os.WriteFile(survivor.Path("a"), []byte("a"), 0o644))
}

// A recovery is interrupted by kills at many moments. One of the next starts completes it, and only once.
func TestInterruptedRecoveryCompletesOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	lost, survivor := c.Peer(1), c.Peer(2)
	writer := startBackgroundWriter(t, survivor)
	lost.Kill()
	lost.MarkRemoved()
	writer.awaitFailure()

	requested := make(chan struct{})
	go func() {
		defer close(requested)
		for code := 4; code == 4; { // refused while this peer still trusts its last leader
			_, code = survivor.Ctl("cluster", "recover", "--yes", "--timeout", "1s")
		}
	}()
	requestFile := filepath.Join(survivor.Data, "recover.json")
	waitUntil(t, "the daemon has noted the wish", func() bool { _, err := os.Stat(requestFile); return err == nil })
	survivor.Kill()
	<-requested

	rng := testenv.PCG(t, 1, 1)
	kills := 0
	for ; kills < 100; kills++ {
		if _, err := os.Stat(requestFile); err != nil {
			break
		}
		survivor.Up()
		const step = 20 * time.Millisecond
		steps := kills + kills*kills*kills/400 // on a busy machine, equal steps outlast the minute of the request
		timer := time.NewTimer(time.Duration(steps)*step + time.Duration(rng.Int64N(int64(step))))
		<-timer.C
		survivor.Kill()
	}

	survivor.Restart()
	st := survivor.Status()
	t.Logf("%d kills, then epoch %s", kills, st.Cluster.Epoch)
	if !strings.HasPrefix(st.Cluster.Epoch, "1-") || kills < 3 {
		t.Errorf("epoch %s after %d kills", st.Cluster.Epoch, kills)
	}
	writer.verifyFiles(survivor)
}

// recoverAlone does what an administrator does on the surviving machine: inspect, then recover.
func recoverAlone(t *testing.T, p *harness.Peer) {
	t.Helper()
	var recovery admin.Recovery
	waitUntil(t, "recovery is not refused any more", func() bool {
		var err error
		recovery, err = p.Admin.Recover(t.Context(), false)
		return err == nil && recovery.Refused == ""
	})
	if recovery.Begun || recovery.Index == 0 || recovery.Epoch != "0" {
		t.Fatalf("%+v", recovery)
	}

	start := time.Now()
	out, code := p.Ctl("cluster", "recover", "--yes")
	if code != 0 {
		t.Fatalf("recover: %d %s", code, out)
	}
	t.Logf("after %v: %s", time.Since(start).Round(time.Millisecond), out)
	if st := p.Status(); !st.Self.Ready || st.Cluster.Index <= recovery.Index+1<<32 || st.Cluster.Epoch == "0" {
		t.Fatalf("%+v", st)
	}
}

// Two of three machines are lost while all three write. The third recovers the cluster. When the lost machines return,
// they do not serve and say so, and rejoin when a person asks for it. Their own unshared data is moved aside.
func TestLostPeersRejoinRecoveredClusterOnRequest(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{
		Copies: 3,
		Args:   []string{"--cut-off-after", "2s"},
		Env:    []string{"DFS_VOTER_GRACE=5s"},
	})
	survivor := c.Peer(1)
	lost := []*harness.Peer{c.Peer(2), c.Peer(3)}

	var writers []*backgroundWriter
	for _, p := range c.Peers() {
		writers = append(writers, startBackgroundWriter(t, p))
	}

	for _, p := range lost {
		p.Kill()
	}
	for _, w := range writers {
		w.awaitFailure()
	}

	waitUntil(t, "status names the way back", func() bool {
		return survivor.Status().Self.Next == "dfsctl cluster recover"
	})
	recoverAlone(t, survivor)
	writers[0].verifyFiles(survivor)

	for _, p := range lost {
		p.Up()
		waitUntil(t, p.Name()+" says that it is refused", func() bool {
			st, err := p.Admin.Status(t.Context())
			return err == nil && !st.Self.Ready && st.Self.Next == "dfsctl cluster rejoin"
		})
		waitUntil(t, "it says so where it was started, too", func() bool {
			return p.CountInLog("does not serve: the cluster was recovered without this peer") > 0
		})

		var rejoin admin.Rejoin
		if code := p.CtlJSON(&rejoin, "cluster", "rejoin"); code != 0 || rejoin.Begun ||
			rejoin.To != survivor.Status().Cluster.Epoch {
			t.Fatalf("%d %+v", code, rejoin)
		}
		out, code := p.Ctl("cluster", "rejoin", "--yes")
		if code != 0 {
			t.Fatalf("%s does not rejoin: %d %s", p.Name(), code, out)
		}
		t.Log(out)
	}

	c.WaitHealthy()
	for _, p := range c.Peers() {
		writers[0].verifyFiles(p)
	}
	if st := survivor.Status(); st.Cluster.Voters != 3 {
		t.Errorf("%d vote", st.Cluster.Voters)
	}
}

func TestRemovedServerIsAdvisedToSalvage(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	server, desktop := c.Peer(1), c.Peer(2)
	server.Kill()
	recoverAlone(t, desktop)
	if out, code := desktop.Ctl("peer", "remove", server.Name()); code != 0 {
		t.Fatal(out)
	}

	server.Up()
	defer server.MarkRemoved()
	defer server.Terminate()
	waitUntil(t, "it advises to salvage", func() bool {
		out, _ := server.Ctl("status")
		return strings.Contains(out, "dfsd salvage") && !strings.Contains(out, "rejoin")
	})
	if out, code := server.Ctl("cluster", "rejoin", "--yes"); code == 0 || !strings.Contains(out, "dfsd salvage") {
		t.Error(out)
	}
}

// The machine with the vote was only unreachable when the other one was recovered. Now there are two drives. Both
// report that, until a person gives up one of them. Its data is moved aside.
func TestMistakenRecoveryIsReportedAndUndone(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	first, other := c.Peer(1), c.Peer(2)
	must(t, os.WriteFile(first.Path("before"), []byte("before"), 0o644))

	first.Freeze()
	recoverAlone(t, other)
	must(t, os.WriteFile(other.Path("there"), []byte("there"), 0o644))
	first.Thaw()
	waitUntil(t, "it serves again", func() bool {
		return os.WriteFile(first.Path("here"), []byte("here"), 0o644) == nil
	})

	waitUntil(t, "it says that there are two drives", func() bool {
		return strings.Contains(first.Status().Cluster.Reason, "there are two drives")
	})
	waitUntil(t, "the other one knows of the first", func() bool {
		return strings.Contains(other.Status().Cluster.Reason, "dfsctl cluster rejoin")
	})

	var rejoin admin.Rejoin
	if code := other.CtlJSON(&rejoin, "cluster", "rejoin", "--yes"); code != 0 || rejoin.To != "0" ||
		rejoin.Entries == 0 {
		t.Fatalf("%d %+v", code, rejoin)
	}

	c.WaitHealthy()
	for _, p := range c.Peers() {
		names, err := os.ReadDir(p.Mount)
		if err != nil || len(names) != 2 || names[0].Name() != "before" || names[1].Name() != "here" {
			t.Errorf("%s shows %v, %v", p.Name(), names, err)
		}
	}
	if _, err := os.Stat(filepath.Join(rejoin.Aside, "log")); err != nil {
		t.Error(err)
	}
}
