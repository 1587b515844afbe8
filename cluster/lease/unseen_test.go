package lease

import (
	"testing"

	"dfs/net/cluster"
)

func TestFirstUnseenIsReportedOnlyAfterLeaseEnds(t *testing.T) {
	a, b, dead := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	table := newShortLeaseTable(0, []cluster.PeerID{a, b, dead}, false)
	checkFirstUnseen := func(when string, id cluster.PeerID, want uint64) {
		t.Helper()
		if got := table.FirstUnseen(id); got != want {
			t.Errorf("%s: %d, want %d", when, got, want)
		}
	}

	table.Committed(0, 10, 10)
	checkFirstUnseen("it may have a lease of the last term", dead, 0)
	now := Length
	sendRenewal := func(id cluster.PeerID, seen LogIndexSet) {
		table.HandleReport(now, id, HolderReport{Lease: 1, Seq: uint64(now), Holding: true, Seen: seen})
	}
	confirmRound := func() {
		round, _ := table.NextRound(now)
		table.RoundConfirmed(now, round, 20)
	}

	table.Committed(now, 20, 10)
	sendRenewal(a, NewLogIndexSet(20, nil))
	sendRenewal(b, NewLogIndexSet(12, []uint64{15}))
	now += ClockSlack + 1
	sendRenewal(a, NewLogIndexSet(20, nil))
	confirmRound()
	checkFirstUnseen("it has never reported in this term", dead, 11)
	checkFirstUnseen("it has a lease", b, 0)

	now += Length
	confirmRound()
	checkFirstUnseen("its lease has ended", b, 16)
	checkFirstUnseen("its lease was renewed", a, 0)
}
