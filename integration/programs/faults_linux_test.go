package programs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// fault is an accident. It returns when its cause is gone; the home may not have recovered yet.
type fault struct {
	happen      func(h *home, m *machine, lasts time.Duration)
	least, most float64 // seconds
}

// A home suffers everyKind, which is all of the short form, and then the further faults. The long ones outlast
// --cut-off-after and the sessions.
var (
	everyKind = []fault{
		{kill, 0, 0}, {reload, 0, 0}, {freeze, 1, 3}, {cutLink, 1, 3}, {sleep, 4, 6}, {fillDisks, 1, 3},
		{moveVote, 1, 2}, {cutPower, 0, 2}, {cutAllPower, 0, 1},
	}
	further = []fault{
		{kill, 0, 0}, {kill, 0, 0}, {kill, 0, 0}, {kill, 0, 0}, {kill, 0, 0}, {reload, 0, 0}, {reload, 0, 0},
		{freeze, 1, 20}, {cutLink, 1, 8}, {cutLink, 8, 25}, {sleep, 60, 60}, {fillDrive, 2, 8}, {moveVote, 0, 5},
		{cutPower, 0, 10}, {cutAllPower, 0, 3}, {cutAllPower, 0, 0},
	}
)

func drawFaults(rng *rand.Rand) (all []fault) {
	for _, faults := range [][]fault{everyKind, further} {
		for _, i := range rng.Perm(len(faults)) {
			all = append(all, faults[i])
		}
	}
	return all
}

// suffer lets a fault hit the programs, and waits until they work again. It does not wait for repair, so the next
// fault may find files with one copy.
func (h *home) suffer(f fault) {
	h.faults++
	busy := h.rng.Uint64()
	for i, w := range h.writers {
		if busy>>i&1 == 1 { // the fault meets these within a call, and the others between two
			w.tell("hurry")
		} else {
			w.tell("wake")
		}
	}
	time.Sleep(h.between(0, 0.4))
	f.happen(h, h.machines[h.rng.IntN(2)], h.between(f.least, f.most))
	h.awaitProgress()
}

// between draws a time. Its limits are in seconds.
func (h *home) between(least, most float64) time.Duration {
	return time.Duration(1000*(least+(most-least)*h.rng.Float64())) * time.Millisecond
}

func kill(h *home, m *machine, _ time.Duration) {
	h.note("the daemon of the %s is killed", m.name)
	m.Crash()
}

func reload(h *home, m *machine, _ time.Duration) {
	h.note("the %s reloads", m.name)
	h.retry(func() error { // a busy peer may refuse
		if out, code := m.Dfsd("reload"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
}

func freeze(h *home, m *machine, lasts time.Duration) {
	h.note("the daemon of the %s freezes for %v", m.name, lasts)
	m.FreezeDaemon()
	time.Sleep(lasts)
	m.Thaw()
}

func cutLink(h *home, _ *machine, lasts time.Duration) {
	h.note("the link is cut for %v", lasts)
	h.cluster.Cut(1, 2)
	time.Sleep(lasts)
	h.cluster.Heal()
}

// sleep gives the peer no warning, so it falls asleep with its locks and unflushed bytes.
func sleep(h *home, m *machine, lasts time.Duration) {
	h.note("the %s sleeps for %v", m.name, lasts)
	h.signal(syscall.SIGSTOP, m)
	m.Freeze()
	h.cluster.Cut(1, 2)
	time.Sleep(lasts)
	h.signal(syscall.SIGCONT, m)
	m.Thaw()
	h.cluster.Heal()
}

// fillDrive copies a film to a nearly full drive. Writes could live on the trash for minutes, so fillDisks follows.
func fillDrive(h *home, m *machine, lasts time.Duration) {
	h.note("the %s fills the drive", m.name)
	defer h.takeDisks(340 << 20)()
	_ = h.writeFilm(m, 10*time.Second) // it runs out of either room or time
	fillDisks(h, m, lasts)
}

// takeDisks allocates all but left bytes of both disks, which is cheaper than writing them.
func (h *home) takeDisks(left int64) (release func()) {
	take := func(d *harness.LoopDisk) *os.File {
		f, err := os.Create(filepath.Join(d.Dir, "ballast"))
		h.must(err)
		h.must(os.Remove(f.Name()), unix.Fallocate(int(f.Fd()), 0, 0, max(1, d.Free(h.t)-left)))
		return f
	}
	a, b := take(h.machines[0].disk), take(h.machines[1].disk)
	return func() { h.must(a.Close(), b.Close()) }
}

func (h *home) writeFilm(m *machine, limit time.Duration) error {
	return h.tool("timeout", fmt.Sprint(limit.Seconds()),
		"dd", "if=/dev/urandom", "of="+m.Path("film"), "bs=1M", "oflag=append,dsync", "conv=notrunc")
}

// fillDisks leaves the peers less than their reserve.
func fillDisks(h *home, m *machine, lasts time.Duration) {
	h.note("other files fill both disks for %v", lasts)
	defer h.takeDisks(230 << 20)()
	h.retry(func() error {
		err := h.writeFilm(m, patience)
		if err != nil && strings.Contains(err.Error(), "No space left") {
			return nil
		}
		return errors.Join(errors.New("the drive is not full"), err)
	})
	time.Sleep(lasts)
	h.retry(func() error { return h.tool("rm", "-f", m.Path("film")) })
}

// moveVote stops the server's peer under its programs. The desktop has the vote until that peer is back.
func moveVote(h *home, _ *machine, lasts time.Duration) {
	h.note("the server's peer stops, and the desktop has the vote for %v", lasts)
	server, desktop := h.machines[0], h.machines[1]
	h.retry(func() error { // on a slow machine the stop may not wait for the move
		if out, code := server.Dfsd("stop"); code != 0 {
			h.t.Fatalf("dfsd stop: %s", out)
		}
		server.Ended()
		defer h.awaitPeers()
		defer server.Up()
		time.Sleep(lasts)
		if st := desktop.Status(); st.Cluster.Leader != st.Self.ID {
			return errors.New("the vote has not moved")
		}
		return nil
	})
}

func cutPower(h *home, m *machine, lasts time.Duration) {
	h.note("the %s loses power for %v", m.name, lasts)
	stopped, move := h.powerOff(m.Kill, m), h.rng.IntN(2) == 0
	for _, w := range stopped {
		if move && len(w.files.writers) == 1 {
			h.note("%s moves to the %s", w.files.name, m.other.name)
			w.machine = m.other
		}
	}
	time.Sleep(lasts)
	m.Up()
	h.awaitPeers()
	for _, w := range stopped {
		w.start()
	}
}

func cutAllPower(h *home, first *machine, lead time.Duration) {
	h.note("both lose power, and the %s is back %v earlier", first.name, lead)
	stopped := h.powerOff(h.cluster.KillAll, h.machines...)
	first.Up()
	time.Sleep(lead)
	first.other.Up()
	h.awaitPeers()
	for _, w := range stopped {
		w.start()
	}
}

// powerOff ends all that runs on the machines, and drops the unsynced bytes of their disks. It returns their writers.
func (h *home) powerOff(killPeers func(), machines ...*machine) (stopped []*writer) {
	h.cluster.Cut(1, 2) // a machine without power resets no connection
	defer h.cluster.Heal()
	killPeers() // before the programs, whose end would flush their files
	for _, m := range machines {
		m.disk.Cut(h.t)
	}
	for _, w := range h.writers {
		if slices.Contains(machines, w.machine) && !w.files.failed {
			w.losePower()
			stopped = append(stopped, w)
		}
	}
	for _, m := range machines {
		for _, point := range harness.Mounts(m.Mount) {
			h.must(unix.Unmount(point, unix.MNT_DETACH))
		}
		m.disk.Replug(h.t)
	}
	return stopped
}

func (h *home) signal(s syscall.Signal, m *machine) {
	for _, w := range h.writers {
		if w.machine == m {
			w.signal(s)
		}
	}
}
