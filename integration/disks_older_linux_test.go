package integration

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/integration/harness"
)

// A leader of 0.5.0 does not wait until the peer has taken its disk back.
func TestDiskReturnsBesideAnOlderLeader(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.5.0" })
	c := harness.Start(t, 2, harness.Options{From: harness.Releases[i].Programs(t)})
	s := &shelf{Cluster: c, t: t, nas: c.Peer(2), files: map[string][]byte{}}
	dir := filepath.Join(t.TempDir(), "disk")
	must(t, os.Mkdir(dir, 0o700))

	s.nas.Terminate()
	s.nas.From = ""
	s.nas.Up("--capacity", "1M", "--disk", dir+":200M", "--repair-after", "1s")
	s.nas.WaitReady()
	s.WaitHealthy()

	s.write(40)
	s.awaitStored()

	must(t, os.Rename(dir, dir+".away"))
	until(t, "the copies to be given up", func() bool { return s.nas.Status().Repair.ExtentsBelowTarget > 30 })

	s.nas.Terminate()
	must(t, os.Rename(dir+".away", dir))
	s.nas.Up("--capacity", "1M", "--disk", dir+":200M")
	s.nas.WaitReady()
	s.WaitHealthy()
	s.awaitStored()

	if got := metricSum(t, s.nas, "dfs_link_received_bytes_total"); got >= 1<<20 {
		t.Errorf("%v bytes were sent for a disk that has them", got)
	}
	s.ctl(0, "fsck")
}
