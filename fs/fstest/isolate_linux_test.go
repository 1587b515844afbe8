package fstest

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/mount"
	"dfs/net/testenv"
)

const probeVar = "FSTEST_LOOK"

// printMountVisibility prints whether this process sees a mount at point.
func printMountVisibility(point string) {
	top, err := mount.TopMountAt(point)
	fmt.Println(top != nil, err)
}

// A program that has called IsolateMounts has no copies of others' mounts, so it does not keep them busy.
func TestIsolateMountsDropsForeignMounts(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
	point := t.TempDir()
	if err := unix.Mount("none", point, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(point, 0)

	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), probeVar+"="+point)
	if out, err := cmd.Output(); err != nil || string(out) != "true <nil>\n" {
		t.Fatalf("without Apart: %q, %v", out, err)
	}

	cmd = exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), probeVar+"="+point, isolatedVar+"=")
	if out, err := cmd.Output(); err != nil || string(out) != "false <nil>\n" {
		t.Errorf("with Apart: %q, %v", out, err)
	}
}
