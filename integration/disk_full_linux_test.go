package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

const mib = 1 << 20

// smallDiskCluster is a cluster whose peers have small disks of their own. Other data can fill these disks.
type smallDiskCluster struct {
	*harness.Cluster
	t     *testing.T
	disks []*harness.LoopDisk
}

func startSmallDiskCluster(t *testing.T, n int) *smallDiskCluster {
	t.Helper()
	harness.NeedFUSE(t)
	c := &smallDiskCluster{t: t}
	for range n {
		c.disks = append(c.disks, harness.NewLoopDisk(t, "ext4", 1<<30))
	}
	c.Cluster = harness.Start(t, n,
		harness.Options{DataOf: func(n int) string { return filepath.Join(c.disks[n-1].Dir, "data") }})
	return c
}

// leaveFree fills a peer's disk with other data until only the given number of bytes is free, or deletes some of that
// data.
func (c *smallDiskCluster) leaveFree(peer int, bytes int64) {
	c.t.Helper()
	d := c.disks[peer-1]
	f, err := os.OpenFile(filepath.Join(d.Dir, "others"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		c.t.Fatal(err)
	}
	size := info.Size() + d.Free(c.t) - bytes
	if size < info.Size() {
		err = f.Truncate(max(0, size))
	} else {
		err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	}
	if err != nil {
		c.t.Fatalf("leave %d MiB to peer %d: %v", bytes/mib, peer, err)
	}
}

// daemonPIDs returns the process ids of all daemons.
func (c *smallDiskCluster) daemonPIDs() (pids []int) {
	for _, p := range c.Peers() {
		pids = append(pids, p.Daemon())
	}
	return pids
}

// eventually waits until check returns nil, for a generous time.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	err := errors.New("not tried")
	for deadline := time.Now().Add(90 * time.Second); err != nil; {
		if err = check(); err != nil {
			if time.Now().After(deadline) {
				t.Fatalf("%s: %v", what, err)
			}
			<-time.After(100 * time.Millisecond)
		}
	}
}

func writeFile(path string, data []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// The drive is filled completely. Writers get ENOSPC and no other error. Deleting works, the freed space can be written
// again, and no daemon restarts. When even the reserve of the log shrinks, new names are refused and deleting still
// works.
func TestFullDriveReturnsENOSPCAndRecovers(t *testing.T) {
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 3)
	for i := range c.disks {
		c.leaveFree(i+1, 256*mib+54*mib+32*mib+40*mib) // for the log, for compaction, for saves, for data
	}
	pidsBefore := c.daemonPIDs()

	written := map[string][]byte{}
	var err error
	for i := 0; err == nil; i++ {
		if i == 100 {
			t.Fatal("400 MiB fit on three disks with 40 MiB each")
		}
		name := fmt.Sprintf("f-%d", i)
		data := seededBytes(uint64(i), 4*mib)
		if err = writeFile(c.Peer(i%3+1).Path(name), data); err == nil {
			written[name] = data
		}
	}

	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("a full drive says %v", err)
	}
	if len(written) < 5 {
		t.Fatalf("it was full after %d files", len(written))
	}

	verifyFiles := func(peer int) {
		t.Helper()
		for name, data := range written {
			if got, err := os.ReadFile(c.Peer(peer).Path(name)); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%s in mount %d: %d bytes, %v", name, peer, len(got), err)
			}
		}
	}

	for i := range 30 { // every further attempt gets the same error
		name := fmt.Sprint("more-", i)
		err := writeFile(c.Peer(1).Path(name), seededBytes(uint64(i), 4*mib))
		if err != nil && !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("attempt %d to write more: %v", i, err)
		}
		if err == nil { // this one still fitted: free space is not known to the byte
			written[name] = seededBytes(uint64(i), 4*mib)
		}
	}
	if len(written) > 25 {
		t.Fatalf("%d files of 4 MiB fit into three times 40 MiB", len(written))
	}
	verifyFiles(2)

	for i := range 30 {
		name := fmt.Sprint("more-", i)
		if err := os.Remove(c.Peer(1).Path(name)); err != nil {
			t.Fatalf("delete what did not fit: %v", err)
		}
		delete(written, name)
	}
	for name := range written {
		if len(written) <= 3 {
			break
		}
		if err := os.Remove(c.Peer(1).Path(name)); err != nil {
			t.Fatalf("delete on a full drive: %v", err)
		}
		delete(written, name)
	}

	eventually(t, "to write into what was given back", func() error {
		err := writeFile(c.Peer(2).Path("again"), seededBytes(1000, 8*mib))
		if err != nil && !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
		return err
	})
	written["again"] = seededBytes(1000, 8*mib)

	eventually(t, "new names to be refused", func() error {
		for i := range c.disks { // repeated, because deleted data is still being freed
			c.leaveFree(i+1, 140*mib)
		}
		err := writeFile(c.Peer(3).Path(fmt.Sprint("small-", time.Now().UnixNano())), nil)
		if errors.Is(err, syscall.ENOSPC) {
			return nil
		}
		return fmt.Errorf("it is %v", err)
	})

	if err := os.Remove(c.Peer(3).Path("again")); err != nil {
		t.Fatalf("delete where the log's reserve shrinks: %v", err)
	}
	delete(written, "again")

	for i := range c.disks {
		c.leaveFree(i+1, 600*mib)
	}
	eventually(t, "new names to be taken", func() error { return writeFile(c.Peer(3).Path("small"), nil) })
	verifyFiles(3)

	for i, pid := range c.daemonPIDs() {
		if pid != pidsBefore[i] {
			t.Errorf("daemon %d was %d and is %d", i+1, pidsBefore[i], pid)
		}
	}
}

// Other data fills the leader's disk. The leader stops before its own files fail, and the drive continues. When there
// is space again, the peer returns by itself.
func TestLeaderStopsOnFullDiskAndReturns(t *testing.T) {
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 3)
	if err := writeFile(c.Peer(1).Path("f"), seededBytes(1, mib)); err != nil {
		t.Fatal(err)
	}
	victim := leaderNumber(t, c.Cluster)
	others := []int{1, 2, 3}
	others = append(others[:victim-1:victim-1], others[victim:]...)

	c.leaveFree(victim, 20*mib)
	oldPID := c.Peer(victim).Daemon()
	for i := 0; c.Peer(victim).Daemon() == oldPID; i++ {
		if err := writeFile(c.Peer(others[i%2]).Path(fmt.Sprint("g-", i)), seededBytes(uint64(i), 1000)); err != nil {
			t.Fatalf("while the disk of peer %d is full: %v", victim, err)
		}
		if i == 20_000 {
			t.Fatal("the peer goes on without a disk")
		}
	}

	for _, n := range others {
		if err := writeFile(c.Peer(n).Path(fmt.Sprint("h-", n)), seededBytes(uint64(n), 300_000)); err != nil {
			t.Fatalf("with peer %d stopped: %v", victim, err)
		}
	}
	log, err := os.ReadFile(c.Peer(victim).Log)
	if err != nil || !strings.Contains(string(log), "no space") || strings.Contains(string(log), "SIGBUS") {
		t.Errorf("peer %d does not say why it stopped (%v):\n%s", victim, err, log)
	}

	c.leaveFree(victim, 600*mib)
	c.WaitHealthy()
	for _, n := range others {
		want := seededBytes(uint64(n), 300_000)
		if got, err := os.ReadFile(c.Peer(victim).Path(fmt.Sprint("h-", n))); err != nil ||
			!bytes.Equal(got, want) {
			t.Errorf("back again: %d bytes, %v", len(got), err)
		}
	}
}

// leaderNumber returns the number of the leader.
func leaderNumber(t *testing.T, c *harness.Cluster) int {
	t.Helper()
	st := c.Peer(1).Status()
	for _, p := range st.Peers {
		if p.ID == st.Cluster.Leader {
			var n int
			if _, err := fmt.Sscanf(p.Name, "peer-%d", &n); err == nil {
				return n
			}
		}
	}
	t.Fatalf("no leader in %+v", st)
	return 0
}
