package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// A new disk is mounted in the place of a failed one, and gets a slow copy while the peer runs.
func TestCopyOfADiskWaitsToBeAdded(t *testing.T) {
	fx := startMultiDiskCluster(t, 1)
	newDisk := harness.NewLoopDisk(t, "ext4", 1<<30)
	fx.writeFiles(30)

	fx.diskB.CutPower(t)
	fx.awaitDiskState(fx.diskB, admin.DiskFailed)
	fx.diskB.Unplug(t)
	newDisk.Unplug(t)
	fx.diskB.Dir, newDisk.Dir = newDisk.Dir, fx.diskB.Dir
	fx.diskB.Plug(t)
	newDisk.Plug(t)

	harness.Shell(t, fx.diskB.Dir, `cp -a dfs-blocks "$0" && truncate -s 1500000 "$0"/dfs-blocks/*.seg`, newDisk.Dir)
	eventually(t, "status to name the command", func() error {
		if out, _ := fx.nas.Ctl("status"); !strings.Contains(out, "complete: dfsctl disk add "+newDisk.Dir) {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	fx.ctl(6, "status")

	harness.Shell(t, fx.diskB.Dir, `for f in dfs-blocks/*.seg; do tail -c +1500001 $f >> "$0"/$f; done`, newDisk.Dir)
	fx.ctl(0, "scrub", "pause")
	fx.ctl(0, "disk", "add", newDisk.Dir)
	fx.verifyFiles(fx.nas.Mount)

	if out := fx.ctl(5, "wait", "durable", fx.nas.Mount, "--timeout", "3s"); !strings.Contains(out, "paused") {
		t.Error("wait durable does not name the pause")
	}
	fx.ctl(0, "scrub", "start")
	fx.ctl(0, "wait", "durable", fx.nas.Mount)
	fx.WaitHealthy()
}

func TestFileSystemIsKnownOnAnotherDevice(t *testing.T) {
	harness.Parallel(t)
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			loopDisk := harness.NewLoopDisk(t, kind, 400<<20)
			before := disk.MediumOf(loopDisk.Dir)
			loopDisk.Unplug(t)
			otherDisk := harness.NewLoopDisk(t, kind, 400<<20) // it takes the free loop device
			loopDisk.Plug(t)
			sameMedium, otherMedium := disk.MediumOf(loopDisk.Dir), disk.MediumOf(otherDisk.Dir)
			if sameMedium.IsOtherFileSystem(before) || !otherMedium.IsOtherFileSystem(before) {
				t.Errorf("%+v became %+v; another one is %+v", before, sameMedium, otherMedium)
			}
		})
	}
}
