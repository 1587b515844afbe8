package integration

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// A removed server boots while the desktop is off, and takes a file before it learns of its removal.
func TestRemovedServerPutsDriveAsideAndJoinsAgain(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	server, desktop := c.Peer(1), c.Peer(2)

	wantLeave := func(code int, text string, flags ...string) {
		t.Helper()
		out, got := server.Dfsd("leave", flags...)
		if got != code || !strings.Contains(out, text) || strings.Contains(out, "/before") {
			t.Fatalf("leave %v: %d %s; want %d and %q", flags, got, out, code, text)
		}
	}

	harness.Shell(t, server.Mount, "seq 9999 >before; sync before")
	wantLeave(4, "next: omit --put-aside", "--put-aside", "--yes")

	server.Kill()
	recoverAlone(t, desktop)
	removeDeadPeer(t, desktop, server.Name())

	desktop.Terminate()
	server.Restart()
	harness.Shell(t, server.Mount, "seq 9999 >apart")
	desktop.Restart()
	waitUntil(t, "it learns of its removal", func() bool {
		out, _ := server.Ctl("events")
		return strings.Contains(out, "has removed this peer") && strings.Contains(out, "dfsd setup")
	})

	if err := os.WriteFile(server.Path("apart"), nil, 0o644); !errors.Is(err, syscall.EROFS) {
		t.Errorf("a write: %v", err)
	}
	for _, command := range [][]string{
		{"snapshot", "create", server.Mount}, {"token", "create"}, {"trash", "empty", server.Mount, "--yes"},
	} {
		if out, code := server.Ctl(command...); code == 0 || !strings.Contains(out, "was removed from the drive") {
			t.Errorf("%v: %d %s", command, code, out)
		}
	}

	wantLeave(4, "--put-aside")
	wantLeave(4, `"/apart"`, "--put-aside")
	harness.Shell(t, server.Mount, "cmp before apart")
	wantLeave(0, `"/apart"`, "--put-aside", "--yes")
	server.WaitExitCode()
	wantLeave(3, "has no drive", "--put-aside", "--yes")

	server.Join(desktop.Token())
	harness.Shell(t, t.TempDir(), `"$0" salvage "$1"/old-drives/* --to saved && cmp saved/apart "$2"`,
		harness.Program("dfsd"), server.Data, server.Path("before"))
	wantLeave(0, "--put-aside", "--yes") // it advises that, because rm -r would take the old drive along
	server.MarkRemoved()
	server.WaitExitCode()

	// Each drive has a lock of its own.
	harness.Shell(t, t.TempDir(), `set -e; umask 077; head -c 32 /dev/urandom >key
		"$0" lock --unlock-file key --data "$1" 2>warning
		grep 'dfsd lock --data .*/old-drives/' warning
		"$0" lock --unlock-file key --data "$1"/old-drives/*
		"$0" lock --unlock-file key --data "$1" 2>warning
		test ! -s warning
		"$0" salvage "$1"/old-drives/* --to saved`, harness.Program("dfsd"), server.Data)
	wantLeave(0, "until you run dfsd lock", "--put-aside", "--yes")
}

// The server knows the other peer as a user, whose own drive says that the server is no member.
func TestOnlyAnAdminsRemovalStopsAServer(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	server, other := c.Peer(1), c.Peer(2)
	if out, code := server.Ctl("peer", "role", other.Name(), "user"); code != 0 {
		t.Fatal(out)
	}

	server.Freeze()
	recoverAlone(t, other)
	removeDeadPeer(t, other, server.Name())
	server.Thaw()
	waitUntil(t, "it hears of the removal", func() bool {
		return strings.Contains(server.Status().Cluster.Reason, "has removed this peer")
	})
	server.WaitReady()
	must(t, os.WriteFile(server.Path("file"), nil, 0o644))
}
