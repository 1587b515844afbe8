package member

import (
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// CheckCopyLater returns fault.Refused unless this peer may get its copies later, if it is in the given zone.
func CheckCopyLater(members *roster.Roster, zone string) error {
	if why := copyLaterObstacle(members, members.Self, zone); why != "" {
		return fault.Advise(fault.New("start", fault.Refused, "%s", why),
			"change that, or do without: dfsd config set copy-later 0")
	}
	return nil
}

// copyLaterObstacle says why a peer in a zone may not get its copies later, or returns "".
func copyLaterObstacle(members *roster.Roster, id cluster.PeerID, zone string) string {
	why := "--copy-later needs another peer that stores data at once"
	for _, p := range members.View().Peers {
		if p.ID == id || p.CopyLater > 0 || !p.Awaited() {
			continue
		}
		if p.Zone == zone {
			return "--copy-later needs a --zone that differs from that of " + p.Name
		}
		why = ""
	}
	return why
}
