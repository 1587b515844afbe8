package lease

import (
	"testing"

	"dfs/net/cluster"
)

// A mount reports just before its first grant arrives. The leader is elected again, and only then gets that report.
func TestReportOfEarlierTermDoesNotEndHoldOff(t *testing.T) {
	for _, c := range []struct {
		name        string
		seq, commit uint64
	}{
		{"acknowledgement", 0, 7},
		{"renewal", 2, 7},
		{"renewal far behind the log", 2, 7 + joinLagMax},
	} {
		t.Run(c.name, func(t *testing.T) {
			id := cluster.PeerID{1}
			table := NewHolderTable(0, []cluster.PeerID{id}, false)
			table.Committed(0, c.commit, c.commit)
			table.HandleReport(0, id, HolderReport{Lease: 1, Seq: c.seq, Seen: LogIndexSet{Prefix: 5}})
			if released, _ := table.Released(); released.Has(6) {
				t.Fatalf("%v is released, although the mount may have a lease", released)
			}

			table.HandleReport(0, id, HolderReport{
				Lease:   1,
				Seq:     3,
				Holding: true,
				Seen:    LogIndexSet{Prefix: 6},
			})
			if released, _ := table.Released(); released.Prefix != 6 {
				t.Errorf("%v is released, want all up to 6", released)
			}
		})
	}
}
