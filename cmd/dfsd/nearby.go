package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/discover"
	"dfs/net/fault"
)

// beaconListenTime is a little longer than the time between two beacons.
const beaconListenTime = 6 * time.Second

// nearbyPeers listens for beacons. It is a variable for tests.
var nearbyPeers = func(ctx context.Context) []discover.NearbyPeer {
	ctx, cancel := context.WithTimeout(ctx, beaconListenTime)
	defer cancel()
	d := discover.New(discover.Options{})
	if d.Run(ctx) != nil { // the port is taken: the user is asked all the same
		return nil
	}
	return d.Nearby()
}

// askForToken lists the clusters nearby and asks for a token of one of them.
func askForToken(c *cobra.Command) (string, error) {
	out := c.ErrOrStderr()
	fmt.Fprintln(out, "looking for clusters nearby ...")
	errNoToken := cli.Hint(fault.New("join", fault.Invalid, "TOKEN is missing"),
		"dfsctl token create, on a machine of the cluster; then dfsd join TOKEN")

	clusters := describeClusters(nearbyPeers(c.Context()))
	if len(clusters) == 0 {
		fmt.Fprintln(out, "no cluster announces itself here")
	}
	for _, line := range clusters {
		fmt.Fprintf(out, "  %s\n", line)
	}

	if in, ok := c.InOrStdin().(*os.File); !ok || !cli.IsTerminal(in) || c.Context().Err() != nil {
		return "", errNoToken
	}
	fmt.Fprint(out, "On one of these machines, `dfsctl token create` prints a token.\ntoken: ")
	return readToken(c, "-")
}

// describeClusters describes each cluster in a line: its name and its peers.
func describeClusters(peersSeen []discover.NearbyPeer) (lines []string) {
	const namesMax = 8 // peers named for one cluster
	peers := map[[16]byte][]string{}
	var firstOfCluster []discover.NearbyPeer
	for _, peer := range peersSeen {
		if peers[peer.Cluster] == nil {
			firstOfCluster = append(firstOfCluster, peer)
		}
		addr := ""
		if i := slices.IndexFunc(peer.At, func(a string) bool { return !strings.Contains(a, "%") }); i >= 0 {
			addr = " (" + peer.At[i] + ")" // people do not know their machines by link-local addresses
		}
		peers[peer.Cluster] = append(peers[peer.Cluster], cli.Printable(peer.PeerName)+addr)
	}

	for _, peer := range firstOfCluster {
		names := peers[peer.Cluster]
		more := ""
		if len(names) > namesMax {
			names, more = names[:namesMax], fmt.Sprintf(" and %d more", len(names)-namesMax)
		}
		lines = append(lines, cli.Printable(peer.Name)+": "+strings.Join(names, ", ")+more)
	}
	return lines
}
