package gossip

import (
	"net/netip"
	"testing"
	"time"

	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/wire/wiretest"
)

func TestReportKeepsItsEncoding(t *testing.T) {
	report := PeerSelfReport{
		Addr:        "[fd00::1]:9001",
		Version:     "1.2.3",
		Stored:      1,
		Capacity:    2,
		Reserve:     3,
		Load:        4.5,
		Errors:      0.125,
		Latency:     time.Second,
		Synced:      6,
		Bad:         7,
		Damaged:     8,
		Free:        9,
		Trouble:     "full",
		NoLeader:    true,
		Misses:      10,
		Work:        TaskCapacity{11, 12, 13, 14, 15, 16, 17, 18},
		Level:       19,
		Others:      [addr.Max - 1]netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::2")},
		Secrecy:     200,
		Surveying:   true,
		Unreadable:  20,
		DiskTrouble: "sdb",
		Waits:       201,
		ScrubLeft:   cluster.ScrubPaused,
		Allowance:   21,
		Volumes:     cluster.Volumes{{ID: 22, Room: 23, Left: 24}},
		Laggard:     25,
	}
	allVolumes := PeerSelfReport{Stalled: true, Volumes: cluster.Volumes{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}}
	encode := func(r PeerSelfReport) []byte { return r.appendTo(nil) }

	wiretest.CheckEncoding(t, "report", report, encode, decodeReport)
	wiretest.CheckEncoding(t, "report-all-volumes", allVolumes, encode, decodeReport)
	wiretest.CheckEncoding(t, "report-unverified", PeerSelfReport{Unverified: true}, encode, decodeReport)
}
