package node

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/cluster"
)

func TestStatusNamesAWrongClock(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		var offset atomic.Int64
		withSkewedClock := func(c *Config) {
			c.Machine.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		}
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		c := startPeer(t, filepath.Join(dir, "c"), a.withNewToken(), withSkewedClock)
		a.waitUntil("all is well", a.isHealthy)

		expectClockProblem := func(peer *testPeer, want string) admin.Status {
			t.Helper()
			time.Sleep(5 * time.Second)
			status, err := peer.Status(t.Context())
			if err != nil || status.Cluster.ClockProblem != want {
				t.Errorf("%s says %q, want %q: %v", peer.cfg.Name, status.Cluster.ClockProblem, want, err)
			}
			return status
		}

		offset.Store(int64(-2 * time.Hour))
		if status := expectClockProblem(a,
			"the clock of c is 2h0m0s behind that of a"); status.Cluster.Health != admin.Healthy {
			t.Errorf("the drive is %s: %s", status.Cluster.Health, status.Cluster.Reason)
		}
		expectClockProblem(c, "the clock of c is 2h0m0s behind those of the other peers")
		offset.Store(int64(59 * time.Second))
		expectClockProblem(a, "")

		// No status is requested before c stops.
		offset.Store(int64(-time.Hour))
		c.writeFile("first", testBlocks(1))
		time.Sleep(10 * time.Second)
		c.writeFile("second", testBlocks(1))
		c.stop()
		b.waitUntil("c is away", b.seesInState(c, cluster.Dead))
		expectClockProblem(b, "the clock of c is 1h0m0s behind that of b")
	})
}
