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
		var peers []*testPeer
		joinZone := func(zone string) {
			change := []func(*Config){func(c *Config) { c.Zone = zone }}
			if len(peers) > 0 {
				change = append(change, peers[0].withNewToken())
			}
			peers = append(peers, startPeer(t, filepath.Join(dir, fmt.Sprint(zone, len(peers))), change...))
		}

		joinZone("house")
		joinZone("house")
		joinZone("garage")
		peers[0].waitUntil("three vote", func() bool { return peers[0].voterCount() == 3 })

		joinZone("office")
		for _, peer := range peers[2:] {
			peer.waitUntil("each zone has one voter", func() bool {
				status := peer.store.Group.Status()
				zones := map[string]bool{}
				for _, id := range status.Voters {
					m, _ := peer.roster.Member(id)
					zones[m.Zone] = true
				}
				return len(status.Voters) == 3 && len(zones) == 3
			})
		}

		peers[1].stop()
		peers[0].stop()
		peers[3].writeFile("without the house", testBlocks(8))
	})
}
