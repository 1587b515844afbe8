package lease

import (
	"testing"
	"time"

	"dfs/net/cluster"
)

// newShortLeaseTable returns the table of a leader whose log allows no long leases.
func newShortLeaseTable(now time.Duration, members []cluster.PeerID, removedLately bool) *HolderTable {
	table := NewHolderTable(now, members, removedLately)
	table.LimitApplied(now, Length)
	return table
}

// A lease grows only when the log allows that, and only for the mount that needs it.
func TestLongLeaseWaitsForTheLimit(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	slow := NewHolder(true, 1)
	fast := NewHolder(true, 1)
	table.Committed(0, 1, 1)
	slow.SetAcked(LogIndexSet{Prefix: 1}, nil)
	fast.SetAcked(LogIndexSet{Prefix: 1}, nil)

	const neededLength = 5 * Length / 2
	table.SetNeededLength(peerID(1), neededLength)
	renewLease(t, table, slow, peerID(1), 0, 1)
	limit, wanted := table.NextLimit(0)
	if !wanted || limit != 3*Length {
		t.Fatalf("the next limit is %v, %v", limit, wanted)
	}

	table.LimitProposed(limit)
	renewLease(t, table, slow, peerID(1), 0, 1)
	if slow.Until() != Length {
		t.Errorf("a lease of %v before the limit is committed", slow.Until())
	}

	table.LimitApplied(0, limit)
	renewLease(t, table, slow, peerID(1), 0, 1)
	renewLease(t, table, fast, peerID(2), 0, 1)
	if slow.Until() != neededLength || fast.Until() != Length {
		t.Errorf("leases of %v and %v", slow.Until(), fast.Until())
	}

	advanceLeader(table, LeaderWait(Length)+1, 1)
	if !table.IsHolder(peerID(1)) || table.IsHolder(peerID(2)) {
		t.Error("the leader must wait for the long lease alone")
	}
	advanceLeader(table, LeaderWait(neededLength)+1, 1)
	if table.IsHolder(peerID(1)) {
		t.Error("the long lease does not end")
	}
}

// The limit goes down only when the next leader, which waits for the lower limit, would outwait every lease.
func TestLimitOutlastsLongLeases(t *testing.T) {
	table := NewHolderTable(0, nil, false)
	holder := NewHolder(true, 1)
	table.LimitApplied(0, LengthMax)
	table.Committed(0, 1, 1)
	holder.SetAcked(LogIndexSet{Prefix: 1}, nil)
	table.SetNeededLength(peerID(1), LengthMax)
	renewLease(t, table, holder, peerID(1), manyLeases, 1)

	table.SetNeededLength(peerID(1), Length)
	lowerAt := manyLeases + LeaderWait(LengthMax) - LeaderWait(Length)
	if limit, wanted := table.NextLimit(lowerAt - 1); wanted {
		t.Errorf("the limit falls to %v under a long lease", limit)
	}
	if limit, wanted := table.NextLimit(lowerAt); !wanted || limit != Length {
		t.Errorf("the next limit is %v, %v", limit, wanted)
	}

	table.LimitProposed(Length)
	table.SetNeededLength(peerID(1), LengthMax)
	renewLease(t, table, holder, peerID(1), 2*manyLeases, 1)
	if holder.Until() > 2*manyLeases+Length {
		t.Error("a long lease although the lower limit may be committed")
	}
}

// A new leader waits for the limit in the log, and for the longest lease while it does not know the limit. That also
// holds for a mount that has reported once.
func TestHoldOffFollowsTheLimit(t *testing.T) {
	for limit, wait := range map[time.Duration]time.Duration{
		0:          LeaderWait(LengthMax),
		Length:     770 * time.Millisecond,
		3 * Length: LeaderWait(3 * Length),
	} {
		for _, hasReported := range []bool{false, true} {
			table := NewHolderTable(0, []cluster.PeerID{peerID(1)}, false)
			if hasReported {
				table.HandleReport(0, peerID(1), HolderReport{Lease: 1, Holding: true})
			}
			table.Committed(0, 1, 1)
			if limit != 0 {
				table.LimitApplied(0, limit)
			}

			for _, now := range []time.Duration{wait, wait + 1} {
				advanceLeader(table, now, 1)
				if released, _ := table.Released(); released.Has(1) != (now > wait) {
					t.Errorf("limit %v, reported %v: after %v, %v is released", limit, hasReported, now, released)
				}
			}
		}
	}
}

// A holder that has told a new leader that it has no lease must not get one from the old leader afterwards.
func TestGrantOfAnEarlierLeaderIsIgnored(t *testing.T) {
	holder := NewHolder(true, 1)
	r, _ := holder.NextReport(0)
	holder.LeaderChanged()
	holder.HandleGrant(halfLease, Grant{Lease: r.Lease, Seq: r.Seq, Extra: Length})
	if holder.State(halfLease) != Joining {
		t.Errorf("the lease is %v", holder.State(halfLease))
	}
}

func TestGrantCarriesItsLength(t *testing.T) {
	for sent, want := range map[time.Duration]time.Duration{0: 0, Length: Length, time.Hour: LengthMax - Length} {
		var got Grant
		if err := got.Decode((&Grant{Lease: 1, Seq: 2, Extra: sent}).Append(nil)); err != nil || got.Extra != want {
			t.Errorf("%v arrives as %v, %v", sent, got.Extra, err)
		}
	}
}
