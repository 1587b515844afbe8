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

func (s channelSleeper) Sleep(context.Context) {
	s <- "falls asleep"
	s <- "sleeps"
}

func (s channelSleeper) Wake() { s <- "wakes" }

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
	logind := suspendtest.Start(t)
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", logind.Address)
	ctx, cancel := context.WithCancel(t.Context())
	steps, watchErr := make(channelSleeper), make(chan error, 1)
	go func() { watchErr <- Watch(ctx, steps) }()

	expectStep := func(want string) {
		t.Helper()
		if step := receive(t, steps); step != want {
			t.Fatalf("the machine %s, want: it %s", step, want)
		}
	}

	for range 2 {
		lock := logind.NextLock()
		sendForeignWakeSignal(t, logind.Address)
		logind.Announce(true)
		expectStep("falls asleep")
		if lock.Released(10 * time.Millisecond) {
			t.Fatal("the machine sleeps before the others were told")
		}
		expectStep("sleeps")
		if !lock.Released(30 * time.Second) {
			t.Fatal("the lock is not released")
		}
		logind.Announce(false)
		expectStep("wakes")
	}

	logind.NextLock()
	cancel()
	if err := receive(t, watchErr); err != nil {
		t.Fatal(err)
	}
}

// NetworkManager ends the network when the script returns.
func TestNetworkStaysUntilTheSleeperIsReady(t *testing.T) {
	if _, err := exec.LookPath("busctl"); err != nil {
		t.Skip("busctl is missing: apt-get install systemd")
	}
	logind := suspendtest.Start(t)
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", logind.Address)
	steps, scriptErr := make(channelSleeper), make(chan error, 1)
	go Watch(t.Context(), steps)
	logind.NextLock()

	runScript := func() { scriptErr <- exec.CommandContext(t.Context(), "sh", "-c", NetworkScript).Run() }
	runScript()
	if receive(t, scriptErr) != nil || logind.Lists() > 0 {
		t.Fatal("the script fails or waits, although the machine stays awake")
	}

	logind.Announce(true)
	receive(t, steps)
	go runScript()
	for logind.Lists() < 3 {
		select {
		case err := <-scriptErr:
			t.Fatalf("the network goes first: %v", err)
		case <-time.After(10 * time.Millisecond):
		}
	}

	receive(t, steps)
	if err := receive(t, scriptErr); err != nil || logind.Lists() >= 50 {
		t.Errorf("the script has asked %d times: %v", logind.Lists(), err)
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
