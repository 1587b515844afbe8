package discover

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/net/cluster"
)

// NearbyPeer is a peer nearby, as its latest beacon describes it.
type NearbyPeer struct {
	Beacon
	At     []string // addresses, HOST:PORT, the most promising first
	Proven bool     // it is a peer of this cluster; otherwise anybody may have sent the beacon
	When   time.Time

	sourceAddr string // the source of the packet
}

// Limits of the work and memory that forged packets can cause.
const (
	packetsPerSecond = 2000 // packets examined; more are dropped unread
	membersMax       = 1024
	strangersMax     = 256
	// a peer that was not heard for this time is forgotten
	forgetAfter = 30 * time.Second
	// the same beacon is dropped if it arrives again sooner, by another way or interface
	duplicateWindow = time.Second
)

// peerTable remembers who is nearby. Strangers never displace members.
type peerTable struct {
	mu         sync.Mutex // guards the fields below
	tokens     float64
	refilledAt time.Time
	peers      map[cluster.PeerID]NearbyPeer
}

// takeToken reports whether another packet may be examined.
func (t *peerTable) takeToken(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tokens = min(packetsPerSecond, t.tokens+packetsPerSecond*now.Sub(t.refilledAt).Seconds())
	t.refilledAt = now
	if t.tokens < 1 {
		return false
	}
	t.tokens--
	return true
}

// add notes a beacon. It reports whether that is no repetition, and whether the peer is new or has moved.
func (t *peerTable) add(peer NearbyPeer) (fresh, moved bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.peers == nil {
		t.peers = map[cluster.PeerID]NearbyPeer{}
	}

	old, known := t.peers[peer.Peer]
	switch {
	case known && old.Proven && !peer.Proven:
		return false, false // a stranger uses a member's id
	case known && old.Proven == peer.Proven && peer.When.Sub(old.When) < duplicateWindow &&
		(old.sourceAddr != peer.sourceAddr || !hasNewAddr(old.At, peer.At)):
		return false, false
	}

	// Members and strangers have separate limits, so forged beacons cannot keep a member out.
	if !known {
		limit := strangersMax
		count := 0
		if peer.Proven {
			limit = membersMax
		}
		for id, other := range t.peers {
			if peer.When.Sub(other.When) > forgetAfter {
				delete(t.peers, id)
			} else if other.Proven == peer.Proven {
				count++
			}
		}
		if count >= limit {
			return false, false
		}
	}

	t.peers[peer.Peer] = peer
	return true, !known || old.Proven != peer.Proven || hasNewAddr(old.At, peer.At)
}

// hasNewAddr reports whether after has an address that before lacks. Addresses of a link (fe80::1%eth0) do not count: a
// beacon that arrives over IPv6 has them, and the same one over IPv4 does not.
func hasNewAddr(before, after []string) bool {
	return slices.ContainsFunc(after, func(a string) bool {
		return !strings.Contains(a, "%") && !slices.Contains(before, a)
	})
}

// recent returns the peers that were heard lately, by name.
func (t *peerTable) recent(now time.Time) []NearbyPeer {
	t.mu.Lock()
	defer t.mu.Unlock()
	var peers []NearbyPeer
	for _, peer := range t.peers {
		if now.Sub(peer.When) <= forgetAfter {
			peers = append(peers, peer)
		}
	}
	slices.SortFunc(peers, func(a, b NearbyPeer) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.PeerName, b.PeerName), a.Peer.Compare(b.Peer))
	})
	return peers
}
