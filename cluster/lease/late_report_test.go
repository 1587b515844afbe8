package lease

import (
	"testing"

	"dfs/net/cluster"
)

// A mount reports just before its first grant arrives. The leader is elected again, and only then gets that report.
func TestReportOfAnEarlierTermEndsNoHoldOff(t *testing.T) {
	id := cluster.PeerID{1}
	table := NewTable(0, []cluster.PeerID{id}, false)
	table.Committed(0, 7, 7)
	table.Reported(0, id, Report{Lease: 1, Seen: Seen{Prefix: 5}})
	if released, _ := table.Released(); released.Has(6) {
		t.Fatalf("%v is released, although the mount may have a lease", released)
	}
	table.Reported(0, id, Report{Lease: 1, Seq: 2, Holding: true, Seen: Seen{Prefix: 6}})
	if released, _ := table.Released(); released.Prefix != 6 {
		t.Errorf("%v is released, want all up to 6", released)
	}
}
