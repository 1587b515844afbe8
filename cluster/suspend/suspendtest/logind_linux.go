package suspendtest

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/godbus/dbus/v5"
)

const (
	name    = "org.freedesktop.login1"
	manager = name + ".Manager"
	object  = "/org/freedesktop/login1"
)

// Logind hands out locks, and notices when they are closed.
type Logind struct {
	Address string // for DBUS_SYSTEM_BUS_ADDRESS

	t    *testing.T
	conn *dbus.Conn
	held chan Lock
}

// Lock is a pipe. Reading ends when nobody has its other end open.
type Lock struct{ ours, theirs *os.File }

// Start starts a Logind that ends with the test.
func Start(t *testing.T) *Logind {
	t.Helper()
	l := &Logind{Address: bus(t), t: t, held: make(chan Lock, 16)}
	var err error
	if l.conn, err = dbus.Connect(l.Address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.conn.Close() })
	if err := l.conn.ExportMethodTable(map[string]any{"Inhibit": l.inhibit}, object, manager); err != nil {
		t.Fatal(err)
	}
	if _, err := l.conn.RequestName(name, 0); err != nil {
		t.Fatal(err)
	}
	return l
}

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

func (l *Logind) inhibit(what, _, _, mode string) (dbus.UnixFD, *dbus.Error) {
	if what != "sleep" || mode != "delay" {
		return 0, dbus.MakeFailedError(os.ErrInvalid)
	}
	ours, theirs, err := os.Pipe()
	if err != nil {
		return 0, dbus.MakeFailedError(err)
	}
	fd := dbus.UnixFD(theirs.Fd()) // before the test may close the file
	l.held <- Lock{ours, theirs}
	return fd, nil
}

// NextLock waits until a watcher takes a lock, which it does at its start and after it has woken.
func (l *Logind) NextLock() (held Lock) {
	l.t.Helper()
	select {
	case held = <-l.held:
	case <-time.After(time.Minute):
		l.t.Fatal("nobody takes a lock")
	}
	return held
}

// Announce tells the watchers that the machine falls asleep, or that it is awake.
func (l *Logind) Announce(sleep bool) {
	l.t.Helper()
	if err := l.conn.Emit(object, manager+".PrepareForSleep", sleep); err != nil {
		l.t.Fatal(err)
	}
}

// Released reports whether the lock is given up in time. Call it only after its watcher has reacted to Announce,
// because the lock may still be on its way before that.
func (l Lock) Released(within time.Duration) bool {
	l.theirs.Close()
	_ = l.ours.SetReadDeadline(time.Now().Add(within))
	_, err := l.ours.Read(make([]byte, 1))
	return errors.Is(err, io.EOF)
}
