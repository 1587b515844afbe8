package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
)

// peerArgs returns flags for a peer that needs no privileges and no fixed port.
func peerArgs(verb, data string, extra ...string) []string {
	return append([]string{verb, "--data", data, "--no-mount", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0",
		"--plane", "127.0.0.1:0"}, extra...)
}

func TestUpCreatesClusterAndRestartsOnSamePort(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	proc := startDfsd(t, dir, "", peerArgs("up", data, "--name", "host-a")...)
	eventually(t, "the join line", func() bool { return strings.Contains(proc.stdout(), "--mount ~/dfs\n\n") })
	lines := strings.Split(proc.stdout(), "\n")
	if lines[0] != "created cluster amber-otter (1 peer, copies 1 until a second peer joins)" ||
		!strings.HasPrefix(lines[1], "status page http://127.0.0.1:") ||
		strings.Join(lines[2:], "\n") != "join from another machine "+
			"(works once, within 24 h; new token: dfsctl token create):\n\n"+
			"    dfsd join dfs1secret1 --mount ~/dfs\n\n" {
		t.Errorf("it printed %q", lines)
	}

	daemonPID := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
	cmdline, err := os.ReadFile(filepath.Join("/proc", itoa(daemonPID), "cmdline"))
	if err == nil && !strings.Contains(string(cmdline), data) {
		t.Errorf("the daemon's command line %q does not name its data", cmdline)
	}

	proc.cmd.Process.Signal(syscall.SIGTERM)
	if code := proc.waitForExit(t); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if pid := pidlock.Holder(filepath.Join(data, peerdir.ServeLock)); pid != 0 {
		t.Errorf("the daemon %d still runs", pid)
	}

	proc = startDfsd(t, dir, "", "up", "--data", data)
	eventually(t, "the second start",
		func() bool { return strings.Contains(proc.stdout(), "started host-a of cluster amber-otter") })
	status, err := admin.NewClient(data).Status(t.Context())
	if err != nil || status.Self.Listen != "127.0.0.1:43210" {
		t.Errorf("the port is not kept: %+v, %v", status.Self, err)
	}

	proc.cmd.Process.Signal(syscall.SIGINT)
	if code := proc.waitForExit(t); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// The flags of a start that failed do not make the next one fail, too.
func TestFlagsOfAFailedStartAreForgotten(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	startAndStop := func(args ...string) {
		t.Helper()
		proc := startDfsd(t, dir, "", args...)
		eventually(t, "it serves", func() bool { return strings.Contains(proc.stdout(), "status page") })
		proc.cmd.Process.Signal(syscall.SIGTERM)
		if code := proc.waitForExit(t); code != 0 {
			t.Errorf("exit code %d", code)
		}
	}

	startAndStop(peerArgs("up", data)...)
	if proc := startDfsd(t, dir, "", "up", "--data", data, "--mount", file); proc.waitForExit(t) != cli.Usage ||
		!strings.Contains(proc.stderr.String(), "is not a directory") {
		t.Errorf("a file as mount point: %s", &proc.stderr)
	}
	startAndStop("up", "--data", data)
}

// After umount by hand, a second start and doctor say how to mount the drive again.
func TestUpAndDoctorAdviseRestartAfterUnmount(t *testing.T) {
	data := t.TempDir()
	fake := admintest.New(data, "/dfs")
	fake.ChangeStatus(func(s *admin.Status) {
		s.Self.Ready = false
		s.Self.Unmounted = true
	})

	server, err := admin.NewServer(admin.Options{Data: data, HTTP: "off", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	runErr := make(chan error, 1)
	go func() { runErr <- server.Run(ctx, fake) }()
	defer func() { cancel(); <-runErr }()

	want := "dfsd stop --data " + data + ", then dfsd up --data " + data
	if got := alreadyRunningHint(t.Context(), data); got != want {
		t.Errorf("dfsd up: %s", got)
	}
	if got := checkPeer(t.Context(), data); got.OK || got.Fix != want {
		t.Errorf("doctor: %+v", got)
	}

	fake.ChangeStatus(func(s *admin.Status) {
		s.Self.Ready = true
		s.Self.Unmounted = false
	})
	if got := alreadyRunningHint(t.Context(), data); got != "dfsctl status --data "+data {
		t.Errorf("dfsd up beside a mounted drive: %s", got)
	}
}

func TestDataDirRefusesSecondUpOrJoin(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	proc := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return proc.stdout() != "" })

	second := startDfsd(t, dir, "", "up", "--data", data)
	if code := second.waitForExit(t); code != cli.Conflict ||
		!strings.Contains(second.stderr.String(), "next: dfsctl status --data "+data) {
		t.Errorf("exit code %d: %s", code, &second.stderr)
	}

	joining := startDfsd(t, dir, "", peerArgs("join", data, "dfs1token")...)
	if code := joining.waitForExit(t); code != cli.Conflict ||
		!strings.Contains(joining.stderr.String(), "next: dfsd up --data "+data) {
		t.Errorf("join of a member: exit code %d: %s", code, &joining.stderr)
	}

	for members, advisesRemoval := range map[string]bool{`{}`: true, `{}, {}`: false} {
		list := []byte(`{"schema": 1, "members": [` + members + `]}`)
		if err := os.WriteFile(filepath.Join(data, "members.json"), list, 0o600); err != nil {
			t.Fatal(err)
		}
		joining := startDfsd(t, dir, "", peerArgs("join", data, "dfs1token")...)
		joining.waitForExit(t)
		if got := strings.Contains(joining.stderr.String(), "rm -r "+data); got != advisesRemoval {
			t.Errorf("with the members %s: %s", members, &joining.stderr)
		}
	}
}

func TestJoinAcceptsOnlyValidTokenFromStdin(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	proc := startDfsd(t, dir, "wrong\n", peerArgs("join", data, "-")...)
	if code := proc.waitForExit(t); code != cli.Refused || !strings.Contains(proc.stderr.String(), "no such token") {
		t.Errorf("wrong token: exit code %d: %s", code, &proc.stderr)
	}

	proc = startDfsd(t, dir, "dfs1good\n", peerArgs("join", data, "-", "--name", "host-b")...)
	eventually(t, "the last note", func() bool { return strings.Contains(proc.stdout(), fakeVoteAdvice+"\n") })
	if out := proc.stdout(); !strings.HasPrefix(out, "joined amber-otter as host-b\n") {
		t.Errorf("it printed %q", out)
	}

	if proc := startDfsd(t, dir, "\n", peerArgs("join", t.TempDir(), "-")...); proc.waitForExit(t) != cli.Usage {
		t.Errorf("empty token: %s", &proc.stderr)
	}
}

func TestCrashedDaemonIsStartedAgain(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	proc := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return proc.stdout() != "" })

	firstPID := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
	killProcess(t, firstPID)
	client := admin.NewClient(data)
	eventually(t, "another daemon", func() bool {
		pid := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
		status, err := client.Status(t.Context())
		return pid != 0 && pid != firstPID && err == nil && status.Self.Ready
	})

	// A peer that was asked to stop is not restarted.
	if err := client.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	if code := proc.waitForExit(t); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestCrashedSidecarIsStartedAgain(t *testing.T) {
	dir := installPrograms(t)
	crashes := t.TempDir()
	t.Setenv(planeCrashEnv, crashes)
	proc := startDfsd(t, dir, "", peerArgs("up", filepath.Join(t.TempDir(), "data"))...)
	eventually(t, "another sidecar", func() bool {
		_, err := os.Stat(filepath.Join(crashes, "second"))
		return err == nil
	})
	proc.cmd.Process.Signal(os.Interrupt) // or the sidecar makes its socket while the directory is being removed
	proc.waitForExit(t)
}

// A killed daemon has printed no reason, so its supervisor does.
func TestDaemonKilledAtStartIsReported(t *testing.T) {
	proc := startDfsd(t, installPrograms(t), "", peerArgs("join", filepath.Join(t.TempDir(), "data"), "killed")...)
	if code := proc.waitForExit(t); code != cli.Failed ||
		!strings.Contains(proc.stderr.String(), "killed before it served") ||
		!strings.Contains(proc.stderr.String(), "next: ") {
		t.Errorf("exit code %d: %s", code, &proc.stderr)
	}
}

// A daemon that is killed while it waits for the others is restarted, although it has never served.
func TestDaemonKilledWhileWaitingIsRestarted(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	proc := startDfsd(t, installPrograms(t), "", peerArgs("join", data, "waits")...)
	eventually(t, "its supervisor has heard of it", func() bool {
		_, err := os.Stat(filepath.Join(data, askedTwiceFile))
		return err == nil
	})

	killProcess(t, pidlock.Holder(filepath.Join(data, peerdir.ServeLock)))
	eventually(t, "another daemon that serves", func() bool { return strings.HasPrefix(proc.stdout(), "joined ") })
	proc.cmd.Process.Signal(syscall.SIGTERM)
	if code := proc.waitForExit(t); code != 0 {
		t.Errorf("exit code %d: %s", code, &proc.stderr)
	}
}

func TestKilledSupervisorLeavesNoProcess(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	proc := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return proc.stdout() != "" })

	daemonPID := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
	proc.cmd.Process.Kill()
	proc.waitForExit(t)
	eventually(t, "the daemon's end", func() bool { return !isProcessAlive(daemonPID) })

	// It starts again at once, whatever was left.
	proc = startDfsd(t, dir, "", "up", "--data", data)
	eventually(t, "another start", func() bool { return strings.HasPrefix(proc.stdout(), "started ") })
}

func TestStartupErrorsNameTheNextStep(t *testing.T) {
	dir := installPrograms(t)
	t.Setenv("HOME", t.TempDir()) // so that ~/dfs is free
	if proc := startDfsd(t, dir, "", "up", "--data", t.TempDir()); proc.waitForExit(t) != cli.Usage ||
		!strings.Contains(proc.stderr.String(), "next: dfsd up --mount ~/dfs, or --no-mount") {
		t.Errorf("no mount: %s", &proc.stderr)
	}
	if proc := startDfsd(t, dir, "", "join", "dfs1good", "--data", t.TempDir()); proc.waitForExit(t) != cli.Usage ||
		!strings.Contains(proc.stderr.String(), "next: dfsd join TOKEN --mount ~/dfs, or --no-mount") {
		t.Errorf("join without a mount: %s", &proc.stderr)
	}
	if proc := startDfsd(t, dir, "", "up", "dfs1good"); proc.waitForExit(t) != cli.Usage ||
		!strings.Contains(proc.stderr.String(), "next: dfsd join TOKEN --mount ~/dfs\n") {
		t.Errorf("up with a token: %s", &proc.stderr)
	}

	if proc := startDfsd(t, dir, "", "status"); proc.waitForExit(t) != cli.Usage ||
		!strings.Contains(proc.stderr.String(), "next: dfsctl status\n") {
		t.Errorf("a command of dfsctl: %s", &proc.stderr)
	}
	if missing := cli.UnlistedCommands(rootCommand()); len(missing) > 0 {
		t.Errorf("dfsctl does not know that dfsd has %v", missing)
	}

	if proc := startDfsd(t, dir, "", "up", "--nonsense"); proc.waitForExit(t) != cli.Usage {
		t.Errorf("unknown flag: %s", &proc.stderr)
	}
	if proc := startDfsd(t, dir, "", "service", "repair"); proc.waitForExit(t) != cli.Usage {
		t.Errorf("unknown command: %s", &proc.stderr)
	}

	if err := os.Remove(filepath.Join(dir, "dfsplane")); err != nil {
		t.Fatal(err)
	}
	data := t.TempDir()
	if proc := startDfsd(t, dir, "", peerArgs("up", data)...); proc.waitForExit(t) != cli.NotFound ||
		!strings.Contains(proc.stderr.String(), "--plane off") {
		t.Errorf("no sidecar: %s", &proc.stderr)
	}

	proc := startDfsd(t, dir, "", peerArgs("up", data, "--plane", "off")...)
	eventually(t, "a start without the sidecar", func() bool { return proc.stdout() != "" })

	// The status page's port is taken.
	status, err := admin.NewClient(data).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	portTaken := startDfsd(t, dir, "", "up", "--data", t.TempDir(), "--no-mount", "--plane", "off",
		"--http", status.Self.HTTP)
	if code := portTaken.waitForExit(t); code != cli.Conflict ||
		!strings.Contains(portTaken.stderr.String(), "--http 127.0.0.1:0") {
		t.Errorf("port taken: %d %s", code, &portTaken.stderr)
	}
}
