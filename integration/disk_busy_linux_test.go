package integration

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// Another program fills the queue of a peer's slow disk. Programs wait and get all copies, and no fault is reported.
// When the same device stops, that is reported.
func TestBusyDiskIsNoFault(t *testing.T) {
	harness.Parallel(t)
	slowDisk := harness.NewSlowDisk(t, 4<<30)
	dirs := []string{t.TempDir(), slowDisk.Dir}
	c := harness.Start(t, 2, harness.Options{
		Args:   []string{"--cut-off-after", "5s"},
		DataOf: func(n int) string { return filepath.Join(dirs[n-1], "data") },
	})

	defer slowDisk.Rate.Store(0)
	slowDisk.Rate.Store(8 << 20)
	ddResult := make(chan error, 1)
	go func() {
		ddResult <- exec.Command("dd", "if=/dev/zero", "of="+slowDisk.Dir+"/other", "bs=1M", "count=112",
			"conv=fsync").Run()
	}()
	writerResults := make(chan error, 2)
	for _, p := range c.Peers() {
		go func() {
			var err error
			for n := 0; err == nil && len(ddResult) == 0; n++ {
				err = ddSynced(p.Path(fmt.Sprint(p.Name(), "-", n)), seededBytes(uint64(n), 600<<10))
			}
			writerResults <- err
		}()
	}

	must(t, <-writerResults)
	must(t, <-writerResults)
	must(t, <-ddResult)
	wantNotLogged(t, c, "disk does not answer", "put failed", "cut off from")
	harness.CheckCopies(t, c.Peer(1), ".", 2)

	slowDisk.Rate.Store(-1)
	must(t, ddSynced(c.Peer(1).Path("beside a hung disk"), seededBytes(1, 64<<10)))
	waitUntil(t, "the disk is reported", func() bool {
		return strings.Contains(c.Peer(1).Status().Cluster.Reason, "disk does not answer")
	})
}

// A further disk hangs. Long before it is given up, fsync succeeds with all copies, and status names the disk.
func TestHungFurtherDiskIsAvoidedAndReported(t *testing.T) {
	harness.Parallel(t)
	extraDisk := harness.NewLoopDisk(t, "ext4", 8<<30)
	c := harness.Start(t, 1, harness.Options{})
	nas := c.AddWithFlags("--capacity", "200M", "--disk", extraDisk.Dir)
	waitUntil(t, "the disk is in use", func() bool { return len(nas.Status().Self.Disks) == 2 })
	c.WaitHealthy()

	thaw := extraDisk.Freeze(t)
	for n := range 6 {
		must(t, ddSynced(c.Peer(2-n%2).Path(fmt.Sprint(n)), seededBytes(uint64(n), 1<<20)))
	}
	harness.CheckCopies(t, nas, ".", 2)

	for _, p := range c.Peers() {
		waitUntil(t, p.Name()+" names the disk", func() bool {
			if d := nas.Status().Self.Disks[1]; d.State != admin.DiskOK {
				t.Fatalf("the disk was given up first: %+v", d)
			}
			s := p.Status().Cluster
			return s.Health == admin.Degraded && strings.Contains(s.Reason, "/disk does not answer")
		})
	}

	thaw()
	c.WaitHealthy()
	harness.CheckCopies(t, nas, ".", 2)
}
