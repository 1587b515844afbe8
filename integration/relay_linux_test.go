package integration

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// natCluster is a cluster in which only some machines can be dialled.
type natCluster struct {
	*harness.Cluster
	t         *testing.T
	behind    map[int]harness.DialBarrier
	fileCount int
}

func startNATCluster(t *testing.T, n int, behind map[int]harness.DialBarrier) *natCluster {
	c := harness.Start(t, n, harness.Options{Net: true, Copies: 3, DialBarriers: behind})
	return &natCluster{Cluster: c, t: t, behind: behind}
}

// checkAllMounts writes a file on each mount and reads it on all. So every peer gets blocks from each other one.
func (c *natCluster) checkAllMounts() {
	c.t.Helper()
	start := time.Now()
	for i, p := range c.Peers() {
		c.fileCount++
		name := fmt.Sprintf("file-%d", c.fileCount)
		data := seededBytes(uint64(c.fileCount), 300_000)
		if err := os.WriteFile(p.Path(name), data, 0o644); err != nil {
			c.t.Fatalf("write on mount %d: %v", i+1, err)
		}
		for k, q := range c.Peers() {
			if got, err := os.ReadFile(q.Path(name)); err != nil || !bytes.Equal(got, data) {
				c.t.Errorf("mount %d reads %d bytes that were written on mount %d, %v", k+1, len(got), i+1, err)
			}
		}
	}
	c.t.Logf("%d files written and read everywhere in %v", len(c.Peers()), time.Since(start))
}

// awaitLinks waits until every peer reaches all others over the best possible kind of link.
func (c *natCluster) awaitLinks() {
	c.t.Helper()
	for i, p := range c.Peers() {
		want, got := map[string]string{}, map[string]string{}
		for k := range c.Peers() {
			linkKind := "direct"
			switch {
			case k == i:
				linkKind = ""
			case c.behind[k+1] != 0 && c.behind[i+1] != 0:
				linkKind = "relayed"
			case c.behind[k+1] != 0:
				linkKind = "inbound"
			}
			want[fmt.Sprintf("peer-%d", k+1)] = linkKind
		}

		for deadline := time.Now().Add(20 * time.Second); ; sleep(50 * time.Millisecond) {
			for _, q := range p.Status().Peers {
				got[q.Name] = q.Link
			}
			if maps.Equal(got, want) {
				break
			}
			if time.Now().After(deadline) {
				c.t.Errorf("peer %d has the links %v, want %v", i+1, got, want)
				break
			}
		}
	}
}

// A machine behind a NAT and one behind a closed firewall are full members, also after the only machine that all can
// dial has crashed. The long form restarts the machines in every order.
func TestPeersBehindNATAndFirewallAreFullMembers(t *testing.T) {
	harness.Parallel(t)
	c := startNATCluster(t, 3, map[int]harness.DialBarrier{2: harness.NAT, 3: harness.Firewall})
	c.checkAllMounts()
	c.awaitLinks()

	for i := range 6 { // peer 1 passes larger puts on as a holder, which is not counted as relayed
		must(t, os.WriteFile(c.Peer(2+i%2).Path(fmt.Sprint("small-", i)), seededBytes(uint64(i), 100_000), 0o644))
	}
	if i, err := c.Peer(1).Admin.PeerInfo(t.Context(), "peer-2"); err != nil || i.Relayed < 300_000 {
		t.Errorf("relayed for peer 2: %+v, %v", i, err)
	}

	for i, p := range c.Peers() {
		if warning := p.Status().Cluster.NextFailure; !strings.Contains(warning, "the others") ||
			!strings.Contains(warning, "peer-1") {
			t.Errorf("peer %d does not warn that all depend on peer 1: %s", i+1, warning)
		}
	}

	c.Peer(1).Kill()
	c.Peer(1).Restart()
	c.checkAllMounts()
	c.awaitLinks()

	if !harness.Soak() {
		return
	}
	for _, order := range [][]int{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}} {
		for _, stop := range []func(*harness.Peer){(*harness.Peer).Kill, func(p *harness.Peer) { p.Terminate() }} {
			for _, i := range slices.Backward(order) {
				stop(c.Peer(i))
			}
			for _, i := range order {
				c.Peer(i).Up()
				sleep(time.Second)
			}
			c.WaitHealthy()
			c.checkAllMounts()
			c.awaitLinks()
		}
	}
}

// When the machine that connects two others dies, another one takes its place.
func TestRelaysAreReplaced(t *testing.T) {
	c := startNATCluster(t, 5, map[int]harness.DialBarrier{3: harness.NAT, 4: harness.NAT, 5: harness.Firewall})
	c.checkAllMounts()
	c.awaitLinks()
	for range harness.SizeByTier(1, 4) {
		relay := 0
		for _, q := range c.Peer(3).Status().Peers {
			if q.Name == "peer-4" {
				fmt.Sscanf(q.Relay, "peer-%d", &relay)
			}
		}
		if relay != 1 && relay != 2 {
			t.Fatalf("the relay between peers 3 and 4 is %d", relay)
		}

		c.Peer(relay).Kill()
		start := time.Now()
		for {
			q := c.Peer(3).Status().Peers
			if slices.ContainsFunc(q, func(s admin.PeerStatus) bool {
				return s.Name == "peer-4" && s.Relay == fmt.Sprintf("peer-%d", 3-relay)
			}) {
				break
			}
			if time.Since(start) > withMargin(relayStallLimit) {
				t.Fatalf("no other relay after %v: %+v", time.Since(start), q)
			}
			sleep(20 * time.Millisecond)
		}

		t.Logf("another relay after %v", time.Since(start))
		c.Peer(relay).Restart()
		c.WaitHealthy()
		c.checkAllMounts()
	}
}
