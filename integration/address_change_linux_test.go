package integration

import (
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// All machines get new addresses while all are off, and one of them is in another network now. They find each other
// without a file being edited: by beacons in one network, and through a tracker between two. Then a running machine
// moves.
func TestPeersReconnectAfterAllAddressesChange(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{
		Net:  true,
		Env:  []string{"DFS_NO_BEACON=false"},
		Args: []string{"--listen", ":9001"},
	})

	for _, p := range c.Peers() {
		if code, _ := p.Terminate(); code != 0 {
			t.Fatalf("exit code %d", code)
		}
	}

	c.Route(1, 2)
	c.Isolate(3) // from the others' broadcasts: packets to it go through the router
	c.Peer(1).Move(1)
	tracker := c.Peer(2).Move(1)
	c.Peer(3).Move(2)

	start := time.Now()
	c.Peer(1).Up()
	c.Peer(2).Up()
	c.Peer(3).Up("--tracker", tracker)
	c.WaitHealthy()
	t.Logf("healthy again after %v", time.Since(start))
	awaitPeerList(t, c.Peer(1), "peer-2 nearby", func(out string) bool {
		return strings.Contains(out, "peer-2") && strings.Contains(out, tracker+":9001")
	}, "--nearby")

	start = time.Now()
	newAddress := c.Peer(2).Move(2) + ":9001"
	awaitPeerList(t, c.Peer(1), "peer 2 at "+newAddress, func(out string) bool {
		return strings.Contains(out, newAddress) && !strings.Contains(out, "away")
	})
	t.Logf("the others have the new address of a running peer after %v", time.Since(start))
}

// awaitPeerList waits until accept returns true for the output of `dfsctl peer list` on p.
func awaitPeerList(t *testing.T, p *harness.Peer, what string, accept func(out string) bool, args ...string) {
	t.Helper()
	for timeout := time.After(30 * time.Second); ; {
		out, _ := p.Ctl(append([]string{"peer", "list"}, args...)...)
		if accept(out) {
			return
		}
		select {
		case <-timeout:
			t.Fatalf("no %s: %s", what, out)
		case <-time.After(200 * time.Millisecond):
		}
	}
}
