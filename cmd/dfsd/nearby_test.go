package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/discover"
)

// Without a token, join lists the clusters nearby and says how to get one.
func TestJoinListsClustersNearby(t *testing.T) {
	nearbyPeer := func(c, p byte, name, peer string) discover.NearbyPeer {
		b := discover.Beacon{Cluster: [16]byte{c}, Peer: cluster.PeerID{p}, Name: name, PeerName: peer}
		return discover.NearbyPeer{Beacon: b, At: []string{"192.168.1.5:9001"}}
	}
	realNearbyPeers := nearbyPeers
	defer func() { nearbyPeers = realNearbyPeers }()
	nearbyPeers = func(context.Context) []discover.NearbyPeer {
		return []discover.NearbyPeer{nearbyPeer(1, 1, "amber-otter", "host-a"),
			nearbyPeer(1, 2, "amber-otter", "host-b"), nearbyPeer(2, 3, "\x1b[2Jevil", "x\ny")}
	}

	c := rootCommand()
	var stderr bytes.Buffer
	c.SetErr(&stderr)
	c.SetIn(strings.NewReader(""))
	c.SetArgs([]string{"join", "--data", t.TempDir()})

	code := cli.Main(t.Context(), c, &stderr)
	out := stderr.String()
	if code != cli.Usage ||
		!strings.Contains(out, "\n  amber-otter: host-a (192.168.1.5:9001), host-b (192.168.1.5:9001)\n") ||
		strings.Contains(out, "\x1b") || !strings.Contains(out, "TOKEN is missing") ||
		!strings.Contains(out, "next: dfsctl token create") {
		t.Errorf("%d: %s", code, out)
	}
}
