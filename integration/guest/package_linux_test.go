package guest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// The package works under systemd. Each scenario begins without peers, and can run alone.
func TestPackageWorksUnderSystemd(t *testing.T) {
	forEachKernel(t, func(t *testing.T, k Kernel) {
		machine := lazyMachine(t, k, providePackages)
		for _, scenario := range []struct {
			name string
			run  func(guestSession)
		}{
			{"upgrade with stop", checkUpgradeWithStop},
			{"upgrade", checkUpgrade},
			{"update", checkReinstall},
			{"reload", checkReload},
			{"system service", checkSystemService},
			{"user service", checkUserService},
			{"guest tasks", checkTaskPriority},
			{"shutdown", checkSavesAtShutdown},
			{"synced folder", checkSyncedFolder},
			{"crash", checkDaemonCrash},
			{"fstab", checkFstabMount},
			{"reboot", checkReboot},
			{"no majority", checkBootWithoutMajority},
			{"hard reset", checkHardReset},
			{"updatedb and removal", checkUpdatedbAndRemoval},
		} {
			t.Run(scenario.name, func(t *testing.T) {
				g := guestSession{t, machine(t)}
				defer g.showLogsAfterFailure()
				g.run(resetScript)
				scenario.run(g)
			})
		}
	})
}

// builtPackage is the package of this tree. The variable DEB may name one that was built before.
var builtPackage = os.Getenv("DEB")

const buildPackage = `make package ARCHES=amd64 >&2`

// providePackages provides new.deb, old.deb of the latest release, no-reload.deb of the last release that cannot
// reload, and the scripts of the installation test.
func providePackages(t *testing.T, dir string) {
	if builtPackage == "" {
		harness.Shell(t, "../..", buildPackage)
		builtPackage = strings.TrimSpace(harness.Shell(t, "../..", `echo "$PWD"/dist/*.deb`))
	}

	releases := harness.Releases
	noReload := slices.IndexFunc(releases, func(r *harness.Release) bool { return r.Version == "0.3.0" })
	harness.Shell(t, ".", `cp "$1" "$0/new.deb" && cp "$2" "$0/old.deb" && cp "$3" "$0/no-reload.deb" &&
		cp -r ../testdata "$0"`,
		dir, builtPackage, packageOf(t, releases[len(releases)-1]), packageOf(t, releases[noReload]))
}

// packageOf returns the path of a release's package, and builds it once.
func packageOf(t *testing.T, r *harness.Release) string {
	dir := harness.CachedDir(t, "package", r.Commit, func(dir string) {
		src := t.TempDir()
		if err := os.WriteFile(filepath.Join(src, "source.tar"), r.Source(t), 0o644); err != nil {
			t.Fatal(err)
		}
		harness.Shell(t, src, `tar -xf source.tar && `+buildPackage+` && mv dist/*.deb "$0/old.deb"`, dir)
	})
	return filepath.Join(dir, "old.deb")
}

// resetScript undoes all that a scenario does, except for the installation of the package.
const resetScript = `rm -f /etc/systemd/system/*.wants/dfsd.service /etc/systemd/system/*.wants/test-* /root/*
rm -f /etc/systemd/system/*.wants/dfs-webdav-*
sed -i /^dfs/d /etc/fstab
loginctl disable-linger ` + User + `
for unit in 'dfs-webdav-*' dfsd.service 'test-*' user@1000.service; do
	systemctl stop "$unit" || [ $? = 5 ] # 5: not installed
done
for data in /var/lib/dfs /second; do dfsd stop --data $data || :; done
while grep -q ' /dfs ' /proc/mounts; do umount -l /dfs; done
rm -rf /etc/systemd/system/test-* /srv/* /second /home/` + User + `/.config /home/` + User + `/.local
[ ! -d /var/lib/dfs ] || find /var/lib/dfs -mindepth 1 ! -name dfsd.toml -delete`

// guestSession is the use of a machine by one scenario.
type guestSession struct {
	t *testing.T
	*Machine
}

// commandTimeout is the time limit of each command, by the guest's clock.
const commandTimeout = 2 * time.Minute

// run runs lines of shell that must succeed, and returns their output.
func (g guestSession) run(lines string) string {
	g.t.Helper()
	r := g.Run(g.t, commandTimeout, lines)
	if r.Code != 0 {
		g.t.Fatalf("%s\nexit code %d:\n%s", lines, r.Code, r.Output)
	}
	return strings.TrimSpace(r.Output)
}

// checkOutput checks the output of lines that must succeed.
func (g guestSession) checkOutput(lines, want string) {
	g.t.Helper()
	if got := g.run(lines); got != want {
		g.t.Errorf("%s\nprints %q, want %q", lines, got, want)
	}
}

// await repeats a command until it succeeds.
func (g guestSession) await(command string) {
	g.t.Helper()
	g.run("until " + command + "; do sleep 0.5; done")
}

// write creates a file in the guest.
func (g guestSession) write(path, text string) {
	g.t.Helper()
	g.run("printf %s " + quote(text) + " >" + path)
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// asUser returns a command that runs lines as the ordinary user, who must have a manager.
func asUser(lines string) string {
	return "cd /home/" + User + " && setpriv --reuid 1000 --regid 1000 --init-groups --reset-env " +
		"env XDG_RUNTIME_DIR=/run/user/1000 sh -ec " + quote(lines)
}

// install installs the package of this tree, unless that has been done.
func (g guestSession) install() {
	g.t.Helper()
	g.run(`have=$(dpkg-query -Wf '${db:Status-Status} ${Version}' dfs) || :
		[ "$have" = "installed $(dpkg-deb -f /given/new.deb Version)" ] || dpkg -i /given/new.deb`)
}

func (g guestSession) showLogsAfterFailure() {
	if g.t.Failed() && g.IsOn() {
		g.t.Log(g.Run(g.t, commandTimeout, `systemctl list-jobs; grep dfs /proc/mounts || :
			journalctl --boot --no-pager --no-hostname --output=short-monotonic --lines=60`).Output)
	}
}
