package node

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/testenv"
)

func TestStatusAndEventsPromiseOnlyPossibleRepairs(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	for _, c := range []struct {
		name    string
		third   func(*Config) // nil: there is no third peer
		files   int
		problem string
	}{
		{"two peers", nil, 2, "too few peers"},
		{"two peers without extents", nil, 0, "too few peers"},
		{"a third that stores nothing", func(c *Config) { c.NoStore = true }, 2, "too few peers"},
		{"three peers", func(*Config) {}, 2, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			runOnFakeClock(t, func(t *testing.T) {
				dir := t.TempDir()
				a := startPeer(t, filepath.Join(dir, "a"), withShortGrace)
				b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken(), withShortGrace)
				for i := range c.files {
					b.writeFile(strconv.Itoa(i), testBlocks(7))
				}
				if c.third != nil {
					startPeer(t, filepath.Join(dir, "c"), a.withNewToken(), withShortGrace, c.third)
				}
				a.waitUntil("all is well", a.isHealthy)

				b.stop()
				a.waitUntil("the grace time is over", func() bool {
					return a.countEvents("peer away", "b has been offline") > 0
				})
				repairPossible := c.problem == ""
				if promised := a.countEvents("peer away", "is re-replicated") > 0; promised != repairPossible ||
					a.countEvents("peer away", c.problem) == 0 {
					t.Errorf("events: %+v", a.events.Since(0))
				}

				a.waitUntil("repair can do no more", func() bool { return a.underReplicatedBytes() == 0 })
				peers := a.mustStatus().Peers
				p := peers[slices.IndexFunc(peers, func(p admin.PeerStatus) bool { return p.Name == "b" })]
				if p.RepairDone != repairPossible || !strings.Contains(p.RepairProblem, c.problem) {
					t.Errorf("status: %+v", p)
				}
			})
		})
	}
}
