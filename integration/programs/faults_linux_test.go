package programs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// faultFunc injects a fault, and returns when its cause is gone; the cluster may not have recovered yet.
type faultFunc func(h *homeCluster, m *machine, lasts time.Duration)

// fault is a faultFunc, and the limits of its duration.
type fault struct {
	inject                 faultFunc
	minSeconds, maxSeconds float64 // seconds
}

// injectFault lets a fault hit the programs, and waits until they work again. It does not wait for repair, so the next
// fault may find files with one copy.
func (h *homeCluster) injectFault(f fault) {
	h.faults++
	busyMask := h.rng.Uint64()
	for i, w := range h.writers {
		if busyMask>>i&1 == 1 { // the fault meets these within a call, and the others between two
			w.setPace("hurry")
		} else {
			w.setPace("wake")
		}
	}

	time.Sleep(h.randomDuration(0, 0.4))
	f.inject(h, h.machines[h.rng.IntN(2)], h.randomDuration(f.minSeconds, f.maxSeconds))
	h.awaitProgress()
}

// randomDuration draws a time. Its limits are in seconds.
func (h *homeCluster) randomDuration(minSeconds, maxSeconds float64) time.Duration {
	return time.Duration(1000*(minSeconds+(maxSeconds-minSeconds)*h.rng.Float64())) * time.Millisecond
}

func killDaemon(h *homeCluster, m *machine, _ time.Duration) {
	h.logEvent("the daemon of the %s is killed", m.name)
	m.Crash()
}

func reloadPeer(h *homeCluster, m *machine, _ time.Duration) {
	h.logEvent("the %s reloads", m.name)
	h.retry(func() error { // a busy peer may refuse
		if out, code := m.Dfsd("reload"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
}

func freezeDaemon(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("the daemon of the %s freezes for %v", m.name, duration)
	m.FreezeDaemon()
	time.Sleep(duration)
	m.Thaw()
}

func cutLink(h *homeCluster, _ *machine, duration time.Duration) {
	h.logEvent("the link is cut for %v", duration)
	h.cluster.Cut(1, 2)
	time.Sleep(duration)
	h.cluster.Heal()
}

// suspendMachine gives the peer no warning, so it falls asleep with its locks and unflushed bytes.
func suspendMachine(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("the %s sleeps for %v", m.name, duration)
	defer h.suspend(m)()
	time.Sleep(duration)
}

func (h *homeCluster) suspend(m *machine) (wake func()) {
	h.signal(syscall.SIGSTOP, m)
	m.Freeze()
	h.cluster.Cut(1, 2)
	return func() {
		h.signal(syscall.SIGCONT, m)
		m.Thaw()
		h.cluster.Heal()
	}
}

// fillDrive copies a film to a nearly full drive. Writes could live on the trash for minutes, so fillDisks follows.
func fillDrive(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("the %s fills the drive", m.name)
	defer h.allocateDiskSpace(340 << 20)()
	_ = h.writeLargeFile(m, 10*time.Second) // it runs out of either room or time
	fillDisks(h, m, duration)
}

// allocateDiskSpace allocates all but the remaining bytes of both disks, which is cheaper than writing them.
func (h *homeCluster) allocateDiskSpace(remaining int64) (release func()) {
	allocate := func(d *harness.LoopDisk) *os.File {
		f, err := os.Create(filepath.Join(d.Dir, "ballast"))
		h.must(err)
		h.must(os.Remove(f.Name()), unix.Fallocate(int(f.Fd()), 0, 0, max(1, d.Free(h.t)-remaining)))
		return f
	}
	a, b := allocate(h.machines[0].disk), allocate(h.machines[1].disk)
	return func() { h.must(a.Close(), b.Close()) }
}

func (h *homeCluster) writeLargeFile(m *machine, limit time.Duration) error {
	return h.runCommand("timeout", fmt.Sprint(limit.Seconds()),
		"dd", "if=/dev/urandom", "of="+m.Path("film"), "bs=1M", "oflag=append,dsync", "conv=notrunc")
}

// fillDisks leaves the peers less than their reserve.
func fillDisks(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("other files fill both disks for %v", duration)
	defer h.allocateDiskSpace(230 << 20)()
	h.retry(func() error {
		err := h.writeLargeFile(m, waitTimeout)
		if err != nil && strings.Contains(err.Error(), "No space left") {
			return nil
		}
		return errors.Join(errors.New("the drive is not full"), err)
	})
	time.Sleep(duration)
	h.retry(func() error { return h.runCommand("rm", "-f", m.Path("film")) })
}

// moveVote stops the server's peer under its programs. The desktop has the vote until that peer is back.
func moveVote(h *homeCluster, _ *machine, duration time.Duration) {
	h.logEvent("the server's peer stops, and the desktop has the vote for %v", duration)
	server, desktop := h.machines[0], h.machines[1]
	h.retry(func() error { // on a slow machine the stop may not wait for the move
		if out, code := server.Dfsd("stop"); code != 0 {
			h.t.Fatalf("dfsd stop: %s", out)
		}
		server.AwaitExit()
		defer h.awaitPeers()
		defer server.Up()
		time.Sleep(duration)
		if st := desktop.Status(); st.Cluster.Leader != st.Self.ID {
			return errors.New("the vote has not moved")
		}
		return nil
	})
}

func cutPower(h *homeCluster, m *machine, duration time.Duration) {
	h.logEvent("the %s loses power for %v", m.name, duration)
	stopped := h.powerOff(m.Kill, m)
	moveWriters := h.rng.IntN(2) == 0
	for _, w := range stopped {
		if moveWriters && !h.hasSlowLink() && len(w.workload.writers) == 1 {
			h.logEvent("%s moves to the %s", w.workload.name, m.other.name)
			w.machine = m.other
		}
	}
	time.Sleep(duration)
	h.boot(stopped, m)
}

func cutAllPower(h *homeCluster, first *machine, lead time.Duration) {
	h.logEvent("both lose power, and the %s is back %v earlier", first.name, lead)
	stopped := h.powerOff(h.cluster.KillAll, h.machines...)
	first.Up()
	time.Sleep(lead)
	h.boot(stopped, first.other)
}

// cutPowerAndReturnLate lets the server's programs work on files whose other copy nobody can check yet.
func cutPowerAndReturnLate(h *homeCluster, late *machine, lead time.Duration) {
	h.logEvent("both lose power, and the server's programs work for %v without the %s", lead, late.name)
	server := late.other
	h.retry(func() error {
		if st := server.Status(); st.Cluster.Leader != st.Self.ID {
			return errors.New("the server lacks the vote")
		}
		return nil
	})

	h.powerOff(h.cluster.KillAll, h.machines...)
	server.Up()
	h.ctl(server, "wait", "ready", "--timeout", waitTimeout.String())
	for _, w := range h.writersOn(server) {
		w.start()
	}
	time.Sleep(lead)
	h.boot(h.writersOn(late), late)
}

// powerOff ends all that runs on the machines, and drops the unsynced bytes of their disks. It returns their writers.
func (h *homeCluster) powerOff(killPeers func(), machines ...*machine) (stopped []*writer) {
	h.cluster.Cut(1, 2) // a machine without power resets no connection
	defer h.cluster.Heal()
	killPeers() // before the programs, whose end would flush their files
	for _, m := range machines {
		m.disk.CutPower(h.t)
	}

	stopped = h.writersOn(machines...)
	for _, w := range stopped {
		w.losePower()
	}

	for _, m := range machines {
		h.remountDisk(m)
	}
	return stopped
}

// remountDisk ends the mounts of a machine that is off, and mounts its disk again.
func (h *homeCluster) remountDisk(m *machine) {
	for _, point := range harness.Mounts(m.Mount) {
		h.must(unix.Unmount(point, unix.MNT_DETACH))
	}
	m.disk.Replug(h.t)
}

func (h *homeCluster) signal(s syscall.Signal, m *machine) {
	for _, w := range h.writers {
		if w.machine == m {
			w.signal(s)
		}
	}
}
