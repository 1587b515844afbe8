package discover

import (
	"net/netip"
	"sync"
	"time"

	"dfs/net/addr"
	"dfs/net/cluster"
)

// crossNetworkBeaconRelay passes beacons on to members in other networks, which have registered here. Every peer does
// that. Its loss disturbs nobody: members keep the addresses that they have heard, and they can register with several
// trackers.
type crossNetworkBeaconRelay struct {
	mu      sync.Mutex
	members map[cluster.PeerID]relaySubscriber
	next    int // where the next answer to a registration begins
}

type relaySubscriber struct {
	from netip.AddrPort
	when time.Time
}

// beaconsPerAnswer is the number of beacons in the answer to a registration; one that is new here gets all.
const beaconsPerAnswer = 4

// outgoingBeacon is a beacon on its way to a member.
type outgoingBeacon struct {
	to     netip.AddrPort
	beacon Beacon
}

// handleBeacon returns what to send after a proven beacon of sender arrived from a socket. moved says that its peer is
// new or has other addresses, and known are all members that were heard lately, this one included.
func (c *crossNetworkBeaconRelay) handleBeacon(
	sender NearbyPeer, from netip.AddrPort, moved bool, known []NearbyPeer,
) (out []outgoingBeacon) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.members == nil {
		c.members = map[cluster.PeerID]relaySubscriber{}
	}

	for id, r := range c.members {
		if sender.When.Sub(r.when) > forgetAfter {
			delete(c.members, id)
		}
	}

	if moved {
		for id, r := range c.members {
			if id != sender.Peer {
				out = append(out, outgoingBeacon{r.from, relayedBeacon(sender)})
			}
		}
	}

	if sender.kind != kindRegister {
		return out
	}
	count := beaconsPerAnswer
	if _, old := c.members[sender.Peer]; !old || moved {
		count = len(known)
	}
	c.members[sender.Peer] = relaySubscriber{from, sender.When}

	for i := range min(count, len(known)) {
		if k := known[(c.next+i)%len(known)]; k.Peer != sender.Peer && k.Proven {
			out = append(out, outgoingBeacon{from, relayedBeacon(k)})
		}
	}
	c.next += count
	return out
}

// relayedBeacon returns the beacon of peer for members in other networks.
func relayedBeacon(peer NearbyPeer) Beacon {
	b := peer.Beacon
	b.kind = kindRelayed
	b.Port = 0
	b.Addrs = nil
	for _, a := range addr.Merge(peer.At) {
		if at, err := netip.ParseAddrPort(a); err == nil && at.Addr().Zone() == "" { // a zone means this machine's link
			b.Addrs = append(b.Addrs, at)
		}
	}
	return b
}
