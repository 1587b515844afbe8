package integration

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/integration/harness"
)

// A leader of 0.5.0 does not wait until the peer has taken its disk back.
func TestReturnedDiskIsNotRefilledByOlderLeader(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.5.0" })
	c := harness.Start(t, 2, harness.Options{ProgramsDir: harness.Releases[i].Programs(t)})
	fx := &multiDiskCluster{Cluster: c, t: t, nas: c.Peer(2), files: map[string][]byte{}}
	dir := filepath.Join(t.TempDir(), "disk")
	must(t, os.Mkdir(dir, 0o700))

	fx.nas.Terminate()
	fx.nas.ProgramsDir = ""
	fx.nas.Up("--capacity", "1M", "--disk", dir+":200M", "--repair-after", "1s")
	fx.nas.WaitReady()
	fx.WaitHealthy()

	fx.writeFiles(40)
	fx.awaitStored()

	must(t, os.Rename(dir, dir+".away"))
	waitUntil(t, "the copies to be given up", func() bool { return fx.nas.Status().Repair.ExtentsBelowTarget > 30 })

	fx.nas.Terminate()
	must(t, os.Rename(dir+".away", dir))
	fx.nas.Up("--capacity", "1M", "--disk", dir+":200M")
	fx.nas.WaitReady()
	fx.WaitHealthy()
	fx.awaitStored()

	if got := metricSum(t, fx.nas, "dfs_link_received_bytes_total"); got >= 1<<20 {
		t.Errorf("%v bytes were sent for a disk that has them", got)
	}
	fx.ctl(0, "fsck")
}
