package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/net/mountinfo"
)

// trialVariable makes the program run one trial. Its value is ROW.SYSTEM.ROUND.
const trialVariable = "HOME_BENCH_TRIAL"

// spawnTrial runs a trial in new namespaces. The kernel ends its processes and mounts with it.
func spawnTrial(ctx context.Context, name string, tn turn) ([]measurement, error) {
	tn.take()
	defer tn.release()

	dir, err := os.MkdirTemp("", "dfs-home-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(dir)
	defer removeGroups(dir)

	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), trialVariable+"="+name, "TMPDIR="+dir, "DFS_NO_BEACON=true")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   unix.CLONE_NEWPID | unix.CLONE_NEWNET,
		Unshareflags: unix.CLONE_NEWNS,
		Setpgid:      true,
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		return nil, err
	}

	figures, err := tn.follow(output, input)
	return figures, cmp.Or(cmd.Wait(), err)
}

// runTrial is the process that spawnTrial starts. It prints its figures as JSON.
func runTrial(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, *timeout)
	defer cancel()

	t := &trial{ctx: ctx, name: os.Getenv(trialVariable)}
	parts := strings.Split(t.name, ".")
	found, err := findRows(parts[0])
	if err != nil || len(parts) != 3 || os.Getpid() != 1 {
		return fmt.Errorf("%s is for internal use; unset it", trialVariable)
	}

	measure := found[0].measure
	t.system = parts[1]
	if t.system == "tcp" {
		measure = rawTCP
	}
	if found[0].isIn(gigabitRows) {
		*mbit = gigabit
	}

	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed pipe must not prevent abortMounts
	if err := prepareMounts(); err != nil {
		return err
	}
	defer abortMounts()

	done := make(chan struct{})
	go func() {
		defer close(done)
		t.withCleanups(func() { measure(t) })
	}()
	select {
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", t.name, context.Cause(ctx))
	case <-done:
	}

	if t.Failed() {
		return fmt.Errorf("%s failed", t.name)
	}
	return json.NewEncoder(os.Stdout).Encode(t.figures)
}

func connectionsDir() string { return filepath.Join(os.TempDir(), "connections") }

// prepareMounts sets up the trial's own mount namespace.
func prepareMounts() error {
	// The namespace has copies of the mounts of running tests, which would keep their file systems busy.
	tmp := filepath.Dir(os.TempDir())
	for _, m := range harness.Mounts(tmp) {
		if strings.Contains(strings.TrimPrefix(m, tmp), "/Test") {
			_ = unix.Unmount(m, unix.MNT_DETACH) // it may be gone
		}
	}
	return errors.Join(
		unix.Mount("proc", "/proc", "proc", 0, ""),
		unix.Mount("tmpfs", os.TempDir(), "tmpfs", 0, "size=64g,mode=700"),
		os.Mkdir(connectionsDir(), 0o700),
		unix.Mount("fusectl", connectionsDir(), "fusectl", 0, ""))
}

// abortMounts fails all requests to the trial's FUSE mounts. This process serves the disks, so it could not exit while
// one of its threads waits for them.
func abortMounts() {
	mounts, _ := mountinfo.Read(mountinfo.Self)
	for _, m := range mounts {
		if minor, ok := strings.CutPrefix(m.Device, "0:"); ok && strings.HasPrefix(m.Point, os.TempDir()+"/") {
			_ = os.WriteFile(filepath.Join(connectionsDir(), minor, "abort"), []byte("1"), 0) // not all are FUSE
		}
	}
}

// trial is one row for one system. It implements the part of testing.TB that the harness uses.
type trial struct {
	testing.TB
	ctx          context.Context
	name, system string
	figures      []measurement
	cleanups     []func()
	idleCores    float64 // see awaitIdle
	failed       atomic.Bool
}

func (t *trial) Helper()                   {}
func (t *trial) Context() context.Context  { return t.ctx }
func (t *trial) Cleanup(fn func())         { t.cleanups = append(t.cleanups, fn) }
func (t *trial) Failed() bool              { return t.failed.Load() }
func (t *trial) Logf(f string, a ...any)   { fmt.Fprintln(os.Stderr, t.name+":", fmt.Sprintf(f, a...)) }
func (t *trial) Errorf(f string, a ...any) { t.failed.Store(true); t.Logf(f, a...) }
func (t *trial) Fatalf(f string, a ...any) { t.Errorf(f, a...); runtime.Goexit() }
func (t *trial) Skipf(f string, a ...any)  { t.Fatalf(f, a...) }
func (t *trial) Error(a ...any)            { t.Errorf("%s", fmt.Sprint(a...)) }
func (t *trial) Fatal(a ...any)            { t.Fatalf("%s", fmt.Sprint(a...)) }
func (t *trial) Skip(a ...any)             { t.Fatal(a...) }

func (t *trial) TempDir() string {
	dir, err := os.MkdirTemp("", "")
	t.check(err)
	return dir
}

// withCleanups runs fn, and then the cleanups that it has registered.
func (t *trial) withCleanups(fn func()) {
	outer := len(t.cleanups)
	defer func() {
		inner := t.cleanups[outer:]
		t.cleanups = t.cleanups[:outer]
		for _, cleanup := range slices.Backward(inner) {
			cleanup()
		}
	}()
	fn()
}

func (t *trial) check(err error) {
	if err != nil {
		t.Fatal(err)
	}
}

func (t *trial) report(name string, value float64) {
	t.figures = append(t.figures, measurement{Name: name, Value: value})
}

// headline reports a figure that also belongs in the summary.
func (t *trial) headline(name string, value float64) {
	t.figures = append(t.figures, measurement{Name: name, Value: value, Headline: true})
}

// await polls until done, for at most two minutes.
func (t *trial) await(what string, done func() bool) {
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// save puts a file into the trial's directory below -keep.
func (t *trial) save(name string, content []byte) {
	if *keep == "" {
		return
	}
	dir := filepath.Join(*keep, t.name)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), content, 0o644)); err != nil {
		t.Error(err)
	}
}

// saveLog saves a log when the scope ends.
func (t *trial) saveLog(name, path string) {
	t.Cleanup(func() {
		if text, err := os.ReadFile(path); err == nil {
			t.save(name+".log", text)
		}
	})
}
