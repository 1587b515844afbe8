package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/net/procstat"
)

// Freeze stops the peer like a suspended machine: it sends SIGSTOP to `dfsd up` and the processes that it started.
// Programs that use the mount hang until Thaw.
func (p *Peer) Freeze() { p.freeze(p.processes()...) }

// FreezeDaemon stops only the daemon, which serves the mount.
func (p *Peer) FreezeDaemon() { p.freeze(p.Daemon()) }

func (p *Peer) freeze(pids ...int) {
	frozen.set(p, true)
	p.cluster.t.Cleanup(func() { frozen.set(p, false) })
	p.signal(syscall.SIGSTOP, pids...)

	// One thread takes the signal and stops the others. They still answer while it waits for a processor or a disk.
	// It may also wait for a mount that a test has stopped, so this wait has an end.
	deadline := time.Now().Add(2 * time.Second)
	for slices.ContainsFunc(pids, hasNoStoppedThread) && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
}

// hasNoStoppedThread is false for a process that does not exist.
func hasNoStoppedThread(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, name := range threads {
		if status, _ := os.ReadFile(name); procstat.Status(status).HasState(procstat.Stopped) {
			return false
		}
	}
	return len(threads) > 0
}

// frozenPeers turns the garbage collector off while any peer is frozen. Another test may start a program meanwhile. Its
// child may close an inherited file of the frozen mount before exec, and then waits for the thaw. The forking thread
// cannot be preempted until then. A collection would wait for that thread and stop all others, so no thaw would come.
type frozenPeers struct {
	mu        sync.Mutex
	peers     map[*Peer]bool
	gcPercent int // of the collector, before the first peer froze
}

var frozen = frozenPeers{peers: map[*Peer]bool{}}

func (f *frozenPeers) set(p *Peer, isFrozen bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.peers[p] == isFrozen:
	case isFrozen:
		f.peers[p] = true
		if len(f.peers) == 1 {
			f.gcPercent = debug.SetGCPercent(-1)
		}
	default:
		delete(f.peers, p)
		if len(f.peers) == 0 {
			debug.SetGCPercent(f.gcPercent)
		}
	}
}

// Thaw continues all processes of the peer.
func (p *Peer) Thaw() {
	pids := p.processes()
	slices.Reverse(pids) // the daemon first, or its supervisor might find it silent
	p.signal(syscall.SIGCONT, pids...)
	frozen.set(p, false)
}

func (p *Peer) processes() []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return []int{p.cmd.Process.Pid, p.pidFromLock("plane.lock"), p.pidFromLock("serve.lock")}
}

func (p *Peer) signal(s syscall.Signal, pids ...int) {
	p.cluster.t.Helper()
	for _, pid := range pids {
		if pid == 0 {
			continue
		}
		if err := syscall.Kill(pid, s); err != nil {
			p.cluster.t.Fatalf("signal to process %d of peer %d: %v", pid, p.number, err)
		}
	}
}

// Leader returns the leader, as peer p reports it.
func (c *Cluster) Leader(t testing.TB, p *Peer) *Peer {
	t.Helper()
	id := p.Status().Cluster.Leader
	for _, peer := range c.peers {
		if id != "" && peer.Status().Self.ID == id {
			return peer
		}
	}
	t.Fatalf("peer %d knows no leader: %q", p.number, id)
	return nil
}
