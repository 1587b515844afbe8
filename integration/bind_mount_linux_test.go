package integration

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// bindMount binds a directory at a new place, and returns that place.
func bindMount(t *testing.T, dir string) string {
	t.Helper()
	needMounts(t)
	target := t.TempDir()
	must(t, unix.Mount(dir, target, "", unix.MS_BIND, ""))
	t.Cleanup(func() { unix.Unmount(target, unix.MNT_DETACH) })
	return target
}

func needMounts(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
}

// wantDeadMounts checks that there are mounts at dirs that refuse writes.
func wantDeadMounts(t *testing.T, when string, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		err := writeSynced(filepath.Join(dir, "astray"), []byte("x"))
		if !errors.Is(err, unix.ENOTCONN) && !errors.Is(err, unix.ECONNABORTED) {
			t.Fatalf("%s, a write in %s: %v", when, dir, err)
		}
	}
}

func TestCommandsResolvePathsThroughBindMounts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	p, other := c.Peer(1), c.Peer(2)
	harness.Shell(t, p.Mount, "mkdir d; echo old >d/f; echo top >f; echo x | tee kept d/gone; rm kept d/gone")
	bound := bindMount(t, p.Path("d"))

	wantInOutput := func(want bool, text string, args ...string) {
		t.Helper()
		if out := ctlOK(t, p, args...); strings.Contains(out, text) != want {
			t.Errorf("%v has %q: %v\n%s", args, text, !want, out)
		}
	}
	wantInOutput(true, p.Path("d", "gone"), "trash", "list", bound)
	ctlOK(t, p, "trash", "empty", bound, "--yes")
	wantInOutput(true, "kept", "trash", "list")
	wantInOutput(false, "gone", "trash", "list")

	ctlOK(t, p, "layout", "set", bound, "trash=30d")
	wantInOutput(true, "30d", "layout", "get", p.Path("d"))
	wantInOutput(false, "30d", "layout", "get", p.Mount)

	ctlOK(t, p, "snapshot", "create", p.Mount, "all")
	must(t, os.WriteFile(bound+"/f", []byte("new\n"), 0o644))
	ctlOK(t, p, "snapshot", "restore", bound, "all")
	mustRead(t, bound+"/f", []byte("old\n"))
	if out := harness.Shell(t, bound, `"$0" run -- cat f`, harness.Program("dfsctl")); !strings.Contains(out, "old\n") {
		t.Errorf("a task in the bind mount reads %q", out)
	}

	harness.Shell(t, other.Mount, "mv d e; mkdir d") // the table of mounts still says /d
	ctlOK(t, p, "layout", "set", bound, "trash=20d")
	wantInOutput(true, "20d", "layout", "get", p.Path("e"))
	wantInOutput(false, "20d", "layout", "get", p.Path("d"))

	harness.Shell(t, other.Mount, "rm -r e; mkdir e")
	if out, code := p.Ctl("trash", "empty", bound, "--yes"); code == 0 || !strings.Contains(out, "was removed") {
		t.Errorf("after the removal of the bound directory: %d %s", code, out)
	}
}

func TestBindMountsOutliveTheDaemon(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	harness.Shell(t, p.Mount, "mkdir d; echo x >gone; rm gone")
	bindPoints := []string{bindMount(t, p.Path("d")), bindMount(t, p.Mount)}

	p.Crash()
	p.WaitReady()
	must(t, writeSynced(bindPoints[0]+"/first", []byte("x")))
	mustRead(t, bindPoints[1]+"/d/first", []byte("x"))

	p.Kill()
	p.Restart()
	wantDeadMounts(t, "after the death of dfsd up", bindPoints...)
	if out := ctlOK(t, p, "trash", "list"); !strings.Contains(out, p.Path("gone")) {
		t.Errorf("a dead bind mount is taken for the drive:\n%s", out)
	}
	if out, _ := p.Dfsd("doctor"); !strings.Contains(out, "umount ") && !strings.Contains(out, "was left behind") {
		t.Errorf("the doctor finds no dead mount:\n%s", out) // it names the first one, which may be another test's
	}

	bindPoints = append(bindPoints, bindMount(t, p.Path("d")), bindMount(t, p.Mount))
	must(t, os.WriteFile(bindPoints[2]+"/last", []byte("x"), 0o644))
	if out, code := p.Dfsd("stop"); code != 0 || p.WaitExitCode() != 0 || len(harness.Mounts(p.Mount)) > 0 {
		t.Errorf("stop: %d %s; mounted: %v", code, out, harness.Mounts(p.Mount))
	}

	wantDeadMounts(t, "after a stop", bindPoints...)
	p.Restart()
	mustRead(t, p.Path("d", "last"), []byte("x"))

	p.Kill()
	p.Up("--no-mount")
	p.WaitReady()
	if leftoverMounts := harness.Mounts(p.Mount); len(leftoverMounts) > 0 {
		t.Errorf("the former mount point is still mounted: %v", leftoverMounts)
	}
	wantDeadMounts(t, "after a start without a mount", bindPoints...)
}

func TestMountPointRefusesWritesAfterDiskFailure(t *testing.T) {
	harness.Parallel(t)
	disk := harness.NewLoopDisk(t, "ext4", 2<<30)
	p := harness.Start(t, 1, harness.Options{Data: disk.Dir}).Peer(1)
	listHidden := listBeneathMount(t, p)
	must(t, writeSynced(p.Path("kept"), []byte("x")))

	disk.CutPower(t)
	expectSoon(t, "ended", func() bool {
		_ = writeSynced(p.Path("late"), []byte("x"))
		return !p.IsRunning()
	})
	wantDeadMounts(t, "after the death of the disk", p.Mount)

	p.Up() // as a service manager does
	p.AwaitExit()
	wantDeadMounts(t, "after a start that failed", p.Mount)

	disk.Replug(t)
	p.Restart()
	mustRead(t, p.Path("kept"), []byte("x"))

	p.Kill()
	expectSoon(t, "unmounted by a stop", func() bool {
		p.Dfsd("stop")
		return len(harness.Mounts(p.Mount)) == 0
	})
	if names := listHidden(); len(names) > 0 {
		t.Errorf("beneath the mount: %q", names)
	}
}

// nestVolumes starts a shell in a new mount namespace, with a new directory of the drive as a volume and another volume
// inside it. The result writes a file in the inner volume, and reports whether that worked.
func nestVolumes(t *testing.T, dir string) (write func() bool) {
	t.Helper()
	needMounts(t)
	inner := t.TempDir()
	// Copies of other tests' mounts would keep their disks busy.
	cmd := exec.Command(harness.NeedProgram(t, "unshare", "util-linux"), "--mount", "sh", "-ec", `
		mkdir -p "$0/in"; mount --bind "$0" "$1"; mount --bind "$2" "$1/in"
		for m in $(grep -E '^/dev/loop| fuse.dfs ' /proc/mounts | cut -d' ' -f2); do
			case $m in "$1"*) ;; "$3"/*) umount -lc "$m" || : ;; esac
		done
		while read name; do touch "$1/in/$name" && echo ok || echo failed; done`,
		dir, t.TempDir(), inner, os.TempDir())

	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		stdin.Close()
		cmd.Wait()
	})

	answers := bufio.NewScanner(stdout)
	n := 0
	return func() bool {
		t.Helper()
		n++
		fmt.Fprintln(stdin, n)
		if !answers.Scan() {
			t.Fatal("the container has ended")
		}
		_, err := os.Stat(filepath.Join(inner, fmt.Sprint(n)))
		if err != nil && answers.Text() == "ok" {
			t.Fatalf("write %d went into the drive, and not into the inner volume", n)
		}
		return err == nil
	}
}

func TestNestedVolumeStaysMountedThroughOutages(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	voter, p := c.Peer(1), c.Peer(2)
	must(t, os.WriteFile(p.Path("cached"), nil, 0o644))
	writeFirst := nestVolumes(t, p.Path("app"))
	expectSoon(t, "written", writeFirst)

	voter.Terminate()
	voter.Restart()
	expectSoon(t, "removed", func() bool { return os.Remove(voter.Path("cached")) == nil })
	if _, err := os.Stat(p.Path("cached")); err == nil {
		t.Error("a name from before the inner mount is stale")
	}
	expectSoon(t, "written after a restart of the other peer", writeFirst)

	// The directory of the second volume may reach the log only after its delegation has ended.
	must(t, os.Mkdir(p.Path("new"), 0o755))
	writeSecond := nestVolumes(t, p.Path("new", "app"))
	expectSoon(t, "written", writeSecond)

	p.FreezeDaemon()
	expectSoon(t, "changed meanwhile", func() bool { return os.WriteFile(voter.Path("new", "f"), nil, 0o644) == nil })
	p.Thaw()
	expectSoon(t, "written after a freeze", func() bool { return writeFirst() && writeSecond() })

	voter.Kill()
	expectSoon(t, "cut off", func() bool { return !writeFirst() })
	voter.Restart()
	expectSoon(t, "written after being cut off", func() bool { return writeFirst() && writeSecond() })
}
