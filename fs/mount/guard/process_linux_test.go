package guard

import (
	"encoding/binary"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/mount"
	"dfs/net/clock"
)

// strictConn is a connection that refuses to expire names after its end, as Linux 7 does. It records the guard's calls.
type strictConn struct {
	calls []string
	ended bool
}

func (s *strictConn) ExpireNames() error {
	if s.ended {
		return mount.ErrEnded
	}
	s.calls = append(s.calls, "expire")
	return nil
}

func (*strictConn) ExpireLongNames() {}

func (*strictConn) HasNestedMounts(time.Duration) bool { return false }

func (s *strictConn) Abort() error {
	if !s.ended {
		s.calls = append(s.calls, "abort")
	}
	s.ended = true
	return nil
}

// newLifeSocket returns the two ends of a socket between a daemon and its guard.
func newLifeSocket(t *testing.T) (daemonFD, guardFD int) {
	t.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(pair[1]) })
	return pair[0], pair[1]
}

// A killed daemon cannot end. The guard first expires the names and then aborts the connection.
func TestNamesOfADyingDaemonExpireBeforeTheAbort(t *testing.T) {
	cmd := exec.Command("/bin/true")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait() // until then it is a zombie
	for deadline := time.Now().Add(time.Minute); !isDying(cmd.Process.Pid); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("watch does not end")
		}
	}

	daemon, guard := newLifeSocket(t)
	defer unix.Close(daemon)
	var conn strictConn
	if err := watchLease(new(atomic.Int64), guardedDaemon{cmd.Process.Pid, GuardedMount{Names: true}}, guard,
		&conn); err != nil {
		t.Error(err)
	}

	if !slices.Equal(conn.calls, []string{"expire", "abort"}) {
		t.Errorf("calls %q", conn.calls)
	}
}

// The kernel ends the connection when the guard closes the device, so the names are expired before that.
func TestNamesExpireWhenTheDaemonHasEnded(t *testing.T) {
	daemon, guard := newLifeSocket(t)
	unix.Close(daemon)
	var conn strictConn
	if err := watchLease(new(atomic.Int64), guardedDaemon{os.Getpid(), GuardedMount{Names: true}}, guard,
		&conn); err != nil {
		t.Error(err)
	}

	if !slices.Equal(conn.calls, []string{"expire"}) {
		t.Errorf("calls %q", conn.calls)
	}
}

// On a clean stop the connection ends before the guard. Then there is nothing to expire, and that is no error.
func TestGuardEndsWithTheConnection(t *testing.T) {
	daemon, guard := newLifeSocket(t)
	defer unix.Close(daemon)
	conn := strictConn{ended: true}
	var lease atomic.Int64
	now, err := boottime()
	if err != nil {
		t.Fatal(err)
	}
	lease.Store(int64(now))

	if err := watchLease(&lease, guardedDaemon{os.Getpid(), GuardedMount{Names: true}}, guard, &conn); err != nil {
		t.Error(err)
	}
}

// A guard without a lease sleeps for longer than a lease lasts, so the daemon must wake it for the next one.
func TestLeaseAfterAPauseWakesTheGuard(t *testing.T) {
	daemon, guard := newLifeSocket(t)
	g := &Guard{leaseEnd: new(atomic.Int64)}
	g.lifeSocket.Store(os.NewFile(uintptr(daemon), "life"))
	defer g.lifeSocket.Load().Close()
	now := clock.Boot()

	for i, c := range []struct {
		lease time.Duration
		wakes bool
	}{{now + time.Hour, true}, {now + 2*time.Hour, false}, {0, false}, {now - 1, true}, {now + time.Hour, true}} {
		g.Watch(c.lease)
		if woken, ended, err := awaitSocket(guard, 0); woken != c.wakes || ended || err != nil {
			t.Errorf("lease %d: woken %v, ended %v, %v", i, woken, ended, err)
		}
	}
}

// The process finds the open directories in the daemon's page, and drops their attributes but not their pages.
func TestGuardExpiresTheListingsOfOpenDirectories(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	kernel := os.NewFile(uintptr(pair[1]), "kernel")
	defer kernel.Close()

	g, stop := startGuard(t, GuardedMount{Device: pair[0], Names: true})
	const openDir = mount.ListedDirsMax - 1
	closedSlot := g.CachedDirs().Add(openDir + mount.ListedDirsMax)
	g.CachedDirs().Add(openDir)
	closedSlot.Store(0)
	stop()

	if err := kernel.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	var msg [64]byte
	for _, want := range []int{16, 40} { // the names, then the listing
		if n, err := kernel.Read(msg[:]); n != want {
			t.Fatalf("the guard wrote %v, %v", msg[:n], err)
		}
	}

	ino := binary.NativeEndian.Uint64(msg[16:])
	off := int64(binary.NativeEndian.Uint64(msg[24:]))
	if ino != openDir || off >= 0 {
		t.Errorf("inode %d from offset %d", ino, off)
	}
}
