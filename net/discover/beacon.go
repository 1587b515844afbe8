package discover

import (
	"crypto/hmac"
	"crypto/sha256"
	"net/netip"
	"time"

	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Beacon is the content of one packet.
type Beacon struct {
	Cluster  [16]byte       // the cluster's id
	Peer     cluster.PeerID // not zero
	Name     string         // of the cluster, for people
	PeerName string
	Port     uint16 // where the peer listens, at the address that the packet comes from; 0: at Addrs alone
	Addrs    []netip.AddrPort
	Sent     time.Time // whole seconds

	kind byte
}

// Kinds of beacons.
const (
	kindBroadcast = 1 // by broadcast or multicast
	kindRegister  = 2 // to a tracker, which answers with what it has heard
	kindRelayed   = 3 // by a tracker; Addrs are those that it has heard
)

// A packet holds magic, the fields and a proof, which is an HMAC of all bytes before it with a key of the cluster.
// Members of other clusters cannot check it, and only show such beacons.
const (
	magic     = "dfsb\x02"
	proofSize = 16
	nameMax   = 40
	packetMax = len(magic) + 1 + 16 + 20 + 2*(nameMax+1) + 3 + addr.Max*20 + 10 + proofSize
	// clocks may differ by ten minutes; an older beacon may be repeated by a stranger
	ageMax = 15 * time.Minute
)

func (b Beacon) appendTo(packet, key []byte) []byte {
	start := len(packet)
	packet = append(append(packet, magic...), b.kind)
	packet = append(append(packet, b.Cluster[:]...), b.Peer[:]...)
	packet = wire.AppendString(packet, b.Name[:min(len(b.Name), nameMax)])
	packet = wire.AppendString(packet, b.PeerName[:min(len(b.PeerName), nameMax)])
	packet = wire.AppendUint(packet, uint64(b.Port))
	addrs := b.Addrs[:min(len(b.Addrs), addr.Max)]
	packet = wire.AppendUint(packet, uint64(len(addrs)))
	for _, a := range addrs {
		packet = wire.AppendUint(wire.AppendBytes(packet, a.Addr().AsSlice()), uint64(a.Port()))
	}
	packet = wire.AppendInt(packet, b.Sent.Unix())
	return append(packet, computeProof(packet[start:], key)...)
}

func computeProof(text, key []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(text)
	return mac.Sum(nil)[:proofSize]
}

// decode reads a packet. authentic reports whether a holder of key has made it lately. It returns fault.Invalid unless
// the packet is a whole beacon.
func decode(packet, key []byte, now time.Time) (b Beacon, authentic bool, err error) {
	if len(packet) < len(magic)+proofSize || len(packet) > packetMax || string(packet[:len(magic)]) != magic {
		return b, false, fault.New("beacon", fault.Invalid, "not a beacon")
	}

	text, proof := packet[:len(packet)-proofSize], packet[len(packet)-proofSize:]
	r := wire.NewReader(text[len(magic):])
	b.kind = r.Byte()
	b.Cluster = [16]byte(r.Fixed(16))
	b.Peer = cluster.PeerID(r.Fixed(20))
	b.Name = r.String(nameMax)
	b.PeerName = r.String(nameMax)

	port := r.Uint()
	for range r.Count(addr.Max) {
		ip, _ := netip.AddrFromSlice(r.Bytes(16))
		n := r.Uint()
		if r.Err() == nil && isUsable(ip) && n > 0 && n < 1<<16 {
			b.Addrs = append(b.Addrs, netip.AddrPortFrom(ip.Unmap(), uint16(n)))
		}
	}
	b.Sent = time.Unix(r.Int(), 0)
	if err := r.Done(); err != nil {
		return b, false, err
	}

	if port >= 1<<16 || b.Peer.IsZero() || b.kind < kindBroadcast || b.kind > kindRelayed {
		return b, false, fault.New("beacon", fault.Invalid, "malformed")
	}
	b.Port = uint16(port)
	authentic = len(key) > 0 && hmac.Equal(computeProof(text, key), proof) && now.Sub(b.Sent).Abs() < ageMax
	return b, authentic, nil
}

// isUsable reports whether a peer can have the address.
func isUsable(ip netip.Addr) bool { return ip.IsValid() && !ip.IsUnspecified() && !ip.IsMulticast() }

// addresses returns the addresses of a beacon from source, HOST:PORT, the most promising first.
func (b Beacon) addresses(source netip.Addr) []string {
	var addrs []string
	if b.Port != 0 && isUsable(source) {
		addrs = append(addrs, netip.AddrPortFrom(source, b.Port).String())
	}
	for _, a := range b.Addrs {
		addrs = append(addrs, a.String())
	}
	return addr.Merge(addrs)
}
