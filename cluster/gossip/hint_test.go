package gossip

import (
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/addr"
	"dfs/net/cluster"
)

func TestReportRoundTrip(t *testing.T) {
	for _, r := range []PeerSelfReport{
		{},
		{
			Addr:       "[fd00::1]:9001",
			Version:    "1.2.3",
			Stored:     1,
			Capacity:   2,
			Reserve:    3,
			Load:       4.5,
			Errors:     0.125,
			Latency:    time.Second,
			Synced:     6,
			Free:       7,
			Trouble:    "its disk is full",
			NoLeader:   true,
			Misses:     2,
			Work:       TaskCapacity{8, 16, 1500, 1 << 30, 5, 1 << 33, 1 << 28, 1 << 24},
			Level:      2,
			Others:     [addr.Max - 1]netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::2")},
			Secrecy:    cluster.SecrecyReported | cluster.KeyLocked,
			Surveying:  true,
			Unreadable: 5,
			Stalled:    true,
			Waits:      cluster.DiskRemovalWaits,
			Unverified: true,
			ScrubLeft:  cluster.ScrubPaused,
			Allowance:  1 << 28,
			Volumes:    cluster.Volumes{{ID: 1 << 63, Room: 5, Left: 7}, {ID: 2, Left: 1 << 40}},
			Laggard:    1 << 62,
		},
		{
			Stored:   math.MaxInt64,
			Capacity: math.MaxInt64,
			Reserve:  math.MaxInt64,
			Latency:  math.MaxInt64,
			Synced:   math.MaxUint64,
			Misses:   math.MaxUint64,
		},
	} {
		if got, err := decodeReport(r.appendTo(nil)); err != nil || got != r {
			t.Errorf("%+v, %v, want %+v", got, err, r)
		}
		if got, err := decodeReport(append(r.appendTo(nil), "a later format's field"...)); err != nil || got != r {
			t.Errorf("with more behind it: %+v, %v", got, err)
		}
	}
}

// The report of a peer with an older version lacks fields.
func TestOlderReportIsAccepted(t *testing.T) {
	r := PeerSelfReport{Addr: "h:1", Stored: 5, Free: 7, Trouble: "its disk is full"}
	b := r.appendTo(nil)
	if got, err := decodeReport(b[:len(b)-10]); err != nil || got != r { // without NoLeader and what follows
		t.Errorf("%+v, %v, want %+v", got, err, r)
	}
	if _, err := decodeReport(nil); err == nil {
		t.Error("an empty report was accepted")
	}
}

func TestLargestReportFitsIn512Bytes(t *testing.T) {
	r := PeerSelfReport{
		Addr:       strings.Repeat("a", 1000),
		Version:    strings.Repeat("v", 1000),
		Stored:     math.MaxInt64,
		Capacity:   math.MaxInt64,
		Reserve:    math.MaxInt64,
		Load:       math.Inf(1),
		Errors:     math.NaN(),
		Latency:    math.MaxInt64,
		Synced:     math.MaxUint64,
		Free:       math.MaxInt64,
		Trouble:    strings.Repeat("t", 1000),
		Misses:     math.MaxUint64,
		Level:      math.MaxUint32,
		Secrecy:    math.MaxUint8,
		Unreadable: math.MaxUint64,
	}
	b := r.appendTo(nil)
	if len(b) > 512 {
		t.Errorf("%d bytes", len(b))
	}
	if _, err := decodeReport(b); err != nil {
		t.Error(err)
	}
}

// All addresses of a peer reach the others, as far as there is room for them.
func TestReportCarriesAsManyAddressesAsFit(t *testing.T) {
	addrs := strings.Fields("192.168.1.5:9001 [fd00::5]:9001 172.17.0.1:9001")
	r := PeerSelfReport{Version: "v1"}
	r.SetAddrs(addrs)

	got, err := decodeReport(r.encodeWithin(512))
	if err != nil || !slices.Equal(got.Addrs(), addrs) {
		t.Errorf("%q, %v", got.Addrs(), err)
	}

	got, err = decodeReport(r.encodeWithin(len(r.appendTo(nil)) - 1))
	if err != nil || !slices.Equal(got.Addrs(), addrs[:2]) || got.Version != "v1" {
		t.Errorf("with a byte less: %q, %v", got.Addrs(), err)
	}

	r.SetAddrs([]string{"host-a:9001"})
	if got := r.Addrs(); !slices.Equal(got, []string{"host-a:9001"}) {
		t.Error(got)
	}
}

func TestSyntheticIPsArePrivateAndDistinct(t *testing.T) {
	a, b := syntheticIP(cluster.PeerID{1}), syntheticIP(cluster.PeerID{2})
	if len(a) != 16 || !a.IsPrivate() || a.Equal(b) {
		t.Error(a, b)
	}
}

// FuzzReport checks that every decoded report has valid values and fits when encoded again.
func FuzzReport(f *testing.F) {
	f.Add(PeerSelfReport{Addr: "h:1", Stored: 5}.appendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeReport(b)
		if err != nil {
			return
		}
		if r.Stored < 0 || r.Capacity < 0 || r.Reserve < 0 || r.Latency < 0 ||
			!(r.Errors >= 0 && r.Errors <= 1) || !(r.Load >= 0) {
			t.Errorf("%+v", r)
		}
		if encoded := r.encodeWithin(512); encoded == nil || len(encoded) > 512 {
			t.Errorf("%d bytes", len(encoded))
		}
	})
}
