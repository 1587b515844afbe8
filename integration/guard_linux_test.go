package integration

import (
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
)

// The guard of a mount is killed, and the daemon starts another one. When the daemon is frozen later, its kernel gives
// no stale answer, as with the first guard.
func TestKilledGuardIsReplaced(t *testing.T) {
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(2)
	firstGuard := p.Guard()
	if firstGuard == 0 {
		t.Fatal("the mount has no guard")
	}

	if err := syscall.Kill(firstGuard, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}

	killTime := time.Now()
	for p.Guard() == 0 || p.Guard() == firstGuard || p.CountInLog("the mount has a guard again") == 0 {
		if time.Since(killTime) > 30*time.Second {
			t.Fatal("no other guard was started")
		}
		sleep(5 * time.Millisecond)
	}
	t.Logf("another guard was at work after %v", time.Since(killTime).Round(time.Millisecond))

	probe := newStalenessProbe(t, p, c.Peer(1), leaderStallLimit)
	probe.cacheAndWatch()
	p.FreezeDaemon()
	probe.changeFiles()
	sleep(time.Second)
	p.Thaw()
	probe.verifyAndStop()
	p.WaitReady()
	c.WaitHealthy()

	if n := p.CountInLog("the guard of the mount ended"); n != 1 {
		t.Errorf("%d guards ended", n)
	}
}
