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
	data := func(i int) string { return filepath.Join(dir, itoa(i), "data") }
	holder := func(i int, lock string) int { return pidlock.Holder(filepath.Join(data(i), lock)) }

	r := startDfsd(t, programs, "", devArgs...)
	eventually(t, "the last line", func() bool { return strings.Contains(r.stdout(), "Ctrl-C") })
	if out := r.stdout(); !strings.HasPrefix(out, "cluster amber-otter: ") ||
		strings.Count(out, "status page http://127.0.0.1:") != 3 {
		t.Errorf("it printed %q", out)
	}

	second := startDfsd(t, programs, "", devArgs...)
	if code := second.waitForExit(t); code != cli.Conflict {
		t.Errorf("a second dev: exit code %d: %s", code, &second.stderr)
	}

	// A killed peer stays away until it is started again. It is stopped together with the others.
	killProcess(t, holder(2, peerconf.UpLock))
	eventually(t, "the word on peer 2", func() bool { return strings.Contains(r.stdout(), "peer 2 has ended") })
	eventually(t, "the end of its daemon", func() bool { return holder(2, peerdir.ServeLock) == 0 })
	restarted := startDfsd(t, programs, "", "up", "--data", data(2))
	eventually(t, "its second start", func() bool { return strings.HasPrefix(restarted.stdout(), "started peer-2") })

	var pids []int
	for i := 1; i <= 3; i++ {
		pids = append(pids, holder(i, peerconf.UpLock), holder(i, peerdir.ServeLock))
	}

	r.cmd.Process.Signal(syscall.SIGINT)
	if code := r.waitForExit(t); code != 0 {
		t.Errorf("exit code %d: %s", code, &r.stderr)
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
	if l := startDfsd(t, programs, "words\n", "lock", "--data", data(1)); l.waitForExit(t) != 0 {
		t.Fatal(&l.stderr)
	}
	r = startDfsd(t, programs, "", devArgs...)
	eventually(t, "the same cluster again", func() bool { return strings.Contains(r.stdout(), "Ctrl-C") })
	if out := r.stdout(); !strings.Contains(out, "peer 1 is locked") || strings.Count(out, "status page http") != 2 ||
		holder(1, peerconf.UpLock) != 0 || holder(3, peerconf.UpLock) == 0 {
		t.Errorf("with a locked peer it printed %q", out)
	}

	r.cmd.Process.Signal(syscall.SIGTERM)
	if code := r.waitForExit(t); code != 0 {
		t.Errorf("exit code %d: %s", code, &r.stderr)
	}
}

func TestDevReportsWhyAPeerDoesNotStart(t *testing.T) {
	programs := installPrograms(t)
	dir := t.TempDir()
	if err := os.Remove(filepath.Join(programs, "dfsplane")); err != nil {
		t.Fatal(err)
	}

	r := startDfsd(t, programs, "", "dev", "--dir", dir, "--no-mount")
	if code := r.waitForExit(t); code != cli.Failed || !strings.Contains(r.stderr.String(), "no control plane") {
		t.Errorf("exit code %d: %s", code, &r.stderr)
	}
}

func TestDevNamesTheRemedyForAnUnusableDirectory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	r := startDfsd(t, installPrograms(t), "", "dev", "--dir", filepath.Join(file, "run"))
	if code := r.waitForExit(t); code == 0 || !strings.Contains(r.stderr.String(), "make run RUN=DIR") {
		t.Errorf("exit code %d: %s", code, &r.stderr)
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

	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := runStep(interrupted, "a step", time.Hour, hang); !errors.Is(err, fault.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}

func TestLeaveStopsPeerAndSaysHowToRejoin(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return r.stdout() != "" })

	l := startDfsd(t, dir, "", "leave", "--data", data)
	again := "rm -r " + data + ", then dfsd join TOKEN --data " + data + "\n"
	if code := l.waitForExit(t); code != 0 || !strings.Contains(l.stdout(), "has left amber-otter") ||
		!strings.HasSuffix(l.stdout(), again) {
		t.Errorf("exit code %d: %s %s", code, l.stdout(), &l.stderr)
	}
	if code := r.waitForExit(t); code != 0 {
		t.Errorf("exit code of up %d", code)
	}

	// A real peer marks its directory.
	if err := os.WriteFile(filepath.Join(data, "left"), []byte("amber-otter\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	j := startDfsd(t, dir, "", peerArgs("join", data, "dfs1good")...)
	if code := j.waitForExit(t); code != cli.Conflict ||
		!strings.Contains(j.stderr.String(), "has left cluster amber-otter") ||
		!strings.HasSuffix(j.stderr.String(), "next: "+again) {
		t.Errorf("join: exit code %d: %s", code, &j.stderr)
	}
}

// The machine through which others reach each other leaves only with --yes.
func TestLeaveIsRefusedForSoleRelay(t *testing.T) {
	data := t.TempDir()
	f := admintest.New(data, "")
	server, err := admin.NewServer(admin.Options{Data: data, HTTP: "off", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx, f) }()
	defer func() { cancel(); <-ended }()
	client := admin.NewClient(data)

	for _, c := range []struct {
		links   []string
		refused bool
	}{
		{nil, false}, {[]string{"direct", "direct"}, false}, {[]string{"direct", "inbound"}, false},
		{[]string{"inbound", "inbound"}, true}, {[]string{"inbound", "direct", "inbound"}, true},
	} {
		f.Change(func(s *admin.Status) {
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

		st, err := client.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := checkCanLeave(t.Context(), client, st); errors.Is(err, fault.Refused) != c.refused {
			t.Errorf("%v: %v", c.links, err)
		}
	}

	leave := rootCommand()
	leave.SetArgs([]string{"leave", "--data", data})
	var errs strings.Builder
	if code := cli.Main(t.Context(), leave, &errs); code != cli.Refused || f.Left() ||
		!strings.Contains(errs.String(), "host-1, host-3 reach each other through this machine") {
		t.Errorf("exit code %d, left: %v: %s", code, f.Left(), &errs)
	}
}

func TestDoctorReportsProblemsWithFixes(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	r := startDfsd(t, dir, "", peerArgs("doctor", data)...)
	if code := r.waitForExit(t); code != 0 || !strings.HasPrefix(r.stdout(), "no problem found\n") {
		t.Errorf("exit code %d: %s", code, r.stdout())
	}

	up := startDfsd(t, dir, "", peerArgs("up", data)...)
	eventually(t, "the first line", func() bool { return up.stdout() != "" })
	if r := startDfsd(t, dir, "", peerArgs("doctor", data, "--json")...); r.waitForExit(t) != 0 ||
		!strings.Contains(r.stdout(), `"problems":0`) {
		t.Errorf("with a peer: %s", r.stdout())
	}

	st, err := admin.NewClient(data).Status(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	other := t.TempDir()
	if err := os.Chmod(other, 0o755); err != nil {
		t.Fatal(err)
	}

	r = startDfsd(t, dir, "", peerArgs("doctor", other, "--http", st.Self.HTTP)...)
	if code := r.waitForExit(t); code != cli.Degraded || !strings.HasPrefix(r.stdout(), "2 problems\n") ||
		strings.Count(r.stdout(), "fix: ") != 2 {
		t.Errorf("exit code %d: %s", code, r.stdout())
	}
}

func TestVersionPrintsJSON(t *testing.T) {
	r := startDfsd(t, installPrograms(t), "", "version", "--json")
	if code := r.waitForExit(t); code != 0 || !strings.Contains(r.stdout(), `"os":"`) {
		t.Errorf("exit code %d: %s", code, r.stdout())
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

	d := devCluster{executable: filepath.Join(dir, "dfsd"), displayDir: "my run"}
	t.Setenv("PATH", "/nowhere")
	if got := d.commandName("dfsctl"); got != filepath.Join(dir, "dfsctl") {
		t.Errorf("elsewhere: %s", got)
	}

	t.Chdir(filepath.Dir(dir))
	if got := d.commandName("dfsctl"); got != "./"+filepath.Base(dir)+"/dfsctl" {
		t.Errorf("below the current directory: %s", got)
	}

	t.Setenv("PATH", dir)
	if got := d.commandName("dfsctl"); got != "dfsctl" {
		t.Errorf("where the shell finds it: %s", got)
	}
	if got := d.displayDataDir(1); got != "'my run/1/data'" {
		t.Errorf("a directory with a space: %s", got)
	}
}
