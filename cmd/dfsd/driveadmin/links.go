package driveadmin

import (
	"cmp"

	"dfs/cluster/admin"
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// describeLink describes for people how this peer reaches another one: the way, and the name of the relay if there is
// one.
func describeLink(net *peer.Net, members *roster.Roster, id cluster.PeerID) (link, relay string) {
	kind, relayID := net.ConnKindTo(id)
	if kind == peer.Relayed {
		relay = members.NameOf(relayID)
	}
	return kind.String(), relay
}

// soleRelay returns the name of the only machine that connects the others, or "" if the links of this peer do not show
// one. isRelaying reports whether this peer relays connections now.
func soleRelay(s admin.Status, isRelaying bool) string {
	peersByLinkKind := map[string]int{}
	relay := ""
	otherPeers := 0
	for _, p := range s.Peers {
		if p.ID != s.Self.ID && p.State != cluster.Dead.String() {
			otherPeers++
			peersByLinkKind[p.Link]++
			relay = cmp.Or(relay, p.Relay)
		}
	}
	switch {
	case isRelaying && peersByLinkKind[peer.Inbound.String()] == otherPeers:
		return s.Self.Name
	case peersByLinkKind[peer.Relayed.String()] == otherPeers-1:
		return relay
	}
	return ""
}

// relayTrafficOf returns how many bytes this peer has relayed between id and others, and the connections that it relays
// now.
func relayTrafficOf(net *peer.Net, id cluster.PeerID) (bytes uint64, conns int) {
	for _, r := range net.Relays() {
		if r.A == id || r.B == id {
			bytes += r.Bytes
			conns += r.Conns
		}
	}
	return bytes, conns
}

// relayMetrics returns the metrics of the traffic that this peer relays.
func relayMetrics(net *peer.Net, members *roster.Roster) (metrics []admin.Metric) {
	for _, r := range net.Relays() {
		pair := []admin.MetricLabel{{Name: "a", Value: members.NameOf(r.A)}, {Name: "b", Value: members.NameOf(r.B)}}
		metrics = append(metrics,
			admin.Metric{
				Name:    "dfs_relayed_bytes_total",
				Help:    "Bytes relayed between two peers.",
				Counter: true,
				Labels:  pair,
				Value:   float64(r.Bytes),
			},
			admin.Metric{
				Name:   "dfs_relayed_connections",
				Help:   "Connections between them that are relayed now.",
				Labels: pair,
				Value:  float64(r.Conns),
			})
	}
	return metrics
}

// linkMetrics returns the metrics of the traffic between this peer and the others.
func linkMetrics(net *peer.Net, members *roster.Roster) (metrics []admin.Metric) {
	for _, traffic := range net.TrafficStats() {
		label := peerLabels(traffic.Peer, members.NameOf(traffic.Peer))
		addCounter := func(name, help string, n uint64) {
			metrics = append(metrics, admin.Metric{
				Name:    name,
				Help:    help,
				Counter: true,
				Labels:  label,
				Value:   float64(n),
			})
		}
		addCounter("dfs_link_sent_bytes_total", "Bytes sent to the peer.", traffic.Sent)
		addCounter("dfs_link_received_bytes_total", "Bytes received from the peer.", traffic.Received)
		addCounter("dfs_link_relayed_bytes_total", "Bytes of both that another peer has relayed.", traffic.Relayed)
		addCounter("dfs_link_reconnects_total", "How often the link to the peer was opened again.", traffic.Reconnects)
		addCounter("dfs_peer_request_errors_total", "Requests for blocks that the peer did not answer in time.",
			traffic.Unanswered)
		metrics = append(metrics, admin.Metric{
			Name:   "dfs_peer_request_seconds",
			Help:   "Time until the peer answered a request for blocks.",
			Labels: label,
			Times:  histogram(traffic.Blocks),
		})
	}
	return metrics
}
