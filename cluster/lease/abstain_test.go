package lease

import "testing"

// A new leader does not wait for a mount that abstains. The mount gets a lease once it asks again.
func TestAbstainingMountDelaysNothing(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 5, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	holder.Abstain(true)
	renewLease(t, table, holder, peerID(1), 0, 5)
	if _, due := holder.NextReport(0); due {
		t.Error("the report is repeated at once")
	}

	table.Committed(0, 8, 1)
	if released, _ := table.Released(); released.Prefix != 8 || holder.State(0) != Joining {
		t.Fatalf("released %+v of 8, and the holder is %v", released, holder.State(0))
	}

	holder.Abstain(false)
	holder.SetAcked(NewLogIndexSet(8, nil), nil)
	renewLease(t, table, holder, peerID(1), halfLease, 8)
	if holder.State(halfLease) != Held {
		t.Fatalf("the holder is %v", holder.State(halfLease))
	}
}
