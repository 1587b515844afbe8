package suspend

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/godbus/dbus/v5"
)

// fakeLogind is the part of systemd-logind that Watch uses. It hands out locks and notices when they are closed.
type fakeLogind struct{ held chan lock }

// lock is a pipe. Reading ends when nobody has its other end open.
type lock struct{ ours, theirs *os.File }

func (l fakeLogind) Inhibit(what, _, _, mode string) (dbus.UnixFD, *dbus.Error) {
	if what != "sleep" || mode != "delay" {
		return 0, dbus.MakeFailedError(os.ErrInvalid)
	}
	ours, theirs, err := os.Pipe()
	if err != nil {
		return 0, dbus.MakeFailedError(err)
	}
	fd := dbus.UnixFD(theirs.Fd()) // before the test may close the file
	l.held <- lock{ours, theirs}
	return fd, nil
}

// recorder goes on after each step has been read.
type recorder chan string

func (r recorder) Sleep(context.Context) {
	r <- "falls asleep"
	r <- "sleeps"
}

func (r recorder) Wake() { r <- "wakes" }

// bus starts a D-Bus daemon of its own and returns its address.
func bus(t *testing.T) string {
	t.Helper()
	if _, err := exec.LookPath("dbus-daemon"); err != nil {
		t.Skip("there is no dbus-daemon")
	}
	cmd := exec.Command("dbus-daemon", "--session", "--nofork", "--print-address=1", "--address=unix:dir="+t.TempDir())
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	line, _, err := bufio.NewReader(out).ReadLine()
	if err != nil {
		t.Fatal(err)
	}
	return string(line)
}

func next[T any](t *testing.T, c <-chan T) T {
	t.Helper()
	select {
	case x := <-c:
		return x
	case <-time.After(30 * time.Second):
		t.Fatal("nothing happened")
		panic("unreachable")
	}
}

// The machine falls asleep only after the others were told, and that works again after it woke.
func TestSuspensionWaitsForTheSleeper(t *testing.T) {
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", bus(t))
	system, err := dbus.ConnectSystemBus()
	if err != nil {
		t.Fatal(err)
	}
	defer system.Close()
	l := fakeLogind{held: make(chan lock, 1)}
	if err := system.Export(l, "/org/freedesktop/login1", manager); err != nil {
		t.Fatal(err)
	}
	if _, err := system.RequestName(logind, 0); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	told, ended := make(recorder), make(chan error, 1)
	go func() { ended <- Watch(ctx, told) }()
	expect := func(want string) {
		t.Helper()
		if what := next(t, told); what != want {
			t.Fatalf("the machine %s, want: it %s", what, want)
		}
	}
	emit := func(falls bool) {
		t.Helper()
		if err := system.Emit("/org/freedesktop/login1", manager+"."+signal, falls); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		held := next(t, l.held)
		emit(true)
		expect("falls asleep")
		held.theirs.Close() // Watch has its own by now
		_ = held.ours.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		if _, err := held.ours.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the machine sleeps before the others were told: %v", err)
		}
		expect("sleeps")
		_ = held.ours.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := held.ours.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Fatalf("the lock is not released: %v", err)
		}
		emit(false)
		expect("wakes")
	}
	next(t, l.held)
	cancel()
	if err := next(t, ended); err != nil {
		t.Fatal(err)
	}
}

func TestNoBus(t *testing.T) {
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+t.TempDir()+"/none")
	if err := Watch(t.Context(), make(recorder)); err == nil {
		t.Fatal("there is no bus")
	}
}
