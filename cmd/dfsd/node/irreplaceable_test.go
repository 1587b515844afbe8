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

func TestOnlyPossibleRepairsArePromised(t *testing.T) {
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
			onFakeClock(t, func(t *testing.T) {
				dir := t.TempDir()
				a := up(t, filepath.Join(dir, "a"), impatient)
				b := up(t, filepath.Join(dir, "b"), a.token(), impatient)
				for i := range c.files {
					b.write(strconv.Itoa(i), content(7))
				}
				if c.third != nil {
					up(t, filepath.Join(dir, "c"), a.token(), impatient, c.third)
				}
				a.until("all is well", a.healthy)

				b.stop()
				a.until("the grace time is over", func() bool { return a.told("peer away", "b has been away") > 0 })
				possible := c.problem == ""
				if promised := a.told("peer away", "made elsewhere") > 0; promised != possible ||
					a.told("peer away", c.problem) == 0 {
					t.Errorf("events: %+v", a.events.Since(0))
				}

				a.until("repair can do no more", func() bool { return a.below() == 0 })
				peers := a.status().Peers
				p := peers[slices.IndexFunc(peers, func(p admin.PeerStatus) bool { return p.Name == "b" })]
				if p.RepairDone != possible || !strings.Contains(p.RepairProblem, c.problem) {
					t.Errorf("status: %+v", p)
				}
			})
		})
	}
}
