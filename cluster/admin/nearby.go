package admin

import "context"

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

// DiscoveryHandler finds other peers on the network.
type DiscoveryHandler interface {
	Nearby(ctx context.Context) (Nearby, error)
	// FindMembers calls some addresses, and remembers which members answer there. It returns fault.Unreachable if none
	// does.
	FindMembers(ctx context.Context, addrs []string) ([]Found, error)
}

var nearbyVerb = registerVerb(verbSpec[DiscoveryHandler, Nearby]{
	name:   "nearby",
	access: everybody,
	answer: withoutArgs(DiscoveryHandler.Nearby),
})

func (c *Client) Nearby(ctx context.Context) (Nearby, error) {
	return nearbyVerb.call(ctx, c, verbArgs{})
}
