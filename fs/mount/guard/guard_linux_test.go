package guard

import (
	"context"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
)

// collectGarbageArg makes the guard process collect garbage continuously.
const collectGarbageArg = "--collecting"

// TestMain also runs the guard process.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "guard" {
		if slices.Contains(os.Args, collectGarbageArg) {
			go func() { // ends with the process
				for {
					runtime.GC()
				}
			}()
		}
		if err := Main(os.Args[1:]); err != nil {
			os.Stderr.WriteString(err.Error() + "\n")
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// newFakeDevice replaces a FUSE device by a socket. The test reads the guard's writes from the other end.
func newFakeDevice(t *testing.T) (guardFD int, awaitExpiry func(within time.Duration) bool) {
	t.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(pair[1]) })
	return pair[0], func(within time.Duration) bool {
		deadline := time.Now().Add(within)
		n := 0
		err := error(unix.EINTR)
		for err == unix.EINTR { // by a signal of Go's scheduler
			timeout := unix.NsecToTimespec(int64(max(0, time.Until(deadline))))
			n, err = unix.Ppoll([]unix.PollFd{{Fd: int32(pair[1]), Events: unix.POLLIN}}, &timeout, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			return false
		}

		var msg [64]byte
		n, err = unix.Read(pair[1], msg[:])
		if n == 0 && err == nil {
			return false // no process has the device open any more
		}
		if err != nil || n != 16 || msg[0] != 16 || msg[4] != 8 {
			t.Fatalf("the guard wrote %v, %v", msg[:max(n, 0)], err)
		}
		return true
	}
}

func bootTimeNow(t *testing.T) time.Duration {
	t.Helper()
	now, err := boottime()
	if err != nil {
		t.Fatal(err)
	}
	return now
}

// startGuard starts a guard and runs it until stop is called. stop returns after Run has.
func startGuard(t *testing.T, m GuardedMount, args ...string) (g *Guard, stop func()) {
	t.Helper()
	m.Point = t.TempDir() // an empty path would match every overlay of this machine
	g, err := New(m, slog.New(slog.DiscardHandler), append([]string{os.Args[0], "guard"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.StartProcess(t.Context()); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.Run(ctx)
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return g, stop
}

func TestGuardExpiresNamesBeforeTheLeaseEnds(t *testing.T) {
	fd, expiresWithin := newFakeDevice(t)
	defer unix.Close(fd)
	g, _ := startGuard(t, GuardedMount{Device: fd, Names: true})
	if expiresWithin(2 * coherence.GuardMargin) {
		t.Fatal("names were expired without a lease")
	}

	leaseEnd := bootTimeNow(t) + 3*coherence.GuardMargin
	g.Watch(leaseEnd)
	if !expiresWithin(time.Minute) {
		t.Fatal("names were not expired")
	}
	if now := bootTimeNow(t); now < leaseEnd-coherence.GuardMargin {
		t.Fatalf("names were expired %v before the end of the lease", leaseEnd-now)
	}
	if !expiresWithin(time.Minute) {
		t.Fatal("names were expired only once")
	}

	g.Watch(bootTimeNow(t) + time.Hour)
	for expiresWithin(4 * coherence.DeliverySlack) { // replies in flight
	}
}

func TestGuardEndsWithTheDaemon(t *testing.T) {
	fd, expiresWithin := newFakeDevice(t)
	g, stop := startGuard(t, GuardedMount{Device: fd, Names: true})
	if !g.Working() {
		t.Fatal("the guard does not work")
	}

	stop() // closes the daemon's end of the socket, like the end of a process
	if g.Working() {
		t.Fatal("the guard still works")
	}

	unix.Close(fd)
	if !expiresWithin(time.Minute) {
		t.Fatal("the daemon ended, and its names were not expired")
	}
	if start := time.Now(); expiresWithin(time.Minute) || time.Since(start) > 30*time.Second {
		t.Fatal("the guard process still has the device open")
	}
	g.Watch(bootTimeNow(t)) // late, but harmless
}

func TestStartProcessRefusesAProgramThatIsNoGuard(t *testing.T) {
	fd, _ := newFakeDevice(t)
	defer unix.Close(fd)
	for _, program := range []string{"/bin/false", "/nowhere/guard"} {
		g, err := New(GuardedMount{Device: fd, Names: true}, slog.New(slog.DiscardHandler), program)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.StartProcess(t.Context()); err == nil || g.Working() {
			t.Errorf("%s was accepted as a guard", program)
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		g.Run(ctx)
	}
}

// The garbage collector must not close the guard's descriptors. poll(2) would then report an error for the socket to
// the daemon, which must not be taken for the end of the daemon.
func TestGuardSurvivesGarbageCollections(t *testing.T) {
	fd, expiresWithin := newFakeDevice(t)
	defer unix.Close(fd)
	g, _ := startGuard(t, GuardedMount{Device: fd, Names: true}, collectGarbageArg)
	firstPID := g.pid.Load()
	if expiresWithin(time.Second) {
		t.Error("names were expired without a lease")
	}
	if g.pid.Load() != firstPID {
		t.Fatal("the guard ended by itself")
	}

	g.Watch(bootTimeNow(t))
	if !expiresWithin(time.Minute) {
		t.Error("names were not expired")
	}
}

// A killed guard is replaced. The new one knows the lease without another call of Watch.
func TestKilledGuardIsReplaced(t *testing.T) {
	fd, expiresWithin := newFakeDevice(t)
	defer unix.Close(fd)
	g, _ := startGuard(t, GuardedMount{Device: fd, Names: true})
	firstPID := g.pid.Load()
	leaseEnd := bootTimeNow(t) + 2*time.Second
	g.Watch(leaseEnd)

	if err := unix.Kill(int(firstPID), unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); g.pid.Load() == firstPID ||
		!g.Working(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no other guard was started")
		}
	}

	if !expiresWithin(time.Minute) {
		t.Error("the new guard does not expire names")
	}
	if now := bootTimeNow(t); now < leaseEnd-coherence.GuardMargin {
		t.Errorf("names were expired %v before the end of the lease", leaseEnd-now)
	}
}

// Only a closed socket means that the daemon has ended.
func TestBrokenSocketIsNotTheEndOfTheDaemon(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, ended, err := awaitSocket(pair[0], 0); ended || err != nil {
		t.Errorf("socket open: %v, %v", ended, err)
	}

	unix.Close(pair[1])
	if _, ended, err := awaitSocket(pair[0], time.Minute); !ended || err != nil {
		t.Errorf("socket closed: %v, %v", ended, err)
	}

	unix.Close(pair[0])
	if _, ended, err := awaitSocket(1<<20, time.Minute); ended || err == nil { // no such descriptor
		t.Errorf("descriptor closed: %v, %v", ended, err)
	}
}
