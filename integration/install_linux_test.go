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
	get := `git clone -q "$(git rev-parse --show-toplevel)" "$0" && git -C "$0" checkout -q --detach "$1"`
	if archive {
		get = `cd "$(git rev-parse --show-toplevel)" && git archive "$1" | tar -x -C "$0"`
	}
	harness.Shell(t, ".", get, src, commit)
	return src
}

// Two builds of one commit are identical to the last byte, in a clone and without git, and contain their version.
// Uninstalling leaves no file.
func TestBuildsAreIdentical(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "make")
	const sums = `find . -type f -exec sha256sum {} + | sort -k 2; find . -type l -printf '%p %l\n' | sort`
	commit := strings.TrimSpace(harness.Shell(t, ".", "git rev-parse HEAD"))

	var made []string
	for _, archive := range []bool{false, true} {
		src := checkOutSource(t, commit, archive)
		to := t.TempDir()
		harness.Shell(t, src, `make install PREFIX=/usr/local DESTDIR="$0"`, to)
		made = append(made, harness.Shell(t, to, sums))
		if v := harness.Shell(t, to, "usr/local/bin/dfsctl --version"); !strings.Contains(v, "."+commit[:7]+" ") {
			t.Errorf("the version of %s is %s", commit, v)
		}
		harness.Shell(t, src, `make uninstall PREFIX=/usr/local DESTDIR="$0"`, to)
		if left := harness.Shell(t, to, "find . ! -type d"); left != "" {
			t.Errorf("make uninstall leaves %s", left)
		}
	}

	if made[0] != made[1] {
		t.Errorf("a clone makes\n%s\nan archive makes\n%s", made[0], made[1])
	}
	if !strings.Contains(made[0], "man8/dfsd.8\n") {
		t.Errorf("no manual in %s", made[0])
	}
}

// Under sudo, Go and its modules are usually out of reach.
func TestInstallNeedsGoOnlyIfProgramsAreOutdated(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "make")
	src, to := checkOutSource(t, "HEAD", true), t.TempDir()
	const withoutGo = `make install GO=/absent/go DESTDIR="$0"`

	harness.Shell(t, src, "make build && cp -a bin built && "+withoutGo, to)

	harness.Shell(t, to, "grep -q go-fuse usr/local/share/doc/dfs/third-party-notices")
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

		out := harness.Shell(t, src, change+"; "+withoutGo+" 2>&1 || echo failed", to)

		if !strings.Contains(out, "/absent/go build") || !strings.HasSuffix(out, "failed\n") {
			t.Errorf("after %s, make install does not build:\n%s", change, out)
		}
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

	work := t.TempDir()
	made, dist := filepath.Join(work, "made"), filepath.Join(work, "dist")
	harness.Shell(t, work, `git clone -q "$0" clone && make -C clone install PREFIX=/usr DESTDIR="$1"`,
		strings.TrimSpace(harness.Shell(t, ".", "git rev-parse --show-toplevel")), made)
	scripts, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}

	inRoot := func(t *testing.T, script string, given ...string) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		args := []string{"--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc", "sh",
			filepath.Join(scripts, "root.sh"), root, filepath.Join(scripts, script), scripts, made}
		cmd := exec.CommandContext(ctx, "unshare", append(args, given...)...)
		cmd.WaitDelay = time.Second
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	}
	restarts := func(t *testing.T, archive string, orders ...string) {
		harness.NeedNet(t)
		harness.Shell(t, scripts, `timeout 30m unshare --mount --pid --net --kill-child --mount-proc \
			bash "$PWD/three-machines.sh" "$0" "$@"`, append([]string{root, t.TempDir(), archive}, orders...)...)
	}
	t.Run("copied", func(t *testing.T) { inRoot(t, "copied.sh") })
	if !harness.Soak() { // making the packages takes minutes, so the short form copies the files
		last := harness.Releases[len(harness.Releases)-1]
		t.Run("upgrade", func(t *testing.T) { inRoot(t, "upgrade.sh", last.Programs(t)) })
		t.Run("restarts", func(t *testing.T) {
			harness.Shell(t, made, `tar -cf "$0/made.tar" usr`, work)
			restarts(t, work+"/made.tar", "c b a")
		})
		return
	}

	harness.Shell(t, work, `make -C clone package ARCHES="$(go env GOARCH)" && mv clone/dist "$0" &&
		cp "$0"/*.deb dfs.deb`, dist)
	t.Run("package", func(t *testing.T) { inRoot(t, "package.sh", dist) })
	t.Run("upgrade", func(t *testing.T) {
		harness.EachRelease(t, func(t *testing.T, r *harness.Release) { inRoot(t, "upgrade.sh", dist, r.Programs(t)) })
	})
	t.Run("restarts", func(t *testing.T) {
		restarts(t, work+"/dfs.deb", "a b c", "a c b", "b a c", "b c a", "c a b", "c b a")
	})
}
