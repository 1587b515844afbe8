package integration

import (
	"fmt"
	"strings"
	"testing"
)

// Loop devices are virtual, so one of them gets the small files only once the setting names it.
func TestNamedDiskGetsTheSmallFiles(t *testing.T) {
	fx := startMultiDiskCluster(t, 1)
	if d := fx.diskStatus(fx.diskB); d.Kind != "virtual" || d.SSD {
		t.Errorf("%+v", d)
	}

	fx.nas.Terminate()
	fx.nas.Up("--capacity", "800M", "--ssd", fx.diskB.Dir)
	fx.nas.WaitReady()
	if out := fx.ctl(0, "disk", "list"); strings.Count(out, "virtual (as ssd)") != 1 {
		t.Error("the list does not name the disk")
	}

	const files, size = 20, 200 << 10
	for i := range files {
		name := fmt.Sprint("f", i)
		fx.files[name] = seededBytes(uint64(i), size)
		must(t, ddSynced(fx.nas.Path(name), fx.files[name]))
	}
	if d := fx.diskStatus(fx.diskB); d.StoredBytes < files*size {
		t.Errorf("%+v", fx.nas.Status().Self.Disks)
	}
	fx.verifyFiles(fx.nas.Mount)
}
