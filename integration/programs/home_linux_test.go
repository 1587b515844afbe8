package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

const (
	waitTimeout = 4 * time.Minute // for anything that must happen
	startsMax   = 30              // they take a minute, which is longer than the locks of a dead machine last
	timeFormat  = "15:04:05.000"
)

type machine struct {
	*harness.Peer
	name   string
	folder string // has the directories of the programs
	disk   *harness.LoopDisk
	other  *machine
	watch  *harness.TreeWatch
}

// homeCluster is a server and a second machine as in the guide, with programs at work.
type homeCluster struct {
	homeKind
	t         *testing.T
	rng       *rand.Rand
	dir       string // local: scripts, sockets and logs. It stays after a failure
	cluster   *harness.Cluster
	machines  []*machine // the server first
	workloads []*workload
	writers   []*writer
	faults    int // so far
	history   strings.Builder

	watched        bool   // with inotify
	inotifyChanges uint64 // the most changes that one daemon has repeated for it
}

// newEmptyHomeCluster returns a home without machines. variables is a format for the make variables that repeat the
// run; its argument is the number of faults.
func newEmptyHomeCluster(t *testing.T, seed uint64, variables string) *homeCluster {
	dir, err := os.MkdirTemp("", fmt.Sprintf("dfs-programs-%d-", seed))
	h := &homeCluster{t: t, rng: rand.New(rand.NewPCG(seed, 0)), dir: dir}
	h.must(err)
	t.Cleanup(func() { h.report(seed, variables) })
	h.must(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(t.TempDir()), 0o755),
		os.CopyFS(filepath.Join(dir, "scripts"), os.DirFS("testdata")))
	return h
}

func newHomeCluster(t *testing.T, kind homeKind, seed uint64, programsDir string) *homeCluster {
	commit := cmp.Or(*commitFlag, "auto")
	if *commitFlag == "" && *faultCount >= 0 && seed%3 == 2 && programsDir == "" {
		commit = "writeback"
	}

	h := newEmptyHomeCluster(t, seed, "FAULTS=%d CUTS=0 WITH="+kind.secondName+" COMMIT="+commit)
	h.homeKind = kind
	h.watched = (seed%2 == 1 || harness.InotifyEnabled()) && programsDir == ""
	h.startMachines(programsDir)
	if commit != "auto" {
		h.logEvent("the drive gets commit=%s", commit)
		h.ctl(h.machines[0], "layout", "set", h.machines[0].Mount, "commit="+commit)
	}

	for _, p := range programs {
		near := h.machines[h.rng.IntN(2)]
		if kind.hasSlowLink() {
			near = h.machines[1]
		}
		if kind.canRun(p) {
			h.addProgram(p, near)
		}
	}

	h.forEachProgram((*workload).create)
	if t.Failed() {
		t.FailNow()
	}

	server := h.machines[0]
	h.ctl(server, "wait", "durable", server.Mount, "--timeout", waitTimeout.String())
	h.ctl(server, "snapshot", "schedule", server.Mount, "hourly=24,daily=7,monthly=12")
	h.renewWatches()

	h.logEvent("the programs start")
	for _, w := range h.writers {
		w.start()
	}
	t.Cleanup(h.killAll)
	h.awaitProgress()
	return h
}

func (h *homeCluster) killAll() {
	h.cluster.KillAll() // a program cannot end while it waits for a daemon
	for _, load := range h.workloads {
		for _, w := range load.allWriters() {
			if w.ended != nil {
				w.kill()
			}
		}
	}
}

// writersOn returns the writers of the machines, without those of failed programs.
func (h *homeCluster) writersOn(machines ...*machine) []*writer {
	return slices.DeleteFunc(slices.Clone(h.writers), func(w *writer) bool {
		return w.workload.failed || !slices.Contains(machines, w.machine)
	})
}

func (h *homeCluster) startMachines(programsDir string) {
	server := &machine{name: "server", disk: harness.NewLoopDisk(h.t, "ext4", 2<<30)}
	second := &machine{name: h.secondName, disk: harness.NewLoopDisk(h.t, "ext4", 2<<30), other: server}
	server.other, h.machines = second, []*machine{server, second}

	var flags []string
	if h.watched {
		flags = []string{"--inotify", "watched"}
	}
	h.cluster = harness.Start(h.t, 1, harness.Options{
		Net:         true,
		ProgramsDir: programsDir,
		Args:        flags,
		DataOf:      func(n int) string { return filepath.Join(h.machines[n-1].disk.Dir, "dfs") },
	})
	server.Peer = h.cluster.Peer(1)
	second.Peer = h.cluster.AddWithFlags(h.flags...)

	for _, m := range h.machines {
		m.folder = m.Mount
		h.must(os.Link(m.Log, filepath.Join(h.dir, m.name+".log")))
	}
	h.cluster.WaitHealthy()
	if h.hasSlowLink() {
		second.LimitBandwidth(h.mbit)
	}
}

// forEachProgram runs step at once for all programs that have not failed.
func (h *homeCluster) forEachProgram(step func(*workload) error) {
	var wg sync.WaitGroup
	for _, load := range h.workloads {
		if load.failed {
			continue
		}
		wg.Go(func() {
			if err := step(load); err != nil {
				load.fail(err)
			}
		})
	}
	wg.Wait()
}

// awaitPeers waits longer than the harness, because after a power cut a peer replays minutes of its log.
func (h *homeCluster) awaitPeers() {
	for _, m := range h.machines {
		h.ctl(m, "wait", "ready", "--timeout", waitTimeout.String())
	}
}

// awaitProgress waits until each busy writer has confirmed a record that it began after this call.
func (h *homeCluster) awaitProgress() {
	h.awaitPeers()
	h.forEachProgram(func(load *workload) error {
		for _, w := range load.writers {
			w.expectProgress()
			w.setPace("wake")
		}
		for _, w := range load.writers {
			if err := w.awaitProgress(startsMax); err != nil {
				return err
			}
		}
		return nil
	})
	h.renewWatches()
}

// finishAndCheck ends the programs in the orderly way, and lets them check their files.
func (h *homeCluster) finishAndCheck() {
	h.logEvent("the programs end and check their files")
	h.forEachProgram(func(load *workload) error {
		for _, w := range load.writers {
			if err := w.finish(); err != nil {
				return err
			}
		}
		return load.check()
	})
}

func (h *homeCluster) logEvent(format string, args ...any) {
	fmt.Fprintf(&h.history, "%s %2d  %s\n", time.Now().UTC().Format(timeFormat), h.faults, fmt.Sprintf(format, args...))
	h.must(os.WriteFile(filepath.Join(h.dir, "faults.log"), []byte(h.history.String()), 0o644))
}

func (h *homeCluster) report(seed uint64, variables string) {
	h.t.Logf("the faults:\n%s", &h.history)
	if h.t.Failed() {
		h.t.Logf("make programs SEED=%d %s repeats them. The logs are in %s", seed,
			fmt.Sprintf(variables, max(h.faults, 1)), h.dir)
	} else {
		h.must(os.RemoveAll(h.dir))
	}
}

// retry repeats a step of a fault that the drive may refuse for a while.
func (h *homeCluster) retry(step func() error) {
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(time.Second) {
		err := step()
		if err == nil || time.Now().After(deadline) {
			h.must(err)
			return
		}
		h.logEvent("once more: %v", err)
	}
}

func (h *homeCluster) ctl(m *machine, args ...string) {
	if out, code := m.Ctl(args...); code != 0 {
		h.t.Fatalf("dfsctl %q on the %s: %s", args, m.name, out)
	}
}

// runCommand runs a command as root.
func (h *homeCluster) runCommand(name string, args ...string) error {
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = []string{"LC_ALL=C"}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (h *homeCluster) must(errs ...error) {
	h.t.Helper()
	if err := errors.Join(errs...); err != nil {
		h.t.Fatal(err)
	}
}
