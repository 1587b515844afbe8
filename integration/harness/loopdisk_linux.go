package harness

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// shutdownIoctl stops a file system at once, and shutdownNoFlush drops its unwritten journal. Together they have the
// effect of a power cut.
const (
	shutdownIoctl   = 0x8004587d
	shutdownNoFlush = 2
)

// FIFREEZE and FITHAW.
const (
	freezeIoctl = 0xc0045877
	thawIoctl   = 0xc0045878
)

// LoopDisk is a separate file system on a loop device. It can lose its power, stall or become full.
type LoopDisk struct {
	Dir   string // its mount point
	image string
}

// NewLoopDisk creates and mounts a sparse disk with the file system fs, ext4, xfs or btrfs. On machines that cannot do
// this it skips the test, or fails it in CI.
func NewLoopDisk(t testing.TB, fs string, size int64) *LoopDisk {
	t.Helper()
	testenv.Need(t, testenv.Mounts)
	mkfs := NeedProgram(t, "mkfs."+fs,
		map[string]string{"ext4": "e2fsprogs", "xfs": "xfsprogs", "btrfs": "btrfs-progs"}[fs])
	for _, tool := range []string{"mount", "umount", "losetup"} {
		NeedProgram(t, tool, "mount")
	}

	base := t.TempDir()
	d := &LoopDisk{image: filepath.Join(base, "disk.img"), Dir: filepath.Join(base, "disk")}
	f, err := os.Create(d.image)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Truncate(size), f.Close(), os.MkdirAll(d.Dir, 0o700)); err != nil {
		t.Fatal(err)
	}

	force := "-F"
	if fs != "ext4" {
		force = "-f"
	}
	mustRun(t, mkfs, "-q", force, d.image)

	if out, err := exec.Command("mount", "-o", "loop", d.image, d.Dir).CombinedOutput(); err != nil {
		SkipOrFail(t, "no loop devices here: "+strings.TrimSpace(string(out)))
	}
	t.Cleanup(func() { exec.Command("umount", "-l", d.Dir).Run() })
	return d
}

// CutPower stops the disk. Unsynced data is lost, and every later call fails.
func (d *LoopDisk) CutPower(t testing.TB) {
	t.Helper()
	f, err := os.Open(d.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdownIoctl, shutdownNoFlush); err != nil {
		t.Fatal(err)
	}
}

// Freeze makes every write to the disk wait until the result is called, or the test ends. It does what fsfreeze does,
// but starts no program: a child that inherits a file of a waiting mount would wait too, before its exec.
func (d *LoopDisk) Freeze(t testing.TB) (thaw func()) {
	t.Helper()
	f, err := os.Open(d.Dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetInt(int(f.Fd()), freezeIoctl, 0); err != nil {
		t.Fatal(errors.Join(err, f.Close()))
	}

	thaw = sync.OnceFunc(func() {
		if err := errors.Join(unix.IoctlSetInt(int(f.Fd()), thawIoctl, 0), f.Close()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(thaw)
	return thaw
}

// Replug mounts the disk again after a cut. All processes that used it must have been killed.
func (d *LoopDisk) Replug(t testing.TB) {
	t.Helper()
	d.Unplug(t)
	d.Plug(t)
}

// Plug mounts the disk again after Unplug.
func (d *LoopDisk) Plug(t testing.TB) {
	t.Helper()
	d.awaitLoopUnused(t)
	mustRun(t, "mount", "-o", "loop", d.image, d.Dir)
}

// awaitLoopUnused waits until no process uses the loop device. A process that creates a mount namespace during the
// unmount, such as a sandbox, has a copy of the old mount for a while. A new mount would then show the disk that was
// cut.
func (d *LoopDisk) awaitLoopUnused(t testing.TB) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		out, err := exec.Command("losetup", "-j", d.image).Output()
		if err != nil {
			t.Fatalf("losetup: %v", err)
		}
		if len(out) == 0 {
			return
		}
		// Other tests keep such a namespace for long. Removing a mount point detaches its mounts in all of them.
		if time.Until(deadline) < 19*time.Second && os.Remove(d.Dir) == nil {
			if err := os.Mkdir(d.Dir, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("somebody has it still: %s", out)
		}
	}
}

// ReplaceDir copies a directory to the disk and mounts the disk in its place.
func (d *LoopDisk) ReplaceDir(t testing.TB, dir string) {
	t.Helper()
	if err := os.CopyFS(d.Dir, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	d.Unplug(t)
	d.Dir = dir
	mustRun(t, "mount", "-o", "loop", d.image, d.Dir)
}

// Unplug unmounts the disk.
func (d *LoopDisk) Unplug(t testing.TB) {
	t.Helper()
	err := errors.New("not tried")
	// The kernel closes the files of killed processes with a delay.
	for deadline := time.Now().Add(20 * time.Second); err != nil; {
		if err = unix.Unmount(d.Dir, 0); err != nil && time.Now().After(deadline) {
			t.Fatalf("umount: %v\n%s", err, openFilesBelow(d.Dir))
		}
	}
}

// Free returns the number of free bytes.
func (d *LoopDisk) Free(t testing.TB) int64 {
	t.Helper()
	var s unix.Statfs_t
	if err := unix.Statfs(d.Dir, &s); err != nil {
		t.Fatal(err)
	}
	return int64(s.Bavail) * s.Bsize
}

func mustRun(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}

// openFilesBelow lists the processes that have files below dir open.
func openFilesBelow(dir string) string {
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	var found []string
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil && strings.HasPrefix(target, dir) {
			found = append(found, link+" -> "+target)
		}
	}
	return strings.Join(found, "\n")
}
