package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/integration/harness"
)

// startReplaceable starts a single peer of a release, from a directory in which an update can replace its programs.
func startReplaceable(t *testing.T, release *harness.Release) (p *harness.Peer, programs string) {
	programs = installInTempDir(t, release.Programs(t))
	return harness.Start(t, 1, harness.Options{ProgramsDir: programs}).Peer(1), programs
}

// wantStepsInsteadOfReload checks that a reload names the steps of the update, and leaves the peer alone.
func wantStepsInsteadOfReload(t *testing.T, p *harness.Peer) {
	t.Helper()
	daemon := p.Daemon()
	out, code := p.Dfsd("reload")
	if code != 2 || !strings.Contains(out, "format level") || !strings.Contains(out, "stop all peers") {
		t.Fatalf("exit code %d, want 2 and the steps:\n%s", code, out)
	}
	if p.Daemon() != daemon {
		t.Fatal("the refused reload has ended the daemon")
	}
}

func TestReloadNeedsTheFloorAndStopEndsEveryRelease(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, func(t *testing.T, release *harness.Release) {
		p, programs := startReplaceable(t, release)
		py := startPython(t, p.Mount)
		py.Must(t, `f = rw("f"); os.write(f, b"a")`)

		installPrograms(t, harness.Program(""), programs)
		if release.Level < level.Floor {
			wantStepsInsteadOfReload(t, p)
		} else {
			p.Reload()
		}
		py.Must(t, `os.write(f, b"b"); os.close(f)`)
		py.Kill()

		if out, code := p.Dfsd("stop"); code != 0 || len(harness.Mounts(p.Mount)) > 0 {
			t.Fatalf("stop has exit code %d, and leaves the mounts %v:\n%s", code, harness.Mounts(p.Mount), out)
		}
		p.WaitExitCode()
		p.Restart()
		mustRead(t, p.Path("f"), []byte("ab"))
	})
}

// A member that has been away since an earlier release keeps a cluster of the last release below the floor.
func TestReloadOfLastReleaseIsRefusedBelowTheFloor(t *testing.T) {
	harness.Parallel(t)
	earlier, last := harness.Releases[len(harness.Releases)-2], harness.Releases[len(harness.Releases)-1]
	programs := installInTempDir(t, last.Programs(t))
	c := harness.Start(t, 1, harness.Options{ProgramsDir: earlier.Programs(t)})
	p := c.AddFrom(c.Peer(1).Token(), programs)

	// This setting alone would give exit code 4, on which a package restarts the peer.
	must(t, os.WriteFile(filepath.Join(p.Data, "dfsd.toml"), []byte(`no-mount = true`), 0o600))
	installPrograms(t, harness.Program(""), programs)

	wantStepsInsteadOfReload(t, p)
}

func TestReloadIntoLastReleaseIsRefusedOnceTheLevelHasRisen(t *testing.T) {
	harness.Parallel(t)
	programs := installInTempDir(t, harness.Program(""))
	p := harness.Start(t, 1, harness.Options{ProgramsDir: programs}).Peer(1)
	py := startPython(t, p.Mount)
	py.Must(t, `f = rw("f"); os.write(f, b"a")`)
	daemon := p.Daemon()
	installPrograms(t, harness.LastRelease().Programs(t), programs)

	// The second setting alone would give exit code 4, on which a package restarts the peer.
	for _, settings := range []string{"", "no-mount = true"} {
		must(t, os.WriteFile(filepath.Join(p.Data, "dfsd.toml"), []byte(settings), 0o600))
		out, code := p.Dfsd("reload")
		if code != 2 || !strings.Contains(out, "too old for the cluster's format level") {
			t.Fatalf("with %q: exit code %d, want 2 and the cause:\n%s", settings, code, out)
		}
	}

	if p.Daemon() != daemon {
		t.Error("the refused reload has ended the daemon")
	}
	py.Must(t, `os.write(f, b"b"); os.close(f)`)
	mustRead(t, p.Path("f"), []byte("ab"))
}

// Until the level has risen, the last release must be able to inherit all that this one records about open files.
func TestReloadBackIntoLastReleaseKeepsOpenFiles(t *testing.T) {
	harness.Parallel(t)
	lastRelease := harness.LastRelease().Programs(t)
	programs := installInTempDir(t, lastRelease)
	p := harness.Start(t, 2, harness.Options{ProgramsDir: programs}).Peer(2)
	installPrograms(t, harness.Program(""), programs)
	p.Reload()
	py := startPython(t, p.Mount)
	py.Must(t, `import fcntl; os.mkdir("db"); fcntl.flock(os.open("db", os.O_RDONLY), fcntl.LOCK_EX)`)
	py.Must(t, `f = rw("db/f"); fcntl.lockf(f, fcntl.LOCK_EX); os.write(f, b"a")`)

	installPrograms(t, lastRelease, programs)
	p.Reload()

	py.Must(t, `os.write(f, b"b"); os.close(f)`)
	mustRead(t, p.Path("db/f"), []byte("ab"))
}

// After a crash, the old `dfsd up` starts the installed daemon.
func TestDaemonInheritsOnlyMountsFromTheFloorOn(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, func(t *testing.T, release *harness.Release) {
		p, programs := startReplaceable(t, release)

		// A clean stop writes the format level from the log to the stored state, where the next daemon reads it.
		p.Terminate()
		p.Restart()

		py := startPython(t, p.Mount)
		py.Must(t, `f = rw("f"); os.write(f, b"a"); os.fsync(f)`)

		installPrograms(t, harness.Program(""), programs)
		p.Crash()
		p.WaitReady()

		if release.Level < level.Floor {
			py.Want(t, `os.write(f, b"b")`, "ENOTCONN")
			mustRead(t, p.Path("f"), []byte("a"))
			return
		}
		py.Must(t, `os.write(f, b"b"); os.fsync(f)`)
		mustRead(t, p.Path("f"), []byte("ab"))
	})
}

// Settings must work while a peer waits for the update of the others, and each new one needs a reload.
func TestWaitingPeerReloadsIntoItsOwnVersion(t *testing.T) {
	harness.Parallel(t)
	earlier := harness.Releases[len(harness.Releases)-2]
	p := harness.Start(t, 2, harness.Options{ProgramsDir: earlier.Programs(t)}).Peer(2)
	p.Terminate()
	p.ProgramsDir = ""
	p.Up()
	waitUntil(t, "the peer waits", func() bool {
		out, _ := p.Ctl("status")
		return strings.Contains(out, "waits until all running peers are updated")
	})

	p.Reload()

	if n := p.CountInLog("the mount of the last daemon ends"); n > 0 {
		t.Errorf("the mount has ended %d times", n)
	}
}
