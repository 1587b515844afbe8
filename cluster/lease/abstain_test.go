package lease

import "testing"

// A new leader does not wait for a mount that abstains. The mount gets a lease once it asks again.
func TestAbstainingMountDelaysNothing(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 5, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	h.Abstain(true)
	renewLease(t, tab, h, peerID(1), 0, 5)
	if _, due := h.NextReport(0); due {
		t.Error("the report is repeated at once")
	}

	tab.Committed(0, 8, 1)
	if r, _ := tab.Released(); r.Prefix != 8 || h.State(0) != Joining {
		t.Fatalf("released %+v of 8, and the holder is %v", r, h.State(0))
	}

	h.Abstain(false)
	h.SetAcked(NewLogIndexSet(8, nil), nil)
	renewLease(t, tab, h, peerID(1), halfLease, 8)
	if h.State(halfLease) != Held {
		t.Fatalf("the holder is %v", h.State(halfLease))
	}
}
