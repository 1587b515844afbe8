package integration

import (
	"fmt"
	"strings"
	"testing"
)

// Loop devices are virtual, so one of them gets the small files only once the setting names it.
func TestNamedDiskGetsTheSmallFiles(t *testing.T) {
	s := newShelf(t, 1)
	if d := s.disk(s.b); d.Kind != "virtual" || d.SSD {
		t.Errorf("%+v", d)
	}
	s.nas.Terminate()
	s.nas.Up("--capacity", "800M", "--ssd", s.b.Dir)
	s.nas.WaitReady()
	if out := s.ctl(0, "disk", "list"); strings.Count(out, "virtual (as ssd)") != 1 {
		t.Error("the list does not name the disk")
	}

	const files, size = 20, 200 << 10
	for i := range files {
		name := fmt.Sprint("f", i)
		s.files[name] = content(uint64(i), size)
		must(t, ddSynced(s.nas.Path(name), s.files[name]))
	}
	if d := s.disk(s.b); d.StoredBytes < files*size {
		t.Errorf("%+v", s.nas.Status().Self.Disks)
	}
	s.check(s.nas.Mount)
}
