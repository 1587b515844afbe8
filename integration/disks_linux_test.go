package integration

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// multiDiskCluster is a cluster whose first peer has two further disks on loop devices.
type multiDiskCluster struct {
	*harness.Cluster
	t            *testing.T
	nas          *harness.Peer
	diskB, diskC *harness.LoopDisk
	files        map[string][]byte
}

func startMultiDiskCluster(t *testing.T, peers int) *multiDiskCluster {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	fx := &multiDiskCluster{
		t:     t,
		diskB: harness.NewLoopDisk(t, "ext4", 1<<30),
		diskC: harness.NewLoopDisk(t, "ext4", 1<<30),
		files: map[string][]byte{},
	}
	fx.Cluster = harness.Start(t, peers, harness.Options{})
	fx.nas = fx.Peer(1)
	fx.nas.Terminate()
	fx.nas.Up("--capacity", "800M", "--disk", fx.diskB.Dir+":800M")
	fx.nas.WaitReady()
	fx.ctl(0, "disk", "add", fx.diskC.Dir+"/:800 MiB")
	fx.WaitHealthy()
	return fx
}

func (fx *multiDiskCluster) ctl(want int, args ...string) string {
	fx.t.Helper()
	out, code := fx.nas.Ctl(args...)
	fx.t.Logf("dfsctl %v:\n%s", args, out)
	if code != want {
		fx.t.Fatalf("exit code %d, want %d", code, want)
	}
	return out
}

func (fx *multiDiskCluster) writeFiles(files int) {
	fx.t.Helper()
	for range files {
		name := fmt.Sprint("f", len(fx.files))
		data := seededBytes(uint64(len(fx.files)), 1<<20)
		must(fx.t, ddSynced(fx.nas.Path(name), data))
		fx.files[name] = data
	}
}

func (fx *multiDiskCluster) verifyFiles(dir string) {
	fx.t.Helper()
	for name, data := range fx.files {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, data) {
			fx.t.Fatalf("%s: %d of %d bytes, %v", name, len(got), len(data), err)
		}
	}
}

// diskStatus returns a disk of the first peer, or zero.
func (fx *multiDiskCluster) diskStatus(d *harness.LoopDisk) admin.Disk {
	for _, status := range fx.nas.Status().Self.Disks {
		if status.Path == d.Dir {
			return status
		}
	}
	return admin.Disk{}
}

func (fx *multiDiskCluster) awaitDiskState(d *harness.LoopDisk, state string) {
	fx.t.Helper()
	eventually(fx.t, "the disk to be "+state, func() error {
		if status := fx.diskStatus(d); status.State != state {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
}

// awaitStored waits until the first peer stores one copy of all files, and no copy is missing.
func (fx *multiDiskCluster) awaitStored() {
	fx.t.Helper()
	eventually(fx.t, "one copy of each file", func() error {
		st := fx.nas.Status()
		stored := int64(0)
		for _, d := range st.Self.Disks {
			stored += d.StoredBytes
		}
		if stored != int64(len(fx.files))<<20 || st.Repair.ExtentsBelowTarget > 0 {
			return fmt.Errorf("%d bytes: %+v, %+v", stored, st.Self.Disks, st.Repair)
		}
		return nil
	})
}

// One of three disks fails. Only its share is copied. It comes back, and is then removed while the daemon is killed.
func TestFailedDiskRecopiesOnlyItsShare(t *testing.T) {
	fx := startMultiDiskCluster(t, 2)
	fx.writeFiles(90)
	fx.awaitStored()
	fx.ctl(0, "disk", "list")

	share := fx.diskStatus(fx.diskB).StoredBytes
	daemonPID := fx.nas.Daemon()
	sentMetric := `dfs_link_sent_bytes_total`
	sentBefore := metricSum(t, fx.Peer(2), sentMetric)
	fx.diskB.CutPower(t)
	fx.awaitDiskState(fx.diskB, admin.DiskFailed)
	fx.awaitStored()

	copied := int64(metricSum(t, fx.Peer(2), sentMetric) - sentBefore)
	t.Logf("the disk had %d of %d MiB; %.1f MiB were sent", share>>20, len(fx.files), float64(copied)/(1<<20))
	if share == 0 || copied > share+share/10 || fx.nas.Daemon() != daemonPID {
		t.Errorf("too much was copied, or the daemon has ended")
	}

	fx.writeFiles(10)
	fx.verifyFiles(fx.nas.Mount)

	if out, code := fx.Peer(2).Ctl("status"); code != 6 || !strings.Contains(out, fx.diskB.Dir+" has failed") {
		t.Errorf("the other peer says (%d):\n%s", code, out)
	}
	fx.ctl(6, "status")
	if out, code := fx.nas.Dfsd("doctor"); code != 6 || !strings.Contains(out, fx.diskB.Dir+" is out of use") {
		t.Errorf("doctor (%d):\n%s", code, out)
	}
	if out := fx.ctl(0, "events"); !strings.Contains(out, fx.diskB.Dir+" has failed") {
		t.Error("there is no event")
	}
	if disksUp := metricSum(t, fx.nas, "dfs_disk_up"); disksUp != 2 {
		t.Errorf("%v disks are up", disksUp)
	}

	fx.diskB.Replug(t)
	fx.awaitDiskState(fx.diskB, admin.DiskOK)
	fx.WaitHealthy()
	fx.awaitStored()

	fx.ctl(0, "disk", "remove", "--no-wait", fx.diskC.Dir)
	fx.nas.Kill()
	fx.nas.Restart()
	fx.awaitDiskState(fx.diskC, "")

	fx.diskC.Unplug(t)
	fx.WaitHealthy()
	fx.awaitStored()
	fx.ctl(0, "fsck")
	fx.Peer(2).Terminate()
	fx.verifyFiles(fx.nas.Mount)
}

// A single peer loses power with all its further disks, and starts before they are mounted again.
func TestSinglePeerKeepsSyncedDataThroughDiskOutages(t *testing.T) {
	fx := startMultiDiskCluster(t, 1)
	fx.writeFiles(30)

	fx.diskB.CutPower(t)
	fx.diskC.CutPower(t)
	fx.nas.Kill()
	fx.diskB.Unplug(t)
	fx.diskC.Replug(t)
	fx.nas.Restart()

	eventually(t, "status to tell of the unreadable data", func() error {
		if st := fx.nas.Status(); st.Repair.UnreadableBytes == 0 {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})

	fx.ctl(6, "status")
	fx.ctl(4, "disk", "remove", fx.diskB.Dir)
	fx.ctl(7, "disk", "add", fx.diskB.Dir)
	fx.writeFiles(5)
	if entries, _ := os.ReadDir(fx.diskB.Dir); len(entries) > 0 {
		t.Errorf("the empty mount point has got %v", entries)
	}

	fx.diskB.Plug(t)
	fx.WaitHealthy()
	fx.verifyFiles(fx.nas.Mount)

	// An fsync must not succeed for bytes that a disk has lost.
	var openFiles []*os.File
	var closers []func() error
	for i := range 12 {
		f, err := os.Create(fx.nas.Path(fmt.Sprint("unsynced", i)))
		must(t, err)
		defer f.Close()
		openFiles = append(openFiles, f)
		closers = append(closers, f.Close)
	}

	const window = 4 << 20 // is flushed as soon as it is full
	before := fx.diskStatus(fx.diskC).StoredBytes
	for i, f := range openFiles {
		_, err := f.Write(seededBytes(uint64(i), window))
		must(t, err)
		if fx.diskStatus(fx.diskC).StoredBytes > before {
			openFiles = openFiles[:i+1]
			break
		}
	}

	fx.diskC.CutPower(t)
	var synced []int
	for i, f := range openFiles {
		if f.Sync() == nil {
			synced = append(synced, i)
		}
	}
	t.Logf("%d of %d files were synced", len(synced), len(openFiles))
	for _, closeFile := range closers {
		closeFile() // the daemon is killed later
	}

	fx.awaitDiskState(fx.diskC, admin.DiskFailed)
	fx.diskC.Replug(t)
	fx.awaitDiskState(fx.diskC, admin.DiskOK)
	for _, i := range synced {
		fx.files[fmt.Sprint("unsynced", i)] = seededBytes(uint64(i), window)
	}

	fx.nas.Kill()
	fx.nas.Restart()
	fx.verifyFiles(fx.nas.Mount)

	fx.ctl(0, "disk", "remove", fx.diskStatus(fx.diskC).ID[:7])
	fx.diskC.Unplug(t)

	fx.nas.Terminate()
	salvageDir := filepath.Join(t.TempDir(), "saved")
	t.Log(harness.Shell(t, "/", `"$0" salvage "$1" --to "$2" || test $? = 6`,
		harness.Program("dfsd"), fx.nas.Data, salvageDir))
	fx.verifyFiles(salvageDir)
}

// metricSum adds up all series of a metric.
func metricSum(t *testing.T, p *harness.Peer, name string) (sum float64) {
	t.Helper()
	for line := range strings.Lines(fetchMetrics(t, p)) {
		if strings.HasPrefix(line, name+"{") {
			var value float64
			fmt.Sscan(line[strings.LastIndexByte(line, ' '):], &value)
			sum += value
		}
	}
	return sum
}
