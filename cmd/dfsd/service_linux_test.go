package main

import (
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/mount"
	"dfs/fs/mount/mounttest"
	"dfs/net/fault"
)

// fakeSystemctlScript replaces the real program. It has one unit, runs it as its text says, and records its arguments.
const fakeSystemctlScript = `#!/bin/sh
dir=$(dirname "$0"); unit=$TEST_UNITS/dfsd.service
[ "$1" != --user ] || shift
echo "$*" >>"$dir/told"
stop() {
  [ -e "$dir/runs" ] || return 0
  kill "$(cat "$dir/runs")"
  while kill -0 "$(cat "$dir/runs")" 2>/dev/null; do sleep 0.01; done
  rm "$dir/runs"
}
case $1 in
show)
  if [ -e "$unit" ]; then echo LoadState=loaded; else echo LoadState=not-found; fi
  if [ -e "$dir/runs" ]; then echo ActiveState=active; else echo ActiveState=failed; fi
  if [ -e "$dir/boot" ]; then echo UnitFileState=enabled; fi
  echo "FragmentPath=$unit"
  echo "MainPID=$(cat "$dir/runs" 2>/dev/null || echo 0)";;
enable) touch "$dir/boot";;
disable) rm "$dir/boot"; stop;;
restart)
  stop
  : >"$dir/log"
  $(sed -n 's/^ExecStart=//p' "$unit") >"$dir/log" 2>&1 & echo $! >"$dir/runs"
  until grep -q 'status page' "$dir/log"; do kill -0 $! || { rm "$dir/runs"; exit 1; }; done;;
esac
`

func TestServiceInstallsRollsBackAndRemoves(t *testing.T) {
	dir := installPrograms(t)
	tools := t.TempDir()
	data := filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(filepath.Join(tools, "systemctl"), []byte(fakeSystemctlScript), 0o700); err != nil {
		t.Fatal(err)
	}
	const journal = "#!/bin/sh\ncat \"$(dirname \"$0\")/log\"\n"
	if err := os.WriteFile(filepath.Join(tools, "journalctl"), []byte(journal), 0o700); err != nil {
		t.Fatal(err)
	}

	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
	units := filepath.Join(tools, "units")
	if os.Geteuid() != 0 {
		t.Setenv("XDG_CONFIG_HOME", tools)
		units = filepath.Join(tools, "systemd", "user")
	}
	t.Setenv(unitsDirEnv, units)

	runService := func(code int, want string, args ...string) {
		t.Helper()
		proc := startDfsd(t, dir, "", append([]string{"service"}, args...)...)
		if got := proc.waitForExit(t); got != code || !strings.Contains(proc.stdout()+proc.stderr.String(), want) {
			t.Errorf("service %v: exit code %d: %s %s", args, got, proc.stdout(), &proc.stderr)
		}
	}

	flags := peerArgs("install", data)
	runService(cli.NotFound, "not installed", "status")
	runService(cli.NotFound, "not installed", "remove")
	runService(cli.Usage, "no mount point", "install", "--data", data)
	runService(cli.Failed, "no such token", append(flags, "wrong")...)
	runService(cli.NotFound, "not installed", "status")

	runService(cli.OK, "runs as a service of cluster amber-otter", append(flags, "dfs1good")...)
	t.Cleanup(func() { stopPeer(data) })
	if leftover, err := peerconf.PendingToken(data); leftover != "" || err != nil {
		t.Errorf("the token stays: %q, %v", leftover, err)
	}
	runService(cli.OK, "active; starts with the machine", "status")
	runService(cli.OK, `"starts_at_boot":true`, "status", "--json")

	// Flags that cannot work are forgotten, and the peer continues with its previous flags.
	file := filepath.Join(tools, "systemctl")
	runService(cli.Failed, "is not a directory", "install", "--data", data, "--no-mount=false", "--mount", file)
	runService(cli.OK, "active; starts with the machine", "status")
	if remembered, err := peerconf.RememberedFlags(data); err != nil || remembered["mount"] == file {
		t.Errorf("remembered: %v, %v", remembered, err)
	}

	runService(cli.Conflict, "belongs to a member", append(flags, "dfs1other")...)
	runService(cli.OK, "membership stay", "remove")
	if leftover, _ := os.ReadDir(units); len(leftover) > 0 || peerdir.IsRunning(data) {
		t.Errorf("left behind: %v, a process: %v", leftover, peerdir.IsRunning(data))
	}

	manualPeer := startDfsd(t, dir, "", "up", "--data", data)
	eventually(t, "it serves", func() bool { return strings.Contains(manualPeer.stdout(), "started") })
	runService(cli.Conflict, "dfsd stop --data "+data, flags...)
	if proc := startDfsd(t, dir, "", "stop", "--data", data); proc.waitForExit(t) != 0 ||
		manualPeer.waitForExit(t) != 0 {
		t.Errorf("dfsd stop: %s %s", proc.stdout(), &proc.stderr)
	}
	if proc := startDfsd(t, dir, "", "stop", "--data", data); proc.waitForExit(t) != cli.NotFound {
		t.Errorf("dfsd stop of no peer: %s %s", proc.stdout(), &proc.stderr)
	}
}

// listenAsManager makes the test the service manager of the programs that it starts. It returns a function that reads
// messages until it has heard each of the wanted ones.
func listenAsManager(t *testing.T) (waitForMessages func(want ...string)) {
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	t.Setenv("NOTIFY_SOCKET", path)

	return func(want ...string) {
		t.Helper()
		conn.SetReadDeadline(time.Now().Add(time.Minute))
		for message := make([]byte, 4096); len(want) > 0; {
			n, err := conn.Read(message)
			if err != nil {
				t.Fatalf("not heard: %q: %v", want, err)
			}
			want = slices.DeleteFunc(want, func(w string) bool { return strings.HasPrefix(string(message[:n]), w) })
		}
	}
}

// The service manager learns when the peer serves and when it begins to end.
func TestServiceManagerIsNotifiedOfReadyAndStopping(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	waitForMessages := listenAsManager(t)

	up := startDfsd(t, dir, "", peerArgs("up", data, "--cut-off-after", "1h")...)
	waitForMessages("READY=1", "STATUS=serving")
	if st, err := admin.NewClient(data).Status(t.Context()); err != nil || !st.Self.Ready {
		t.Errorf("ready for the manager, but %+v, %v", st.Self, err)
	}

	up.cmd.Process.Signal(syscall.SIGTERM)
	waitForMessages("STOPPING=1")
	if code := up.waitForExit(t); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// A peer that waits for the others does not hold up the machine's boot, and says that it does not serve.
func TestStartCompletesWithoutMajority(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	waitForMessages := listenAsManager(t)

	up := startDfsd(t, dir, "", peerArgs("join", data, "waits", "--cut-off-after", "10ms")...)
	waitForMessages("READY=1", "STATUS=not serving: ")
	up.cmd.Process.Signal(syscall.SIGTERM)
	up.waitForExit(t)
}

func TestUnitFilesQuotePathsAndFitTheirScope(t *testing.T) {
	units := unitFiles("/opt/my dfs/dfsd", "/data/100% full", false)
	for name, lines := range map[string][]string{
		unitName: {`ExecStart="/opt/my dfs/dfsd" up --data "/data/100%% full"`,
			`ExecReload="/opt/my dfs/dfsd" reload --data "/data/100%% full"`,
			`RequiresMountsFor="/data/100%% full"`, "WantedBy=multi-user.target",
			"ConditionPathExists=/data/100%% full/flags.json"},
		readyUnit: {`ExecStart="/opt/my dfs/dfsctl" wait ready --timeout 0 --data "/data/100%% full"`,
			"Requires=" + unitName, "AssertPathExists=/data/100%% full/flags.json"},
	} {
		for _, line := range lines {
			if !strings.Contains(units[name], line+"\n") {
				t.Errorf("no line %s in\n%s", line, units[name])
			}
		}
	}

	for _, text := range unitFiles("/usr/bin/dfsd", "/home/a/d", true) {
		if strings.Contains(text, "network") || strings.Contains(text, "@") {
			t.Errorf("a user's unit:\n%s", text)
		}
	}
}

// mount(8) must not take the mount of a dead daemon for the drive.
func TestDeadMountIsNotServed(t *testing.T) {
	mounttest.NeedFUSE(t)
	point, data := t.TempDir(), t.TempDir()
	fd, err := mount.Attach(point, mount.AttachOptions{Source: data, Subtype: "dfs", MaxRead: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { mount.Detach(point, true) })

	syscall.Close(fd)
	if listed, served := mountPointOf(data), liveMountPoint(data); listed != point || served != "" {
		t.Errorf("the dead mount at %s is listed at %q, and served at %q", point, listed, served)
	}
}

func TestMountHelperTranslatesOrRejectsOptions(t *testing.T) {
	got, err := mountSettings([]string{"rw", "_netdev", "nofail", "x-systemd.automount", "allow-other",
		"when-cut-off=wait"}, false)
	if want := []string{"--allow-other=true", "--when-cut-off=wait"}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v", got, err)
	}

	for _, sloppy := range []bool{false, true} {
		got, err := mountSettings([]string{"ro"}, sloppy)
		if want := []string{"--read-only=true"}; err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("ro gives %v, %v; want %v", got, err, want)
		}
	}

	for _, option := range []string{"noexec", "data=/x", "mount=/x", "no-mount", "name", "unknown"} {
		if got, err := mountSettings([]string{option}, false); err == nil {
			t.Errorf("%s: %v", option, got)
		}
	}
	if got, err := mountSettings([]string{"unknown"}, true); err != nil || len(got) > 0 {
		t.Errorf("a sloppy mount: %v, %v", got, err)
	}
	if _, err := mountSettings([]string{"ro", "remount"}, true); !strings.Contains(fault.NextStep(err), "mount -i") {
		t.Errorf("a remount gives %v with the hint %q, want one with -i", err, fault.NextStep(err))
	}

	for value, valid := range map[string]bool{"wait": true, "maybe": false} {
		cmd := mountHelperCommand()
		cmd.SilenceErrors = true
		cmd.SilenceUsage = true
		cmd.SetArgs([]string{"-f", "-o", "when-cut-off=" + value, t.TempDir(), t.TempDir()})
		if err := cmd.Execute(); (err == nil) != valid {
			t.Errorf("when-cut-off=%s: %v", value, err)
		}
	}
}

func TestIsDataDirArg(t *testing.T) {
	tempDir := t.TempDir()
	for word, want := range map[string]bool{
		"dfs":            false,
		"none":           false,
		"/dfs":           false,
		tempDir + "/dfs": false,
		"/data/peer":     true,
	} {
		if got := isDataDirArg(word, "/dfs"); got != want {
			t.Errorf("%s names a data directory: %v", word, got)
		}
	}
}
