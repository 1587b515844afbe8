package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// partitionCluster is a cluster with a network of its own. It records which writes were acknowledged.
type partitionCluster struct {
	*harness.Cluster
	t     *testing.T
	files map[string][]byte
}

func startPartitionCluster(t *testing.T, n int, args ...string) *partitionCluster {
	c := harness.Start(t, n, harness.Options{Net: true, Args: args})
	return &partitionCluster{Cluster: c, t: t, files: map[string][]byte{}}
}

// leader returns the number of the leader.
func (fx *partitionCluster) leader() int {
	fx.t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for time.Now().Before(deadline) {
		for i, p := range fx.Peers() {
			if st := p.Status(); st.Cluster.Leader == st.Self.ID {
				return i + 1
			}
		}
	}
	fx.t.Fatal("nobody leads")
	return 0
}

// otherNumbers returns the numbers of all peers except i.
func (fx *partitionCluster) otherNumbers(i int) (numbers []int) {
	for k := range fx.Peers() {
		if k+1 != i {
			numbers = append(numbers, k+1)
		}
	}
	return numbers
}

// writeFile writes a file through peer i and records it if the write succeeded.
func (fx *partitionCluster) writeFile(i int, name string, data []byte) (took time.Duration, err error) {
	start := time.Now()
	err = os.WriteFile(fx.Peer(i).Path(name), data, 0o644)
	if err == nil {
		fx.files[name] = data
	} else {
		delete(fx.files, name) // the file may exist or not
	}
	return time.Since(start), err
}

// mustWrite writes a file, which must succeed within a promised time. It allows twice that time, because the machine
// may be busy.
func (fx *partitionCluster) mustWrite(i int, name string, within time.Duration) {
	fx.t.Helper()
	data := seededBytes(uint64(len(fx.files)+i), 10_000+len(fx.files)*77)
	if took, err := fx.writeFile(i, name, data); err != nil || took > 2*within {
		fx.t.Errorf("write on mount %d: %v after %v, promised within %v", i, err, took, within)
	}
}

// healAndVerify repairs the network. It then checks that the cluster recovers by itself: healthy, equal on all mounts,
// and with all acknowledged data.
func (fx *partitionCluster) healAndVerify() {
	fx.t.Helper()
	fx.Heal()
	fx.WaitHealthy()

	for i, p := range fx.Peers() {
		fx.mustWrite(i+1, fmt.Sprintf("after-%d", i+1), 5*time.Second)
		for name, want := range fx.files {
			if got, err := os.ReadFile(p.Path(name)); err != nil || !bytes.Equal(got, want) {
				fx.t.Errorf("after healing mount %d reads %d of %d bytes of %s, %v",
					i+1, len(got), len(want), name, err)
			}
		}
	}

	first := harness.ReadTree(fx.t, fx.Peer(1).Mount)
	for _, p := range fx.Peers()[1:] {
		harness.WantSameTree(fx.t, p.Mount, harness.ReadTree(fx.t, p.Mount), first)
	}
}

// Operations on a minority's mount wait and then fail, while the others continue. A peer belongs to the minority even
// if only one direction is cut.
func TestMinorityMountFailsCallsAfterCutOff(t *testing.T) {
	harness.Parallel(t)
	const cutOffAfter = 3 * time.Second
	fx := startPartitionCluster(t, 3, "--cut-off-after", cutOffAfter.String())
	pickFollower := func() int { return fx.otherNumbers(fx.leader())[0] }
	cutOneWay := func(from, to []int) {
		for _, a := range from {
			for _, b := range to {
				fx.CutOneWay(a, b)
			}
		}
	}

	for n, tc := range []struct {
		name     string
		pickPeer func() int
		cut      func(victim int)
	}{
		{"a follower", pickFollower, func(victim int) { fx.Isolate(victim) }},
		{"the leader", fx.leader, func(victim int) { fx.Isolate(victim) }},
		{"the leader is not heard", fx.leader, func(victim int) { cutOneWay([]int{victim}, fx.otherNumbers(victim)) }},
		{"the leader hears nobody", fx.leader, func(victim int) { cutOneWay(fx.otherNumbers(victim), []int{victim}) }},
		{"a follower is not heard", pickFollower,
			func(victim int) { cutOneWay([]int{victim}, fx.otherNumbers(victim)) }},
		{"a follower hears nobody", pickFollower,
			func(victim int) { cutOneWay(fx.otherNumbers(victim), []int{victim}) }},
	} {
		if n >= 4 && !harness.Soak() {
			break
		}

		victim := tc.pickPeer()
		t.Logf("%s: peer %d", tc.name, victim)
		fx.mustWrite(victim, fmt.Sprintf("before-%d", n), 5*time.Second)
		tc.cut(victim)

		checked := make(chan struct{})
		go func() {
			defer close(checked)
			start := time.Now()
			err := os.WriteFile(fx.Peer(victim).Path(fmt.Sprintf("alone-%d", n)), []byte("x"), 0o644)
			if took := time.Since(start); !errors.Is(err, syscall.EIO) || took < cutOffAfter/2 ||
				took > 2*(cutOffAfter+3*time.Second) {
				t.Errorf("%s: a write of the minority says %v after %v", tc.name, err, took)
			}
			if _, err := os.ReadFile(fx.Peer(victim).Path(fmt.Sprintf("before-%d", n))); !errors.Is(err, syscall.EIO) {
				t.Errorf("%s: a read of the minority says %v", tc.name, err)
			}
		}()

		for _, k := range fx.otherNumbers(victim) {
			fx.mustWrite(k, fmt.Sprintf("meanwhile-%d-%d", n, k), 5*time.Second)
		}
		<-checked
		if st := fx.Peer(victim).Status(); st.Cluster.Health != admin.Unavailable ||
			!strings.Contains(st.Self.Reason, "2 of the 3 voters are needed; operations fail") {
			t.Errorf("%s: status %q, %q", tc.name, st.Cluster.Health, st.Self.Reason)
		}
		fx.healAndVerify()
	}
}

// With `wait`, operations on a minority's mount wait for any length of time, unless the program is interrupted.
func TestMinorityMountWaitsInterruptibly(t *testing.T) {
	harness.Parallel(t)
	fx := startPartitionCluster(t, 3, "--when-cut-off", "wait", "--cut-off-after", "1s")
	src := filepath.Join(t.TempDir(), "src")
	data := seededBytes(7, 3<<20)
	if err := os.WriteFile(src, data, 0o644); err != nil {
		t.Fatal(err)
	}

	// Separate directories: in one, the kernel makes the second program wait for the first, uninterruptibly.
	for _, dir := range []string{"a", "b"} {
		if err := os.Mkdir(fx.Peer(1).Path(dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	startCopy := func(name string) (*exec.Cmd, chan error) {
		cmd := exec.Command("cp", src, fx.Peer(3).Path(name))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		result := make(chan error, 1)
		go func() { result <- cmd.Wait() }()
		return cmd, result
	}

	fx.Isolate(3)
	_, waitingResult := startCopy("a/patient")
	interruptedCmd, interruptedResult := startCopy("b/interrupted")

	timeout := time.After(5 * time.Second)
	select {
	case err := <-waitingResult:
		t.Fatalf("a copy did not wait: %v", err)
	case err := <-interruptedResult:
		t.Fatalf("a copy did not wait: %v", err)
	case <-timeout:
	}
	if st := fx.Peer(3).Status(); !strings.HasSuffix(st.Self.Reason, "operations wait") {
		t.Errorf("status says %q", st.Self.Reason)
	}

	interruptedCmd.Process.Signal(syscall.SIGINT)
	select {
	case <-interruptedResult:
		if st := interruptedCmd.ProcessState.Sys().(syscall.WaitStatus); !st.Signaled() {
			t.Errorf("the interrupted copy: %v", interruptedCmd.ProcessState)
		}
	case <-time.After(5 * time.Second):
		t.Error("a copy that waits takes no notice of Ctrl-C")
	}

	fx.mustWrite(1, "meanwhile", 5*time.Second)
	fx.Heal()
	if err := <-waitingResult; err != nil {
		t.Errorf("the patient copy: %v", err)
	}
	fx.files["a/patient"] = data
	fx.healAndVerify()
}

// With `read`, a minority's mount shows the last state it knew and is marked read-only. When the peer is back, it shows
// none of the old state.
func TestMinorityMountServesLastStateReadOnly(t *testing.T) {
	harness.Parallel(t)
	fx := startPartitionCluster(t, 3, "--when-cut-off", "read")
	isolated := fx.Peer(3)

	if err := os.Mkdir(fx.Peer(1).Path("dir"), 0o755); err != nil {
		t.Fatal(err)
	}
	oldContent, newContent := seededBytes(1, 300_000), seededBytes(2, 200_000)
	// The writer's peer has one replica.
	if out, code := fx.Peer(1).Ctl("layout", "set", fx.Peer(1).Path("dir"), "policy=local-first"); code != 0 {
		t.Fatal(out)
	}
	if _, err := fx.writeFile(3, "dir/f", oldContent); err != nil {
		t.Fatal(err)
	}
	fx.mustWrite(3, "dir/gone", 5*time.Second)

	// Only this peer gets a short limit, and only from here on. The others would become read-only during an election.
	isolated.Terminate()
	isolated.Up("--cut-off-after", "1s")
	isolated.WaitReady()

	writer, err := os.OpenFile(isolated.Path("dir/f"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	reader, err := os.Open(isolated.Path("dir/f"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()

	fx.Isolate(3)
	isReadOnly := func() bool {
		var st unix.Statfs_t
		if err := unix.Statfs(isolated.Mount, &st); err != nil {
			t.Fatal(err)
		}
		return st.Flags&unix.ST_RDONLY != 0
	}

	wantReadOnlyErr := func(call string, err error) {
		t.Helper()
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: %v", call, err)
		}
	}

	// The first create still has the lease, and waits for the log. The second waits for the lease, and goes on at the
	// very moment at which the peer counts as cut off.
	start := time.Now()
	firstCreate := make(chan error)
	go func() { firstCreate <- os.WriteFile(isolated.Path("dir/new"), oldContent, 0o644) }()
	expectSoon(t, "without a lease", func() bool { return !isolated.Status().Self.Ready })
	wantReadOnlyErr("create without a lease", os.WriteFile(isolated.Path("new"), oldContent, 0o644))
	wantReadOnlyErr("create", <-firstCreate)
	if took := time.Since(start); took > 8*time.Second {
		t.Errorf("create was refused after %v", took)
	}

	_, err = writer.Write([]byte("x"))
	wantReadOnlyErr("write to an open file", err)
	writer.Close() // the kernel marks the mount read-only only when no file is open for writing
	wantReadOnlyErr("remove", os.Remove(isolated.Path("dir/gone")))
	wantReadOnlyErr("chmod", os.Chmod(isolated.Path("dir/f"), 0o600))
	wantReadOnlyErr("rename", os.Rename(isolated.Path("dir/f"), isolated.Path("dir/g")))
	expectSoon(t, "marked as read-only", isReadOnly)
	wantReadOnlyErr("mkdir", os.Mkdir(isolated.Path("dir/d"), 0o755))

	// The others continue. The peer that is cut off sees none of their changes.
	if _, err := fx.writeFile(1, "dir/f", newContent); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(fx.Peer(2).Path("dir/gone")); err != nil {
		t.Fatal(err)
	}
	delete(fx.files, "dir/gone")

	for range 2 {
		if got, err := os.ReadFile(isolated.Path("dir/f")); err != nil || !bytes.Equal(got, oldContent) {
			t.Errorf("cut off, it reads %d bytes, %v", len(got), err)
		}
		if entries, err := os.ReadDir(isolated.Path("dir")); err != nil || len(entries) != 2 {
			t.Errorf("cut off, it lists %v, %v", entries, err)
		}
	}

	st := isolated.Status()
	if st.Cluster.Health != admin.Unavailable || st.Self.Ready || !st.Self.ReadsLastState ||
		!strings.Contains(st.Self.Reason, "the drive is read-only and shows what this peer last knew") {
		t.Errorf("status %q, ready %v, %q", st.Cluster.Health, st.Self.Ready, st.Self.Reason)
	}

	// Connected again, the peer shows nothing old.
	fx.Heal()
	isolated.WaitReady()
	if got, err := os.ReadFile(isolated.Path("dir/f")); err != nil || !bytes.Equal(got, newContent) {
		t.Errorf("back again, it reads %d bytes, %v", len(got), err)
	}
	buf := make([]byte, len(oldContent))
	if n, _ := reader.ReadAt(buf, 0); !bytes.Equal(buf[:n], newContent) {
		t.Errorf("back again, what was open reads %d bytes that are old", n)
	}
	if entries, err := os.ReadDir(isolated.Path("dir")); err != nil || len(entries) != 1 {
		t.Errorf("back again, it lists %v, %v", entries, err)
	}
	if isReadOnly() {
		t.Error("back again, it is marked as read-only still")
	}
	fx.healAndVerify()
}

// expectSoon waits until condition returns true, and otherwise reports an error.
func expectSoon(t *testing.T, what string, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	timeout := time.After(20 * time.Second)
	for !condition() {
		select {
		case <-tick.C:
		case <-timeout:
			t.Errorf("never %s", what)
			return
		}
	}
}

// Of two peers, one is a voter and one a learner. The voter continues alone. The learner reports what it cannot do, and
// why.
func TestVoterOfTwoPeersContinuesAlone(t *testing.T) {
	harness.Parallel(t)
	fx := startPartitionCluster(t, 2, "--cut-off-after", "2s")
	fx.Isolate(2)
	fx.mustWrite(1, "alone", 5*time.Second)
	if st := fx.Peer(1).Status(); st.Cluster.Health != admin.Degraded || !st.Self.Ready {
		t.Errorf("the voter alone: %q (%s)", st.Cluster.Health, st.Cluster.Reason)
	}
	if _, err := fx.writeFile(2, "cut", []byte("x")); !errors.Is(err, syscall.EIO) {
		t.Errorf("the learner alone: %v", err)
	}
	fx.healAndVerify()

	fx.Peer(1).Kill()
	if _, err := fx.writeFile(2, "orphaned", []byte("x")); !errors.Is(err, syscall.EIO) {
		t.Errorf("the learner without the voter: %v", err)
	}

	const reason = "peer-1 has the only vote and does not answer: until it is back this peer can change nothing; " +
		"a third peer would remove this limit; operations fail"
	out, code := fx.Peer(2).Ctl("status")
	if code != 6 || !strings.Contains(out, " is unavailable: "+reason+"\n") ||
		!strings.Contains(out, "set when-cut-off read") {
		t.Errorf("status says with exit code %d:\n%s", code, out)
	}

	doctorOutput, _ := exec.Command(harness.Program("dfsd"), "doctor", "--data", fx.Peer(2).Data).CombinedOutput()
	if !strings.Contains(string(doctorOutput), reason) {
		t.Errorf("doctor says\n%s", doctorOutput)
	}
	waitUntil(t, "the log says why", func() bool {
		return fx.Peer(2).CountInLog("peer-1 has the only vote and does not answer") > 0
	})

	fx.Peer(1).Restart()
	fx.healAndVerify()

	fx.Peer(2).Kill()
	fx.mustWrite(1, "without the learner", 5*time.Second)
	fx.Peer(2).Restart()
	fx.healAndVerify()
}
