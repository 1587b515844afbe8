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
func peerArgs(verb, data string, more ...string) []string {
	return append([]string{verb, "--data", data, "--no-mount", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0",
		"--plane", "127.0.0.1:0"}, more...)
}

func TestUpCreatesClusterAndRestartsOnSamePort(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, dir, "", peerArgs("up", data, "--name", "host-a")...)
	eventually(t, "the join line", func() bool { return strings.Contains(r.stdout(), "--mount ~/dfs\n\n") })
	lines := strings.Split(r.stdout(), "\n")
	if lines[0] != "created cluster amber-otter (1 peer, copies 1 until a second peer joins)" ||
		!strings.HasPrefix(lines[1], "status page http://127.0.0.1:") ||
		strings.Join(lines[2:], "\n") != "join from another machine (valid 24 h; new one: dfsctl token create):\n\n"+
			"    dfsd join dfs1secret1 --mount ~/dfs\n\n" {
		t.Errorf("it printed %q", lines)
	}

	daemon := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
	cmdline, err := os.ReadFile(filepath.Join("/proc", itoa(daemon), "cmdline"))
	if err == nil && !strings.Contains(string(cmdline), data) {
		t.Errorf("the daemon's command line %q does not name its data", cmdline)
	}

	r.cmd.Process.Signal(syscall.SIGTERM)
	if code := r.waitForExit(t); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if pid := pidlock.Holder(filepath.Join(data, peerdir.ServeLock)); pid != 0 {
		t.Errorf("the daemon %d still runs", pid)
	}

	r = startDfsd(t, dir, "", "up", "--data", data)
	eventually(t, "the second start",
		func() bool { return strings.Contains(r.stdout(), "started host-a of cluster amber-otter") })
	st, err := admin.NewClient(data).Status(t.Context())
	if err != nil || st.Self.Listen != "127.0.0.1:43210" {
		t.Errorf("the port is not kept: %+v, %v", st.Self, err)
	}

	r.cmd.Process.Signal(syscall.SIGINT)
	if code := r.waitForExit(t); code != 0 {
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
		r := startDfsd(t, dir, "", args...)
		eventually(t, "it serves", func() bool { return strings.Contains(r.stdout(), "status page") })
		r.cmd.Process.Signal(syscall.SIGTERM)
		if code := r.waitForExit(t); code != 0 {
			t.Errorf("exit code %d", code)
		}
	}

	startAndStop(peerArgs("up", data)...)
	if r := startDfsd(t, dir, "", "up", "--data", data, "--mount", file); r.waitForExit(t) != cli.Usage ||
		!strings.Contains(r.stderr.String(), "is not a directory") {
		t.Errorf("a file as mount point: %s", &r.stderr)
	}
	startAndStop("up", "--data", data)
}

// After umount by hand, a second start and doctor say how to mount the drive again.
func TestUpAndDoctorAdviseRestartAfterUnmount(t *testing.T) {
	data := t.TempDir()
	f := admintest.New(data, "/dfs")
	f.Change(func(s *admin.Status) {
		s.Self.Ready = false
		s.Self.Unmounted = true
	})

	server, err := admin.NewServer(admin.Options{Data: data, HTTP: "off", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx, f) }()
	defer func() { cancel(); <-ended }()

	want := "dfsd stop --data " + data + ", then dfsd up --data " + data
	if got := alreadyRunningHint(t.Context(), data); got != want {
		t.Errorf("dfsd up: %s", got)
	}
	if got := checkPeer(t.Context(), data); got.OK || got.Fix != want {
		t.Errorf("doctor: %+v", got)
	}

	f.Change(func(s *admin.Status) {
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
	r := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return r.stdout() != "" })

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

	for members, drop := range map[string]bool{`{}`: true, `{}, {}`: false} {
		list := []byte(`{"schema": 1, "members": [` + members + `]}`)
		if err := os.WriteFile(filepath.Join(data, "members.json"), list, 0o600); err != nil {
			t.Fatal(err)
		}
		joining := startDfsd(t, dir, "", peerArgs("join", data, "dfs1token")...)
		joining.waitForExit(t)
		if got := strings.Contains(joining.stderr.String(), "rm -r "+data); got != drop {
			t.Errorf("with the members %s: %s", members, &joining.stderr)
		}
	}
}

func TestJoinAcceptsOnlyValidTokenFromStdin(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, dir, "wrong\n", peerArgs("join", data, "-")...)
	if code := r.waitForExit(t); code != cli.Refused || !strings.Contains(r.stderr.String(), "no such token") {
		t.Errorf("wrong token: exit code %d: %s", code, &r.stderr)
	}

	r = startDfsd(t, dir, "dfs1good\n", peerArgs("join", data, "-", "--name", "host-b")...)
	eventually(t, "the last note", func() bool { return strings.Contains(r.stdout(), "note: two peers") })
	if out := r.stdout(); !strings.HasPrefix(out, "joined amber-otter as host-b\n") ||
		!strings.Contains(out, "note: two peers have one voter (host-a). A third storing peer removes this limit.\n") {
		t.Errorf("it printed %q", out)
	}

	if r := startDfsd(t, dir, "\n", peerArgs("join", t.TempDir(), "-")...); r.waitForExit(t) != cli.Usage {
		t.Errorf("empty token: %s", &r.stderr)
	}
}

func TestCrashedDaemonIsStartedAgain(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return r.stdout() != "" })

	first := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
	killProcess(t, first)
	client := admin.NewClient(data)
	eventually(t, "another daemon", func() bool {
		pid := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
		st, err := client.Status(t.Context())
		return pid != 0 && pid != first && err == nil && st.Self.Ready
	})

	// A peer that was asked to stop is not restarted.
	if err := client.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	if code := r.waitForExit(t); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestCrashedSidecarIsStartedAgain(t *testing.T) {
	dir := installPrograms(t)
	crashes := t.TempDir()
	t.Setenv(planeCrashEnv, crashes)
	r := startDfsd(t, dir, "", peerArgs("up", filepath.Join(t.TempDir(), "data"))...)
	eventually(t, "another sidecar", func() bool {
		_, err := os.Stat(filepath.Join(crashes, "second"))
		return err == nil
	})
	r.cmd.Process.Signal(os.Interrupt) // or the sidecar makes its socket while the directory is being removed
	r.waitForExit(t)
}

// A killed daemon has printed no reason, so its supervisor does.
func TestDaemonKilledAtStartIsReported(t *testing.T) {
	r := startDfsd(t, installPrograms(t), "", peerArgs("join", filepath.Join(t.TempDir(), "data"), "killed")...)
	if code := r.waitForExit(t); code != cli.Failed ||
		!strings.Contains(r.stderr.String(), "killed before it served") ||
		!strings.Contains(r.stderr.String(), "next: ") {
		t.Errorf("exit code %d: %s", code, &r.stderr)
	}
}

// A daemon that is killed while it waits for the others is restarted, although it has never served.
func TestDaemonKilledWhileWaitingIsRestarted(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, installPrograms(t), "", peerArgs("join", data, "waits")...)
	eventually(t, "its supervisor has heard of it", func() bool {
		_, err := os.Stat(filepath.Join(data, askedTwiceFile))
		return err == nil
	})

	killProcess(t, pidlock.Holder(filepath.Join(data, peerdir.ServeLock)))
	eventually(t, "another daemon that serves", func() bool { return strings.HasPrefix(r.stdout(), "joined ") })
	r.cmd.Process.Signal(syscall.SIGTERM)
	if code := r.waitForExit(t); code != 0 {
		t.Errorf("exit code %d: %s", code, &r.stderr)
	}
}

func TestKilledSupervisorLeavesNoProcess(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return r.stdout() != "" })

	daemon := pidlock.Holder(filepath.Join(data, peerdir.ServeLock))
	r.cmd.Process.Kill()
	r.waitForExit(t)
	eventually(t, "the daemon's end", func() bool { return !isProcessAlive(daemon) })

	// It starts again at once, whatever was left.
	r = startDfsd(t, dir, "", "up", "--data", data)
	eventually(t, "another start", func() bool { return strings.HasPrefix(r.stdout(), "started ") })
}

func TestStartupErrorsNameTheNextStep(t *testing.T) {
	dir := installPrograms(t)
	t.Setenv("HOME", t.TempDir()) // so that ~/dfs is free
	if r := startDfsd(t, dir, "", "up", "--data", t.TempDir()); r.waitForExit(t) != cli.Usage ||
		!strings.Contains(r.stderr.String(), "next: dfsd up --mount ~/dfs, or --no-mount") {
		t.Errorf("no mount: %s", &r.stderr)
	}
	if r := startDfsd(t, dir, "", "join", "dfs1good", "--data", t.TempDir()); r.waitForExit(t) != cli.Usage ||
		!strings.Contains(r.stderr.String(), "next: dfsd join TOKEN --mount ~/dfs, or --no-mount") {
		t.Errorf("join without a mount: %s", &r.stderr)
	}
	if r := startDfsd(t, dir, "", "up", "dfs1good"); r.waitForExit(t) != cli.Usage ||
		!strings.Contains(r.stderr.String(), "next: dfsd join TOKEN --mount ~/dfs\n") {
		t.Errorf("up with a token: %s", &r.stderr)
	}

	if r := startDfsd(t, dir, "", "status"); r.waitForExit(t) != cli.Usage ||
		!strings.Contains(r.stderr.String(), "next: dfsctl status\n") {
		t.Errorf("a command of dfsctl: %s", &r.stderr)
	}
	if missing := cli.UnlistedCommands(rootCommand()); len(missing) > 0 {
		t.Errorf("dfsctl does not know that dfsd has %v", missing)
	}

	if r := startDfsd(t, dir, "", "up", "--nonsense"); r.waitForExit(t) != cli.Usage {
		t.Errorf("unknown flag: %s", &r.stderr)
	}
	if r := startDfsd(t, dir, "", "service", "repair"); r.waitForExit(t) != cli.Usage {
		t.Errorf("unknown command: %s", &r.stderr)
	}

	if err := os.Remove(filepath.Join(dir, "dfsplane")); err != nil {
		t.Fatal(err)
	}
	data := t.TempDir()
	if r := startDfsd(t, dir, "", peerArgs("up", data)...); r.waitForExit(t) != cli.NotFound ||
		!strings.Contains(r.stderr.String(), "--plane off") {
		t.Errorf("no sidecar: %s", &r.stderr)
	}

	r := startDfsd(t, dir, "", peerArgs("up", data, "--plane", "off")...)
	eventually(t, "a start without the sidecar", func() bool { return r.stdout() != "" })

	// The status page's port is taken.
	st, err := admin.NewClient(data).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	taken := startDfsd(t, dir, "", "up", "--data", t.TempDir(), "--no-mount", "--plane", "off", "--http", st.Self.HTTP)
	if code := taken.waitForExit(t); code != cli.Conflict ||
		!strings.Contains(taken.stderr.String(), "--http 127.0.0.1:0") {
		t.Errorf("port taken: %d %s", code, &taken.stderr)
	}
}
