package admin

import (
	"context"

	"dfs/net/fault"
)

// Nearby lists the peers whose beacons arrive here.
type Nearby struct {
	Schema int          `json:"schema"`
	Peers  []NearbyPeer `json:"peers"`
	// Beacons sent and received since the start. Off: this peer uses none.
	Off      bool   `json:"off"`
	Problem  string `json:"problem,omitempty"` // why it uses none, if it should
	Sent     uint64 `json:"sent"`
	Received uint64 `json:"received"` // its own included
}

// NearbyPeer is one of them. Anybody may have sent a beacon that is not proven.
type NearbyPeer struct {
	Cluster   string   `json:"cluster"`
	ClusterID string   `json:"cluster_id"`
	Name      string   `json:"name"`
	ID        string   `json:"id"`
	Addrs     []string `json:"addrs"`
	Proven    bool     `json:"proven"` // a member of this cluster
}

// Neighbour is a Node that listens for beacons.
type Neighbour interface {
	Nearby(ctx context.Context) (Nearby, error)
}

func nearby(ctx context.Context, n Node) (doc Nearby, err error) {
	who, can := n.(Neighbour)
	if !can {
		return doc, fault.New("nearby", fault.Unsupported, "this peer does not listen for others")
	}
	doc, err = who.Nearby(ctx)
	doc.Schema = Schema
	if doc.Peers == nil {
		doc.Peers = []NearbyPeer{}
	}
	return doc, err
}

// Nearby implements Neighbour.
func (c *Client) Nearby(ctx context.Context) (n Nearby, err error) {
	return n, c.ask(ctx, "nearby", question{}, &n)
}
