package integration

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/suspend/suspendtest"
	"dfs/integration/harness"
)

// logind announces two suspensions of a laptop, and both fail. During the second one the server does not answer.
//
// The test runs alone. A process that another test starts would inherit logind's lock, and keep it while it waits to
// close an inherited file on the frozen server.
func TestSuspendEndsWaitingCalls(t *testing.T) {
	harness.NeedFUSE(t)
	for _, policy := range []string{"fail", "read", "wait"} {
		t.Run(policy, func(t *testing.T) { checkSuspend(t, policy) })
	}
}

func checkSuspend(t *testing.T, policy string) {
	logind := suspendtest.Start(t)
	env := []string{"DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + t.TempDir() + "/none"}
	c := harness.Start(t, 1, harness.Options{Env: env})
	env[0] = "DBUS_SYSTEM_BUS_ADDRESS=" + logind.Address
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--when-cut-off", policy, "--cut-off-after", "10m")
	delayLock := logind.NextLock()

	suspend := func(round int) {
		logind.Announce(true)
		waitUntil(t, "the laptop prepares", func() bool { return laptop.CountInLog("about to be suspended") == round })
		if !delayLock.Released(time.Minute) {
			t.Fatal("the laptop delays the suspension")
		}
	}
	wake := func() {
		logind.Announce(false)
		delayLock = logind.NextLock()
	}

	openFile := func(p *harness.Peer, name string) *os.File {
		f, err := os.OpenFile(p.Path(name), os.O_RDWR|os.O_CREATE, 0o644)
		must(t, err)
		t.Cleanup(func() { f.Close() })
		return f
	}

	startCall := func(call func() error) (wantResult func(error)) {
		done := make(chan error, 1)
		go func() { done <- call() }()
		return func(want error) {
			t.Helper()
			waitUntil(t, "the call returns", func() bool { return len(done) > 0 })
			if err := <-done; !errors.Is(err, want) {
				t.Fatalf("the call returns %v, want %v", err, want)
			}
		}
	}

	readText := func() string {
		got, err := os.ReadFile(server.Path("text"))
		must(t, err)
		return string(got)
	}

	must(t, os.WriteFile(server.Path("text"), nil, 0o644))
	file := openFile(laptop, "text")
	holder := int(openFile(server, "lock").Fd())
	waiter := int(openFile(laptop, "lock").Fd())
	must(t, unix.Flock(holder, unix.LOCK_EX))
	_, err := file.WriteString("one")
	must(t, err)

	suspend(1)
	if readText() != "one" && laptop.CountInLog("some changes stay on this machine") == 0 {
		t.Error("the open file was not flushed")
	}
	wake()

	takeLock := func() error { return unix.Flock(waiter, unix.LOCK_EX) }
	wantLockResult := startCall(takeLock)
	must(t, file.Sync())
	_, err = file.WriteString(" two")
	must(t, err)

	server.Freeze()
	defer server.Thaw()
	wantSyncResult := startCall(file.Sync)
	suspend(2)
	if policy != "wait" {
		wantLockResult(unix.ENOLCK)
		wantSyncResult(unix.EIO)
		startCall(takeLock)(unix.ENOLCK) // a call between the announcement and the freeze
	}

	wake()
	if policy != "wait" {
		wantLockResult, wantSyncResult = startCall(takeLock), startCall(file.Sync)
	}
	server.Thaw()
	wantSyncResult(nil)
	must(t, unix.Flock(holder, unix.LOCK_UN))
	wantLockResult(nil)
	if got := readText(); got != "one two" {
		t.Errorf("the server has %q", got)
	}
}
