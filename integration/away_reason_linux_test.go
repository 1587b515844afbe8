package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/suspend/suspendtest"
	"dfs/integration/harness"
)

// awaitAwayReason waits until observer reports the named peer as away for the given reason.
func awaitAwayReason(t *testing.T, observer *harness.Peer, name, reason string) {
	t.Helper()
	waitUntil(t, name+" is away for the reason "+reason, func() bool {
		st, _ := observer.Admin.Status(t.Context())
		for _, p := range st.Peers {
			if p.Name == name && p.State == "dead" && p.AwayReason == reason {
				return true
			}
		}
		return false
	})
}

func TestStatusReportsFailedDataDisk(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	disk := harness.NewLoopDisk(t, "ext4", 2<<30)
	dirs := []string{t.TempDir(), t.TempDir(), disk.Dir, t.TempDir()}
	c := harness.Start(t, 3, harness.Options{
		Args:   []string{"--plane", "off"},
		DataOf: func(n int) string { return filepath.Join(dirs[n-1], "data") },
	})
	p, server := c.Peer(1), c.Peer(3)
	desktop := c.AddWithFlags("--no-store")
	desktop.Terminate()

	disk.CutPower(t)
	must(t, writeSynced(p.Path("file"), seededBytes(1, 100_000)))
	server.AwaitExit()
	if server.CountInLog("permission denied") > 0 || server.CountInLog("has failed") == 0 {
		t.Error("the server's log does not blame its disk")
	}
	awaitAwayReason(t, p, "peer-3", admin.AwayDiskFailed)
	if out, _ := p.Ctl("status"); !strings.Contains(out, "peer-3 is away (its data disk has failed)") {
		t.Errorf("the status says:\n%s", out)
	}
	if out, code := server.Dfsd("doctor"); code != 6 || !strings.Contains(out, "has failed (input/output error)") ||
		strings.Contains(out, "permission") {
		t.Errorf("the doctor ends with %d:\n%s", code, out)
	}

	desktop.Restart() // it has missed the notice
	awaitAwayReason(t, desktop, "peer-3", admin.AwayDiskFailed)

	disk.Replug(t)
	server.Restart()
	c.WaitHealthy()
	server.Kill()
	awaitAwayReason(t, p, "peer-3", "")
}

func TestStatusTellsWhyAPeerIsAway(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}})
	server := c.Peer(1)
	desktop := c.AddWithFlags("--no-store")
	mustCtl(t, server, "peer", "role", desktop.Name(), "user")

	desktop.Terminate()
	awaitAwayReason(t, server, "peer-2", admin.AwayStopped)
	if out, _ := server.Ctl("status"); !strings.Contains(out, "peer-2 is offline because it was stopped") {
		t.Errorf("the status says:\n%s", out)
	}

	desktop.Restart()
	desktop.Kill()
	awaitAwayReason(t, server, "peer-2", "")

	desktop.Restart()
	server.Terminate()
	awaitAwayReason(t, desktop, "peer-1", admin.AwayStopped)
	server.Restart()
	c.WaitHealthy()

	must(t, os.Rename(filepath.Join(server.Data, "identity"), filepath.Join(server.Data, "moved")))
	awaitAwayReason(t, desktop, "peer-1", admin.AwayDataMissing) // nothing can be logged without the only voter
}

// The test runs alone, like TestSuspendEndsWaitingCalls.
func TestStatusReportsSleepingPeer(t *testing.T) {
	harness.NeedFUSE(t)
	logind := suspendtest.Start(t)
	env := []string{"DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + t.TempDir() + "/none"}
	c := harness.Start(t, 1, harness.Options{Env: env, Args: []string{"--plane", "off"}})
	env[0] = "DBUS_SYSTEM_BUS_ADDRESS=" + logind.Address
	laptop := c.AddWithFlags("--no-store")

	delayLock := logind.NextLock()
	logind.Announce(true)
	if !delayLock.Released(time.Minute) {
		t.Fatal("the laptop delays the suspension")
	}
	laptop.Freeze()
	defer laptop.Thaw()
	awaitAwayReason(t, c.Peer(1), "peer-2", admin.AwayAsleep)
}
