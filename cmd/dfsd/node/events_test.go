package node

import (
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// countEvents returns how often this peer lists a shared event of a kind.
func (peer *testPeer) countEvents(kind, text string) (n int) {
	doc, err := peer.Events(peer.t.Context(), 0)
	must(peer.t, err)
	for _, e := range doc.Events {
		if e.Kind == kind && strings.Contains(e.Text, text) && e.Number > 0 {
			n++
		}
	}
	return n
}

func TestEventsReachAllPeersAndSurviveRestarts(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"), withShortGrace)
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken(), withShortGrace)
		c := startPeer(t, filepath.Join(dir, "c"), a.withNewToken(), withShortGrace)
		a.waitUntil("all is well", a.isHealthy)
		for _, name := range []string{"f", "g", "h", "i", "j", "k"} {
			c.writeFile(name, testBlocks(7))
		}

		b.events.Add("disk", "its disk is nearly full")
		for _, peer := range []*testPeer{a, b, c} {
			peer.waitUntil("it is told of b's disk", func() bool {
				return peer.countEvents("disk", "nearly full") == 1
			})
		}

		a.waitUntil("all is well", a.isHealthy)
		// On a busy machine c may have been silent for a second.
		earlierCount := a.countEvents("peer away", "c has been offline")
		c.stop()
		for _, peer := range []*testPeer{a, b} {
			peer.waitUntil("it is told of c", func() bool {
				return peer.countEvents("peer away", "c has been offline") == earlierCount+1
			})
			peer.waitUntil("it is told of the end of the repair",
				func() bool { return peer.countEvents("repair done", "copies again") > 0 })
		}

		b.stop()
		b = startPeer(t, b.dataDir, withShortGrace)
		b.waitUntil("it still knows", func() bool {
			return b.countEvents("disk", "nearly full") == 1 &&
				b.countEvents("peer away", "c has been offline") == earlierCount+1
		})
	})
}

func TestBurstOfRotEventsIsSharedAsOne(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		for range 500 {
			a.events.Add("replica rotten", "1 blocks")
		}
		a.events.Add("peer away", "b")
		a.events.Add("peer away", "c")
		a.events.Add("last", "")

		a.waitUntil("the last one is told", func() bool { return a.countEvents("last", "") == 1 })
		if n := a.countEvents("replica rotten", ""); n != 1 {
			t.Errorf("%d are told", n)
		}
		if n := a.countEvents("peer away", ""); n != 2 {
			t.Errorf("%d of two deaths at once are told", n)
		}
	})
}
