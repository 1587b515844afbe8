package discover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

var (
	clusterKey = []byte("a key of the cluster")
	testTime   = time.Unix(1_700_000_000, 0)
	lanAddr    = netip.MustParseAddrPort("192.168.1.7:9050")
	testBeacon = Beacon{
		Cluster:  [16]byte{1},
		Peer:     cluster.PeerID{2},
		Name:     "amber-otter",
		PeerName: "host-a",
		Port:     9001,
		Addrs:    []netip.AddrPort{netip.MustParseAddrPort("10.0.0.5:9001"), netip.MustParseAddrPort("[fd00::5]:9001")},
		Sent:     testTime,
		kind:     kindBroadcast,
	}
)

func beaconOfPeer(n byte) Beacon {
	b := testBeacon
	b.Peer = cluster.PeerID{n}
	return b
}

func TestBeaconRoundTrip(t *testing.T) {
	packet := testBeacon.appendTo(nil, clusterKey)
	got, proven, err := decode(packet, clusterKey, testTime)
	if err != nil || !proven || !reflect.DeepEqual(got, testBeacon) {
		t.Errorf("%+v, %v, %v", got, proven, err)
	}
	if want := []string{"192.168.1.7:9001", "10.0.0.5:9001", "[fd00::5]:9001"}; !slices.Equal(
		got.addresses(lanAddr.Addr()), want) {
		t.Errorf("it is looked for at %v", got.addresses(lanAddr.Addr()))
	}

	for name, tc := range map[string]struct {
		key []byte
		now time.Time
	}{
		"another cluster": {[]byte("other"), testTime},
		"no key":          {nil, testTime},
		"repeated later":  {clusterKey, testTime.Add(ageMax)},
	} {
		if _, proven, err := decode(packet, tc.key, tc.now); proven || err != nil {
			t.Errorf("%s: proven %v, %v", name, proven, err)
		}
	}

	for i := range len(packet) * 8 {
		corrupted := slices.Clone(packet)
		corrupted[i/8] ^= 1 << (i % 8)
		if _, proven, _ := decode(corrupted, clusterKey, testTime); proven {
			t.Fatalf("with bit %d changed it is still proven", i)
		}
	}
	if _, _, err := decode(append(packet, 0), clusterKey, testTime); !errors.Is(err, fault.Invalid) {
		t.Error("one byte more:", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(testBeacon.appendTo(nil, clusterKey))
	f.Fuzz(func(t *testing.T, packet []byte) {
		b, _, err := decode(packet, clusterKey, testTime)
		if err != nil {
			return
		}
		for _, a := range b.addresses(lanAddr.Addr()) {
			if addrPort, err := netip.ParseAddrPort(a); err != nil || addrPort.Port() == 0 ||
				!isUsable(addrPort.Addr()) {
				t.Errorf("%q", a)
			}
		}
	})
}

// Strangers can neither move a member nor displace one, and cause little work.
func TestForgedBeaconsCannotDisplaceMembers(t *testing.T) {
	var reported []string
	d := New(Options{Key: clusterKey, OnPeer: func(peer NearbyPeer) { reported = append(reported, peer.At[0]) }})
	now := testTime
	d.handlePacket(beaconOfPeer(3).appendTo(nil, clusterKey), lanAddr, now)

	for i := range 10_000 {
		now = now.Add(time.Millisecond)
		forged := Beacon{Peer: cluster.PeerID{byte(i >> 8), byte(i), 9}, Port: 1, kind: kindBroadcast, Sent: now}
		if i%2 == 0 {
			forged.Peer = cluster.PeerID{3}
		}
		if replies := d.handlePacket(forged.appendTo(nil, []byte("guessed")), netip.MustParseAddrPort("10.6.6.6:1"),
			now); replies != nil {
			t.Fatalf("it was answered: %+v", replies)
		}
	}

	if want := []string{"192.168.1.7:9001"}; !slices.Equal(reported, want) {
		t.Errorf("the peer learned %v, want %v", reported, want)
	}
	if n := len(d.table.peers); n > strangersMax+1 || !d.table.peers[cluster.PeerID{3}].Proven {
		t.Errorf("%d peers remembered", n)
	}

	// A stranger was first with the id of a member.
	d.handlePacket(beaconOfPeer(4).appendTo(nil, []byte("guessed")), lanAddr, now)
	d.handlePacket(beaconOfPeer(4).appendTo(nil, clusterKey), lanAddr, now)
	if !d.table.peers[cluster.PeerID{4}].Proven {
		t.Error("a forged beacon keeps out the real one")
	}
}

// Members register with a tracker and learn of each other; each new address goes to all.
func TestTrackerRelaysNewAddressesToMembers(t *testing.T) {
	d := New(Options{Key: clusterKey, Beacon: func() Beacon { return beaconOfPeer(1) }})
	addrOf := func(n byte) netip.AddrPort { return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, n, 1}), 9050) }

	register := func(n byte, now time.Time) (relayed []string) {
		b := beaconOfPeer(n)
		b.kind = kindRegister
		b.Addrs = nil
		b.Sent = now
		for _, packet := range d.handlePacket(b.appendTo(nil, clusterKey), addrOf(n), now) {
			if packet.beacon.kind != kindRelayed {
				t.Errorf("sent on as kind %d", packet.beacon.kind)
			}
			relayed = append(relayed, packet.to.Addr().String()+" learns of "+packet.beacon.addresses(netip.Addr{})[0])
		}
		return relayed
	}

	now := testTime
	if got := register(2, now); !slices.Equal(got, []string{"10.0.2.1 learns of 10.0.0.5:9001"}) {
		t.Errorf("the first: %q", got)
	}
	got := register(3, now)
	if !slices.Contains(got, "10.0.2.1 learns of 10.0.3.1:9001") ||
		!slices.Contains(got, "10.0.3.1 learns of 10.0.2.1:9001") {
		t.Errorf("the second: %q", got)
	}
	if got := register(3, now.Add(5*time.Second)); slices.Contains(got, "10.0.2.1 learns of 10.0.3.1:9001") {
		t.Errorf("nothing has changed: %q", got)
	}
}

// Three peers of one machine receive each other's beacons over loopback.
func TestPeersOnOneMachineDiscoverEachOther(t *testing.T) {
	probe, err := listen(t.Context(), "udp4", 0) // shares its port with the peers, and keeps it from others
	if err != nil {
		t.Fatal(err)
	}
	port := uint16(probe.LocalAddr().(*net.UDPAddr).Port)
	defer probe.Close()

	ctx, cancel := context.WithCancel(t.Context())
	type sighting struct{ observer, peer byte }
	sightings := make(chan sighting, 1000)
	var wg sync.WaitGroup
	for i := range byte(3) {
		d := New(Options{
			Beacon: func() Beacon { return beaconOfPeer(i + 1) },
			Key:    clusterKey,
			Port:   port,
			Every:  50 * time.Millisecond,
			Networks: func() []LocalSubnet {
				return []LocalSubnet{{
					Addr:      netip.MustParseAddr("127.0.0.1"),
					Broadcast: netip.MustParseAddr("127.255.255.255"),
				}}
			},
			OnPeer: func(peer NearbyPeer) {
				if peer.At[0] != "127.0.0.1:9001" {
					t.Errorf("heard %+v", peer)
				}
				select {
				case sightings <- sighting{i + 1, peer.Peer[0]}:
				default:
				}
			},
		})
		wg.Go(func() {
			if err := d.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}

	seen := map[sighting]bool{}
	timeout := time.After(20 * time.Second)
	for len(seen) < 6 {
		select {
		case s := <-sightings:
			seen[s] = true
		case <-timeout:
			t.Fatal("heard only", seen)
		}
	}

	cancel()
	wg.Wait()
}

func TestNetworkOf(t *testing.T) {
	for cidr, want := range map[string]string{
		"192.168.1.7/24": "192.168.1.7 192.168.1.255",
		"10.1.2.3/9":     "10.1.2.3 10.127.255.255",
		"127.0.0.1/8":    "127.0.0.1 127.255.255.255",
		"10.0.0.1/31":    "10.0.0.1 invalid IP",
		"10.0.0.1/32":    "10.0.0.1 invalid IP",
		"fe80::1/64":     "",
	} {
		ip, n, err := net.ParseCIDR(cidr)
		if err != nil {
			t.Fatal(err)
		}
		n.IP = ip
		got := ""
		if network, ok := networkOf(n); ok {
			got = fmt.Sprint(network.Addr, " ", network.Broadcast)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", cidr, got, want)
		}
	}
}
