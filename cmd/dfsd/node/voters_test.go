package node

import (
	"fmt"
	"path/filepath"
	"testing"

	"dfs/net/testenv"
)

// Three peers vote before the fourth has joined. Afterwards the drive survives the loss of the house.
func TestVotersSpreadOverZones(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		var all []*testPeer
		join := func(zone string) {
			change := []func(*Config){func(c *Config) { c.Zone = zone }}
			if len(all) > 0 {
				change = append(change, all[0].withNewToken())
			}
			all = append(all, startPeer(t, filepath.Join(dir, fmt.Sprint(zone, len(all))), change...))
		}

		join("house")
		join("house")
		join("garage")
		all[0].waitUntil("three vote", func() bool { return all[0].voterCount() == 3 })

		join("office")
		for _, l := range all[2:] {
			l.waitUntil("each zone has one voter", func() bool {
				st := l.store.Group.Status()
				zones := map[string]bool{}
				for _, id := range st.Voters {
					m, _ := l.roster.Member(id)
					zones[m.Zone] = true
				}
				return len(st.Voters) == 3 && len(zones) == 3
			})
		}

		all[1].stop()
		all[0].stop()
		all[3].writeFile("without the house", testBlocks(8))
	})
}
