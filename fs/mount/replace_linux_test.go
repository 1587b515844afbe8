package mount

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// On kernels before 6.5 a new mount covers a dead one. It works like any other, and both can be unmounted.
func TestNewMountCoversADeadOne(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
	if err := TryMount(filepath.Join(t.TempDir(), "trial")); err != nil {
		testenv.Lacks(t, testenv.FUSE, err)
	}

	point := t.TempDir()
	opts := AttachOptions{Source: "dead", Subtype: "dfs", MaxRead: 1 << 20}
	t.Cleanup(func() {
		for range 2 {
			if err := Detach(point, true); err != nil {
				t.Error(err)
			}
		}
		if topMount, err := TopMountAt(point); topMount != nil || err != nil {
			t.Errorf("still mounted: %+v, %v", topMount, err)
		}
	})

	var devices []string
	for range 2 {
		fd, err := attachAsRoot(point, opts)
		if err != nil {
			t.Fatal(err)
		}
		topMount, err := TopMountAt(point)
		if err != nil || topMount == nil {
			t.Fatalf("%+v, %v", topMount, err)
		}
		devices = append(devices, topMount.Device)
		unix.Close(fd)
		if dead, err := IsDead(point, opts.Subtype); !dead || err != nil {
			t.Fatalf("%v, %v", dead, err)
		}
	}

	if devices[0] == devices[1] {
		t.Errorf("the table shows only the upper mount: %v", devices)
	}
	if _, err := os.Stat(point); !errors.Is(err, unix.ENOTCONN) {
		t.Error(err)
	}
}
