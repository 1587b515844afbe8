package suspend

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/godbus/dbus/v5"

	"dfs/cluster/suspend/suspendtest"
)

// channelSleeper sends each step to the test, and blocks until the test has received it.
type channelSleeper chan string

func (r channelSleeper) Sleep(context.Context) {
	r <- "falls asleep"
	r <- "sleeps"
}

func (r channelSleeper) Wake() { r <- "wakes" }

func receive[T any](t *testing.T, c <-chan T) T {
	t.Helper()
	select {
	case x := <-c:
		return x
	case <-time.After(30 * time.Second):
		t.Fatal("nothing happened")
		panic("unreachable")
	}
}

// The machine falls asleep only after the others were told, and that works again after it woke. Only logind counts.
func TestSuspensionWaitsForTheSleeper(t *testing.T) {
	l := suspendtest.Start(t)
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", l.Address)
	ctx, cancel := context.WithCancel(t.Context())
	steps, ended := make(channelSleeper), make(chan error, 1)
	go func() { ended <- Watch(ctx, steps) }()

	expect := func(want string) {
		t.Helper()
		if what := receive(t, steps); what != want {
			t.Fatalf("the machine %s, want: it %s", what, want)
		}
	}

	for range 2 {
		held := l.NextLock()
		sendForeignWakeSignal(t, l.Address)
		l.Announce(true)
		expect("falls asleep")
		if held.Released(10 * time.Millisecond) {
			t.Fatal("the machine sleeps before the others were told")
		}
		expect("sleeps")
		if !held.Released(30 * time.Second) {
			t.Fatal("the lock is not released")
		}
		l.Announce(false)
		expect("wakes")
	}

	l.NextLock()
	cancel()
	if err := receive(t, ended); err != nil {
		t.Fatal(err)
	}
}

// NetworkManager ends the network when the script returns.
func TestNetworkStaysUntilTheSleeperIsReady(t *testing.T) {
	if _, err := exec.LookPath("busctl"); err != nil {
		t.Skip("busctl is missing: apt-get install systemd")
	}
	l := suspendtest.Start(t)
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", l.Address)
	steps, ended := make(channelSleeper), make(chan error, 1)
	go Watch(t.Context(), steps)
	l.NextLock()

	script := func() { ended <- exec.CommandContext(t.Context(), "sh", "-c", NetworkScript).Run() }
	script()
	if receive(t, ended) != nil || l.Lists() > 0 {
		t.Fatal("the script fails or waits, although the machine stays awake")
	}

	l.Announce(true)
	receive(t, steps)
	go script()
	for l.Lists() < 3 {
		select {
		case err := <-ended:
			t.Fatalf("the network goes first: %v", err)
		case <-time.After(10 * time.Millisecond):
		}
	}

	receive(t, steps)
	if err := receive(t, ended); err != nil || l.Lists() >= 50 {
		t.Errorf("the script has asked %d times: %v", l.Lists(), err)
	}
}

// sendForeignWakeSignal sends logind's signal from another connection, and returns when the bus has passed it on.
func sendForeignWakeSignal(t *testing.T, address string) {
	t.Helper()
	other, err := dbus.Connect(address)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err = other.Emit("/org/freedesktop/login1", manager+"."+signal, false); err == nil {
		err = other.BusObject().Call("org.freedesktop.DBus.GetId", 0).Err
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestWatchFailsWithoutBus(t *testing.T) {
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+t.TempDir()+"/none")
	if err := Watch(t.Context(), make(channelSleeper)); err == nil {
		t.Fatal("there is no bus")
	}
}
