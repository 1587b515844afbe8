package integration

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// checkOutSource returns the tree of a commit: a clone, or an archive without git's data.
func checkOutSource(t *testing.T, commit string, archive bool) string {
	t.Helper()
	src := t.TempDir()
	script := `git clone -q "$(git rev-parse --show-toplevel)" "$0" && git -C "$0" checkout -q --detach "$1"`
	if archive {
		script = `cd "$(git rev-parse --show-toplevel)" && git archive "$1" | tar -x -C "$0"`
	}
	harness.Shell(t, ".", script, src, commit)
	return src
}

// Two builds of one commit are identical to the last byte, in a clone and without git, and contain their version.
// Uninstalling leaves no file.
func TestBuildsAreIdentical(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "make")
	const checksumScript = `find . -type f -exec sha256sum {} + | sort -k 2; find . -type l -printf '%p %l\n' | sort`
	commit := strings.TrimSpace(harness.Shell(t, ".", "git rev-parse HEAD"))

	var checksums []string
	for _, archive := range []bool{false, true} {
		src := checkOutSource(t, commit, archive)
		destDir := t.TempDir()
		harness.Shell(t, src, `make install PREFIX=/usr/local DESTDIR="$0"`, destDir)
		checksums = append(checksums, harness.Shell(t, destDir, checksumScript))
		if out := harness.Shell(t, destDir, "usr/local/bin/dfsctl --version"); !strings.Contains(out,
			"."+commit[:7]+" ") {
			t.Errorf("the version of %s is %s", commit, out)
		}
		harness.Shell(t, src, `make uninstall PREFIX=/usr/local DESTDIR="$0"`, destDir)
		if leftovers := harness.Shell(t, destDir, "find . ! -type d"); leftovers != "" {
			t.Errorf("make uninstall leaves %s", leftovers)
		}
	}

	if checksums[0] != checksums[1] {
		t.Errorf("a clone makes\n%s\nan archive makes\n%s", checksums[0], checksums[1])
	}
	if !strings.Contains(checksums[0], "man8/dfsd.8\n") {
		t.Errorf("no manual in %s", checksums[0])
	}
}

// Under sudo, Go and its modules are usually out of reach.
func TestInstallNeedsGoOnlyIfProgramsAreOutdated(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "make")
	src, destDir := checkOutSource(t, "HEAD", true), t.TempDir()
	const withoutGo = `make install GO=/absent/go DESTDIR="$0"`

	harness.Shell(t, src, "make build && cp -a bin built && "+withoutGo, destDir)

	harness.Shell(t, destDir, "grep -q go-fuse usr/local/share/doc/dfs/third-party-notices")
	for _, change := range []string{
		"rm -r bin",
		"rm bin/dfsplane",
		"touch -d 2001-01-01 bin/dfsctl",
		"touch go.mod",
		"touch cmd/dfsctl/main.go",
		"touch cmd/dfsd/unit.service",
		"rm cmd/dfsctl/du.go",
	} {
		harness.Shell(t, src, `rm -rf bin && cp -a built bin && find . -exec touch -h -d 2002-01-01 {} + &&
			make -n install >plan && ! grep /dfsplane plan`)

		out := harness.Shell(t, src, change+"; "+withoutGo+" 2>&1 || echo failed", destDir)

		if !strings.Contains(out, "/absent/go build") || !strings.HasSuffix(out, "failed\n") {
			t.Errorf("after %s, make install does not build:\n%s", change, out)
		}
	}
}

func TestBuildUnderSudoLeavesBinToTheTreesOwner(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "make")
	testenv.Need(t, testenv.OtherUsers)
	src := checkOutSource(t, "HEAD", true)

	out := harness.Shell(t, src, `chown 65534 . && ! make install GO=/absent/go DESTDIR="$0" 2>&1 && stat -c %u bin`,
		t.TempDir())

	if !strings.Contains(out, "first run make build") || !strings.HasSuffix(out, "\n65534\n") {
		t.Errorf("want advice, and the owner of the tree as that of bin:\n%s", out)
	}
}

// On a clean machine, the package installs, runs a cluster of two peers, and can be removed. The files of `make
// install` work without their source. The package also takes over a drive of the first release. Three machines with
// NATs between them have their drive back after restarts in every order.
func TestInstallAndUpgradeWorkOnCleanMachine(t *testing.T) {
	harness.Parallel(t)
	testenv.Need(t, testenv.Mounts)
	harness.NeedFUSE(t)
	root := harness.DebianRoot(t, "fuse3", "mount", "systemd", "dbus")

	workDir := t.TempDir()
	installDir, distDir := filepath.Join(workDir, "made"), filepath.Join(workDir, "dist")
	harness.Shell(t, workDir, `git clone -q "$0" clone && make -C clone install PREFIX=/usr DESTDIR="$1"`,
		strings.TrimSpace(harness.Shell(t, ".", "git rev-parse --show-toplevel")), installDir)
	scripts, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}

	runInRoot := func(t *testing.T, script string, extraArgs ...string) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		args := []string{"--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc", "sh",
			filepath.Join(scripts, "root.sh"), root, filepath.Join(scripts, script), scripts, installDir}
		cmd := exec.CommandContext(ctx, "unshare", append(args, extraArgs...)...)
		cmd.WaitDelay = time.Second
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	}
	checkRestarts := func(t *testing.T, archive string, orders ...string) {
		harness.NeedNet(t)
		harness.Shell(t, scripts, `timeout 30m unshare --mount --pid --net --kill-child --mount-proc \
			bash "$PWD/three-machines.sh" "$0" "$@"`, append([]string{root, t.TempDir(), archive}, orders...)...)
	}
	t.Run("copied", func(t *testing.T) { runInRoot(t, "copied.sh") })
	if !harness.Soak() { // making the packages takes minutes, so the short form copies the files
		t.Run("upgrade", func(t *testing.T) { runInRoot(t, "upgrade.sh", harness.LastRelease().Programs(t)) })
		t.Run("restarts", func(t *testing.T) {
			harness.Shell(t, installDir, `tar -cf "$0/made.tar" usr`, workDir)
			checkRestarts(t, workDir+"/made.tar", "c b a")
		})
		return
	}

	harness.Shell(t, workDir, `make -C clone package ARCHES="$(go env GOARCH)" && mv clone/dist "$0" &&
		cp "$0"/*.deb dfs.deb`, distDir)
	t.Run("package", func(t *testing.T) { runInRoot(t, "package.sh", distDir) })
	t.Run("upgrade", func(t *testing.T) {
		harness.EachRelease(t, func(t *testing.T, r *harness.Release) {
			runInRoot(t, "upgrade.sh", distDir, r.Programs(t))
		})
	})
	t.Run("restarts", func(t *testing.T) {
		checkRestarts(t, workDir+"/dfs.deb", "a b c", "a c b", "b a c", "b c a", "c a b", "c b a")
	})
}
