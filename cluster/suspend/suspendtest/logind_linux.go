package suspendtest

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/godbus/dbus/v5"
)

const (
	busName          = "org.freedesktop.login1"
	managerInterface = busName + ".Manager"
	objectPath       = "/org/freedesktop/login1"
)

// Logind hands out locks, and notices when they are closed.
type Logind struct {
	Address string // for DBUS_SYSTEM_BUS_ADDRESS

	t        *testing.T
	conn     *dbus.Conn
	newLocks chan InhibitorLock

	mu        sync.Mutex
	preparing bool
	locks     map[InhibitorLock]inhibitor
	listCalls int
}

// inhibitor is an entry of ListInhibitors, see org.freedesktop.login1(5).
type inhibitor struct {
	What, Who, Why, Mode string
	UID, PID             uint32
}

// InhibitorLock is a pipe. Reading ends when nobody has its other end open.
type InhibitorLock struct{ ours, theirs *os.File }

// Start starts a Logind that ends with the test.
func Start(t *testing.T) *Logind {
	t.Helper()
	l := &Logind{Address: Bus(t), t: t, newLocks: make(chan InhibitorLock, 16), locks: map[InhibitorLock]inhibitor{}}
	var err error
	l.conn, err = dbus.Connect(l.Address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.conn.Close() })

	if err := errors.Join(
		l.conn.ExportMethodTable(map[string]any{"Inhibit": l.inhibit, "ListInhibitors": l.listInhibitors},
			objectPath, managerInterface),
		l.conn.ExportMethodTable(map[string]any{"Get": l.getProperty}, objectPath, "org.freedesktop.DBus.Properties"),
	); err != nil {
		t.Fatal(err)
	}
	if _, err := l.conn.RequestName(busName, 0); err != nil {
		t.Fatal(err)
	}
	return l
}

// Bus starts a D-Bus daemon of its own and returns its address.
func Bus(t *testing.T) string {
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

func (l *Logind) inhibit(what, who, why, mode string) (dbus.UnixFD, *dbus.Error) {
	if what != "sleep" || mode != "delay" {
		return 0, dbus.MakeFailedError(os.ErrInvalid)
	}
	ours, theirs, err := os.Pipe()
	if err != nil {
		return 0, dbus.MakeFailedError(err)
	}

	fd := dbus.UnixFD(theirs.Fd()) // before the test may close the file
	l.mu.Lock()
	l.locks[InhibitorLock{ours, theirs}] = inhibitor{What: what, Who: who, Why: why, Mode: mode}
	l.mu.Unlock()
	l.newLocks <- InhibitorLock{ours, theirs}
	return fd, nil
}

func (l *Logind) listInhibitors() (inhibitors []inhibitor, _ *dbus.Error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.listCalls++
	for lock, i := range l.locks {
		if !lock.Released(time.Millisecond) {
			inhibitors = append(inhibitors, i)
		}
	}
	return inhibitors, nil
}

// Lists counts the calls of ListInhibitors.
func (l *Logind) Lists() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.listCalls
}

func (l *Logind) getProperty(iface, name string) (dbus.Variant, *dbus.Error) {
	if iface != managerInterface || name != "PreparingForSleep" {
		return dbus.Variant{}, dbus.MakeFailedError(os.ErrInvalid)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return dbus.MakeVariant(l.preparing), nil
}

// NextLock waits until a watcher takes a lock, which it does at its start and after it has woken.
func (l *Logind) NextLock() (lock InhibitorLock) {
	l.t.Helper()
	select {
	case lock = <-l.newLocks:
	case <-time.After(time.Minute):
		l.t.Fatal("nobody takes a lock")
	}
	return lock
}

// Announce tells the watchers that the machine falls asleep, or that it is awake.
func (l *Logind) Announce(sleep bool) {
	l.t.Helper()
	l.mu.Lock()
	l.preparing = sleep
	l.mu.Unlock()
	if err := l.conn.Emit(objectPath, managerInterface+".PrepareForSleep", sleep); err != nil {
		l.t.Fatal(err)
	}
}

// Released reports whether the lock is given up in time. Call it only after its watcher has reacted to Announce,
// because the lock may still be on its way before that.
func (l InhibitorLock) Released(within time.Duration) bool {
	l.theirs.Close()
	_ = l.ours.SetReadDeadline(time.Now().Add(within))
	_, err := l.ours.Read(make([]byte, 1))
	return errors.Is(err, io.EOF)
}
