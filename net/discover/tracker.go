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
	mu              sync.Mutex
	subscribers     map[cluster.PeerID]relaySubscriber
	nextAnswerStart int // where the next answer to a registration begins
}

type relaySubscriber struct {
	addr         netip.AddrPort
	registeredAt time.Time
}

// beaconsPerAnswer is the number of beacons in the answer to a registration; one that is new here gets all.
const beaconsPerAnswer = 4

// outgoingBeacon is a beacon on its way to a member.
type outgoingBeacon struct {
	to     netip.AddrPort
	beacon Beacon
}

// handleBeacon returns what to send after a proven beacon of sender arrived from a socket. moved says that its peer is
// new or has other addresses, and knownPeers are all members that were heard lately, this one included.
func (c *crossNetworkBeaconRelay) handleBeacon(
	sender NearbyPeer, from netip.AddrPort, moved bool, knownPeers []NearbyPeer,
) (out []outgoingBeacon) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subscribers == nil {
		c.subscribers = map[cluster.PeerID]relaySubscriber{}
	}

	for id, r := range c.subscribers {
		if sender.When.Sub(r.registeredAt) > forgetAfter {
			delete(c.subscribers, id)
		}
	}

	if moved {
		for id, r := range c.subscribers {
			if id != sender.Peer {
				out = append(out, outgoingBeacon{r.addr, relayedBeacon(sender)})
			}
		}
	}

	if sender.kind != kindRegister {
		return out
	}
	count := beaconsPerAnswer
	if _, old := c.subscribers[sender.Peer]; !old || moved {
		count = len(knownPeers)
	}
	c.subscribers[sender.Peer] = relaySubscriber{from, sender.When}

	for i := range min(count, len(knownPeers)) {
		if k := knownPeers[(c.nextAnswerStart+i)%len(knownPeers)]; k.Peer != sender.Peer && k.Proven {
			out = append(out, outgoingBeacon{from, relayedBeacon(k)})
		}
	}
	c.nextAnswerStart += count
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
