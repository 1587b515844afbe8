package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// installPrograms replaces the programs in a directory, as a package does.
func installPrograms(t *testing.T, from, to string) {
	t.Helper()
	harness.Shell(t, to, `for p in dfsd dfsctl dfsplane; do cp "$0/$p" new && mv new $p; done`, from)
}

func installInTempDir(t *testing.T, from string) (dir string) {
	dir = t.TempDir()
	installPrograms(t, from, dir)
	return dir
}

func wantReloadRefused(t *testing.T, p *harness.Peer, code int, cause string) {
	t.Helper()
	if out, got := p.Dfsd("reload"); got != code || !strings.Contains(out, cause) ||
		!strings.Contains(out, "runs on as before") {
		t.Fatalf("exit code %d, want %d and %q:\n%s", got, code, cause, out)
	}
}

func TestReloadAppliesNewProgramsAndSettings(t *testing.T) {
	harness.Parallel(t)
	programs := installInTempDir(t, harness.Program(""))
	p := harness.Start(t, 1, harness.Options{ProgramsDir: programs, Args: longCutOffArgs}).Peer(1)
	py := startPython(t, p.Mount)
	daemonPID := p.Daemon()
	sidecarPID := 0
	waitUntil(t, "the sidecar runs", func() bool { sidecarPID = p.Sidecar(); return sidecarPID != 0 })
	writeConfig := func(text string) { must(t, os.WriteFile(filepath.Join(p.Data, "dfsd.toml"), []byte(text), 0o600)) }

	py.Must(t, `f = rw("f"); os.write(f, b"a")`)
	writeConfig(`cache = "much"`)
	wantReloadRefused(t, p, 2, "much")
	writeConfig(`no-mount = true`)
	wantReloadRefused(t, p, 4, "need a new mount")
	writeConfig("")
	must(t, os.Remove(filepath.Join(programs, "dfsplane")))
	wantReloadRefused(t, p, 2, "no control plane")
	if p.Daemon() != daemonPID || p.Sidecar() != sidecarPID {
		t.Fatal("a refused reload has ended a process")
	}

	installPrograms(t, harness.Program(""), programs)
	writeConfig(`zone = "attic"`)
	py.Must(t, `os.write(f, b"b")`)
	p.Reload()
	for _, pid := range harness.Processes(p.Data) {
		if exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); strings.HasSuffix(exe, "(deleted)") {
			t.Errorf("process %d runs %s", pid, exe)
		}
	}

	writeConfig("zone = \"cellar\"\ncopy-later = \"1M\"") // only the daemon knows that there is no near peer
	wantReloadRefused(t, p, 2, "needs another peer")
	if zone := p.Status().Peers[0].Zone; zone != "attic" {
		t.Errorf("the zone is %q", zone)
	}

	py.Want(t, `os.write(f, b"c"); os.close(f); open("f").read()`, "abc")
	ctlOK(t, p, "kv", "set", "the sidecar", "runs")
	py.Kill()
	if code, _ := p.Terminate(); code != 0 || len(harness.Mounts(p.Mount)) > 0 {
		t.Errorf("exit code %d, mounts %v", code, harness.Mounts(p.Mount))
	}
}

// kernelAtLeast reports whether the kernel has at least this version.
func kernelAtLeast(t *testing.T, leastMajor, leastMinor int) bool {
	var u unix.Utsname
	must(t, unix.Uname(&u))
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &major, &minor)
	must(t, err)
	return major > leastMajor || (major == leastMajor && minor >= leastMinor)
}

func TestWaitsForLocksOutlastAReload(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	p, other := c.Peer(1), c.Peer(2)
	py := startPython(t, p.Mount)
	py.Must(t, `f = rw("f"); fcntl.flock(f, fcntl.LOCK_EX)`)

	startWaiter := func(p *harness.Peer) <-chan string {
		waiter := startPython(t, p.Mount)
		got := make(chan string, 1)
		go func() {
			got <- fmt.Sprintln(waiter.Run(`f = rw("f"); fcntl.flock(f, fcntl.LOCK_SH); os.read(f, 9)`))
		}()
		return got
	}

	localResult, remoteResult := startWaiter(p), startWaiter(other)
	waitUntil(t, "both wait", func() bool {
		locks, err := p.Admin.Locks(t.Context(), "/f")
		return err == nil && len(locks.Files) == 1 && len(locks.Files[0].Waiting) == 2
	})

	p.Reload()
	py.Must(t, `os.write(f, b"done"); os.close(f)`)
	want := "done <nil>\n"
	if got := <-remoteResult; got != want {
		t.Errorf("the other machine: %q", got)
	}
	if !kernelAtLeast(t, 6, 9) { // it cannot resend requests
		want = " ECONNABORTED\n"
	}
	if got := <-localResult; got != want {
		t.Errorf("this machine: %q", got)
	}
}

func TestReloadIsRefusedWithBytesThatCannotBeStored(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	p := c.AddWithFlags("--no-store", "--when-cut-off", "wait")
	py := startPython(t, p.Mount)
	py.Must(t, `f = rw("f"); os.write(f, b"a"); os.fsync(f)`)

	server.Freeze()
	writeResult := make(chan error, 1)
	go func() { _, err := py.Run(`os.write(f, b"b")`); writeResult <- err }()
	waitUntil(t, "the peer has lost its lease", func() bool { return !p.Status().Self.Ready })
	daemonPID := p.Daemon()
	if out, code := p.Dfsd("reload"); code == 0 || !strings.Contains(out, "runs on") || p.Daemon() != daemonPID {
		t.Fatalf("exit code %d: %s", code, out)
	}

	server.Thaw()
	must(t, <-writeResult)
	py.Must(t, `os.close(f)`)
	mustRead(t, server.Path("f"), []byte("ab"))
}

// A peer of the last release is updated, goes back, and is updated again.
func TestReloadFromLastReleaseKeepsOpenFiles(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease()
	c := harness.Start(t, 1, harness.Options{ProgramsDir: release.Programs(t), Args: longCutOffArgs})
	other := c.Peer(1)
	p := c.AddFrom(other.Token(), installInTempDir(t, release.Programs(t)))
	c.WaitHealthy()

	py, remotePy := startPython(t, p.Mount), startPython(t, other.Mount)
	py.Must(t, `
f, log = rw("f"), rw("log", os.O_APPEND)
fcntl.flock(f, fcntl.LOCK_EX); os.write(f, b"...."); m = mmap.mmap(f, 4)`)

	for i, programs := range []string{harness.Program(""), release.Programs(t), harness.Program("")} {
		installPrograms(t, programs, p.ProgramsDir)
		py.Must(t, fmt.Sprintf(`os.write(log, b"%d"); m[%[1]d] = ord("x"); m.flush()`, i))
		p.Reload()
	}

	remotePy.Want(t, `fcntl.flock(rw("f"), fcntl.LOCK_SH|fcntl.LOCK_NB)`, "EAGAIN")
	py.Must(t, `os.write(log, b"3"); os.fsync(log); os.fsync(f)`)
	remotePy.Want(t, `open("f").read() + open("log").read()`, "xxx.0123")
}

func TestReloadReportsEndedMount(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
	must(t, os.WriteFile(filepath.Join(p.Data, "journal", "journal.00000009"), seededBytes(1, 500), 0o600))
	if out, code := p.Dfsd("reload"); code != 1 || !strings.Contains(out, "its mount has ended") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestLaptopSeesNoErrorWhileOnlyServerRestarts(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: longCutOffArgs})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")
	py := startPython(t, laptop.Mount)
	py.Must(t, `import concurrent.futures, time; pool = concurrent.futures.ThreadPoolExecutor(3); go = True`)
	py.Must(t, `data = os.urandom(70001); f, g = rw("f"), rw("g"); os.write(g, data); os.close(g)`)
	py.Must(t,
		`g = rw("g"); rounds = lambda step: all(step() and not time.sleep(.01) for _ in iter(lambda: go, False))`)
	py.Must(t, `sync = lambda: os.pwrite(f, data, 1) and not os.fsync(f)`)
	py.Must(t, `save = lambda: os.write(h := rw("h"), data) and not os.close(h)`)
	py.Must(t, `read = lambda: not os.posix_fadvise(g, 0, 0, os.POSIX_FADV_DONTNEED) and os.pread(g, 1<<20, 0) == data`)
	py.Must(t, `jobs = [pool.submit(rounds, step) for step in (sync, save, read)]`)

	for _, restart := range []func(){server.Reload, server.Reload, server.Crash} {
		restart()
		py.Must(t, `h = rw("mark"); os.write(h, data); os.fsync(h); os.close(h)`)
	}
	py.Want(t, `go = False; [job.result() for job in jobs]`, "[True, True, True]")
}

func TestStopUnmountsBeforeAReloadedProgramHandlesSignals(t *testing.T) {
	harness.Parallel(t)
	programs := installInTempDir(t, harness.Program(""))
	p := harness.Start(t, 1, harness.Options{ProgramsDir: programs, Args: longCutOffArgs}).Peer(1)
	const slowStart = `#!/bin/sh
[ "$1" = up ] || exec "$0.real" "$@"
: >"$0.started"; exec sleep 600`
	harness.Shell(t, programs, `mv dfsd dfsd.real; echo "$0" >dfsd; chmod +x dfsd
		./dfsd reload --data "$1" &
		until [ -e dfsd.started ]; do kill -0 $! || exit; sleep 0.05; done
		./dfsd stop --data "$1" && ! wait $!`, slowStart, p.Data)
	p.WaitExitCode()
	if leftoverMounts := harness.Mounts(p.Mount); len(leftoverMounts) > 0 {
		t.Errorf("still mounted: %v", leftoverMounts)
	}
}
