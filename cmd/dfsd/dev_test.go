package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

func itoa(n int) string { return strconv.Itoa(n) }

func killProcess(t *testing.T, pid int) {
	t.Helper()
	if pid <= 1 {
		t.Fatalf("no process to kill: %d", pid)
	}
	p, err := os.FindProcess(pid)
	if err == nil {
		err = p.Kill()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestDevStartsStopsAndRestartsCluster(t *testing.T) {
	programs := installPrograms(t)
	dir := filepath.Join(t.TempDir(), "run")
	devArgs := []string{"dev", "--peers", "3", "--dir", dir, "--no-mount"}
	dataDir := func(i int) string { return filepath.Join(dir, itoa(i), "data") }
	lockHolder := func(i int, lock string) int { return pidlock.Holder(filepath.Join(dataDir(i), lock)) }

	dev := startDfsd(t, programs, "", devArgs...)
	eventually(t, "the last line", func() bool { return strings.Contains(dev.stdout(), "Ctrl-C") })
	if out := dev.stdout(); !strings.HasPrefix(out, "cluster amber-otter: ") ||
		strings.Count(out, "status page http://127.0.0.1:") != 3 {
		t.Errorf("it printed %q", out)
	}

	second := startDfsd(t, programs, "", devArgs...)
	if code := second.waitForExit(t); code != cli.Conflict {
		t.Errorf("a second dev: exit code %d: %s", code, &second.stderr)
	}

	// A killed peer stays away until it is started again. It is stopped together with the others.
	killProcess(t, lockHolder(2, peerconf.UpLock))
	eventually(t, "the word on peer 2", func() bool { return strings.Contains(dev.stdout(), "peer 2 has ended") })
	eventually(t, "the end of its daemon", func() bool { return lockHolder(2, peerdir.ServeLock) == 0 })
	restarted := startDfsd(t, programs, "", "up", "--data", dataDir(2))
	eventually(t, "its second start", func() bool { return strings.HasPrefix(restarted.stdout(), "started peer-2") })

	var pids []int
	for i := 1; i <= 3; i++ {
		pids = append(pids, lockHolder(i, peerconf.UpLock), lockHolder(i, peerdir.ServeLock))
	}

	dev.cmd.Process.Signal(syscall.SIGINT)
	if code := dev.waitForExit(t); code != 0 {
		t.Errorf("exit code %d: %s", code, &dev.stderr)
	}
	if code := restarted.waitForExit(t); code != 0 {
		t.Errorf("the peer that was started apart: exit code %d", code)
	}
	for _, pid := range pids {
		if isProcessAlive(pid) {
			t.Errorf("process %d still runs", pid)
		}
	}

	// The others start without a locked peer.
	if lock := startDfsd(t, programs, "words\n", "lock", "--data", dataDir(1)); lock.waitForExit(t) != 0 {
		t.Fatal(&lock.stderr)
	}
	dev = startDfsd(t, programs, "", devArgs...)
	eventually(t, "the same cluster again", func() bool { return strings.Contains(dev.stdout(), "Ctrl-C") })
	if out := dev.stdout(); !strings.Contains(out, "peer 1 is locked") || strings.Count(out, "status page http") != 2 ||
		lockHolder(1, peerconf.UpLock) != 0 || lockHolder(3, peerconf.UpLock) == 0 {
		t.Errorf("with a locked peer it printed %q", out)
	}

	dev.cmd.Process.Signal(syscall.SIGTERM)
	if code := dev.waitForExit(t); code != 0 {
		t.Errorf("exit code %d: %s", code, &dev.stderr)
	}
}

func TestDevReportsWhyAPeerDoesNotStart(t *testing.T) {
	programs := installPrograms(t)
	dir := t.TempDir()
	if err := os.Remove(filepath.Join(programs, "dfsplane")); err != nil {
		t.Fatal(err)
	}

	dev := startDfsd(t, programs, "", "dev", "--dir", dir, "--no-mount")
	if code := dev.waitForExit(t); code != cli.Failed || !strings.Contains(dev.stderr.String(), "no control plane") {
		t.Errorf("exit code %d: %s", code, &dev.stderr)
	}
}

func TestDevNamesTheRemedyForAnUnusableDirectory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	dev := startDfsd(t, installPrograms(t), "", "dev", "--dir", filepath.Join(file, "run"))
	if code := dev.waitForExit(t); code == 0 || !strings.Contains(dev.stderr.String(), "make run RUN=DIR") {
		t.Errorf("exit code %d: %s", code, &dev.stderr)
	}
}

// A step that ignores its context, as a system call does, holds up neither the start nor Ctrl-C.
func TestDevAbandonsHungStep(t *testing.T) {
	hang := func(context.Context) error {
		<-t.Context().Done()
		return nil
	}
	if err := runStep(t.Context(), "a step", time.Millisecond, hang); !errors.Is(err, fault.Timeout) {
		t.Errorf("after the limit: %v", err)
	}

	interruptedCtx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := runStep(interruptedCtx, "a step", time.Hour, hang); !errors.Is(err, fault.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}

func TestLeaveStopsPeerAndSaysHowToRejoin(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	up := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return up.stdout() != "" })

	leave := startDfsd(t, dir, "", "leave", "--data", data)
	rejoinHint := "rm -r " + data + ", then dfsd join TOKEN --data " + data + "\n"
	if code := leave.waitForExit(t); code != 0 || !strings.Contains(leave.stdout(), "has left amber-otter") ||
		!strings.HasSuffix(leave.stdout(), rejoinHint) {
		t.Errorf("exit code %d: %s %s", code, leave.stdout(), &leave.stderr)
	}
	if code := up.waitForExit(t); code != 0 {
		t.Errorf("exit code of up %d", code)
	}

	// A real peer marks its directory.
	if err := os.WriteFile(filepath.Join(data, "left"), []byte("amber-otter\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	join := startDfsd(t, dir, "", peerArgs("join", data, "dfs1good")...)
	if code := join.waitForExit(t); code != cli.Conflict ||
		!strings.Contains(join.stderr.String(), "has left cluster amber-otter") ||
		!strings.HasSuffix(join.stderr.String(), "next: "+rejoinHint) {
		t.Errorf("join: exit code %d: %s", code, &join.stderr)
	}
}

// A machine that relays between others, or makes a scheduled backup, leaves only with --yes.
func TestLeaveIsRefusedForSoleRelayAndBackup(t *testing.T) {
	data := t.TempDir()
	fake := admintest.New(data, "")
	server, err := admin.NewServer(admin.Options{Data: data, HTTP: "off", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	runErr := make(chan error, 1)
	go func() { runErr <- server.Run(ctx, fake) }()
	defer func() { cancel(); <-runErr }()
	client := admin.NewClient(data)

	for _, c := range []struct {
		links   []string
		refused bool
	}{
		{nil, false}, {[]string{"direct", "direct"}, false}, {[]string{"direct", "inbound"}, false},
		{[]string{"inbound", "inbound"}, true}, {[]string{"inbound", "direct", "inbound"}, true},
	} {
		fake.ChangeStatus(func(s *admin.Status) {
			s.Peers = s.Peers[:1]
			for i, link := range c.links {
				id := strings.Repeat(itoa(i+1), 32)
				s.Peers = append(s.Peers, admin.PeerStatus{
					ID:    id,
					Name:  "host-" + itoa(i+1),
					State: "alive",
					Link:  link,
				})
			}
		})

		status, err := client.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if costs, err := costsOfLeaving(t.Context(), client, status); err != nil || (len(costs) > 0) != c.refused {
			t.Errorf("%v: %q, %v", c.links, costs, err)
		}
	}

	fake.ChangeStatus(func(s *admin.Status) {
		s.Backups = []admin.BackupStatus{
			{ID: "nightly", Peer: s.Self.Name, EverySeconds: 86400},
			{ID: "once", Peer: s.Self.Name},
			{ID: "elsewhere", Peer: "host-1", EverySeconds: 86400},
		}
	})
	leave := rootCommand()
	leave.SetArgs([]string{"leave", "--data", data})
	var stderr strings.Builder
	leave.SetIn(strings.NewReader("y\n")) // only a terminal is asked
	leave.SetErr(&stderr)

	if code := cli.Main(t.Context(), leave, &stderr); code != cli.Refused || fake.Left() {
		t.Errorf("exit code %d, left: %v: %s", code, fake.Left(), &stderr)
	}
	for text, want := range map[string]bool{
		"host-1, host-3 reach each other through this machine": true,
		"backup nightly stops":                                 true,
		"backup once":                                          false,
		"backup elsewhere":                                     false,
	} {
		if strings.Contains(stderr.String(), text) != want {
			t.Errorf("the refusal should have %q: %v\n%s", text, want, &stderr)
		}
	}
}

func TestDoctorReportsProblemsWithFixes(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	doctor := startDfsd(t, dir, "", peerArgs("doctor", data)...)
	if code := doctor.waitForExit(t); code != 0 || !strings.HasPrefix(doctor.stdout(), "no problem found\n") {
		t.Errorf("exit code %d: %s", code, doctor.stdout())
	}

	up := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return up.stdout() != "" })
	if doctor := startDfsd(t, dir, "", peerArgs("doctor", data, "--json")...); doctor.waitForExit(t) != 0 ||
		!strings.Contains(doctor.stdout(), `"problems":0`) {
		t.Errorf("with a peer: %s", doctor.stdout())
	}

	status, err := admin.NewClient(data).Status(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	otherData := t.TempDir()
	if err := os.Chmod(otherData, 0o755); err != nil {
		t.Fatal(err)
	}

	doctor = startDfsd(t, dir, "", peerArgs("doctor", otherData, "--http", status.Self.HTTP)...)
	if code := doctor.waitForExit(t); code != cli.Degraded || !strings.HasPrefix(doctor.stdout(), "2 problems\n") ||
		strings.Count(doctor.stdout(), "fix: ") != 2 {
		t.Errorf("exit code %d: %s", code, doctor.stdout())
	}
}

func TestVersionPrintsJSON(t *testing.T) {
	proc := startDfsd(t, installPrograms(t), "", "version", "--json")
	if code := proc.waitForExit(t); code != 0 || !strings.Contains(proc.stdout(), `"os":"`) {
		t.Errorf("exit code %d: %s", code, proc.stdout())
	}
}

// The lines that dev prints work as they are typed.
func TestDevPrintsCommandsThatWork(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"dfsctl", "dfsd"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	dev := devCluster{executable: filepath.Join(dir, "dfsd"), displayDir: "my run"}
	t.Setenv("PATH", "/nowhere")
	if got := dev.commandName("dfsctl"); got != filepath.Join(dir, "dfsctl") {
		t.Errorf("elsewhere: %s", got)
	}

	t.Chdir(filepath.Dir(dir))
	if got := dev.commandName("dfsctl"); got != "./"+filepath.Base(dir)+"/dfsctl" {
		t.Errorf("below the current directory: %s", got)
	}

	t.Setenv("PATH", dir)
	if got := dev.commandName("dfsctl"); got != "dfsctl" {
		t.Errorf("where the shell finds it: %s", got)
	}
	if got := dev.displayDataDir(1); got != "'my run/1/data'" {
		t.Errorf("a directory with a space: %s", got)
	}
}
