package lease

import (
	"reflect"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// halfLease is well within a lease, and manyLeases is far beyond one.
const (
	halfLease  = Length / 2
	manyLeases = 20 * Length
)

// advanceLeader advances the leader's clock to now. If the leader then asks a quorum, the quorum confirms it.
func advanceLeader(table *HolderTable, now time.Duration, commit uint64) {
	table.Tick(now)
	if round, ok := table.NextRound(now); ok {
		table.RoundConfirmed(now, round, commit)
	}
}

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

// renewLease runs one renewal of the holder through the table, including the quorum round, and returns the leader's
// answer.
func renewLease(
	t *testing.T, table *HolderTable, holder *Holder, id cluster.PeerID, now time.Duration, commit uint64,
) []OutgoingGrant {
	t.Helper()
	holder.LeaderChanged()
	report, due := holder.NextReport(now)
	if !due {
		t.Fatal("no report due after a change of leader")
	}

	table.HandleReport(now, id, report)
	if round, ok := table.NextRound(now); ok {
		table.RoundConfirmed(now, round, commit)
	}

	grants := table.TakeGrants()
	for _, outgoing := range grants {
		holder.HandleGrant(now, outgoing.Grant)
	}
	return grants
}

func TestReleaseWaitsForHolder(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 5, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	renewLease(t, table, holder, peerID(1), 0, 5)
	if s := holder.State(0); s != Held {
		t.Fatalf("state %v after a grant", s)
	}

	table.Committed(halfLease, 8, 1)
	if r, _ := table.Released(); r.Prefix != 5 {
		t.Fatalf("released %+v while the holder has seen 5 of 8", r)
	}

	holder.SetAcked(NewLogIndexSet(6, []uint64{8}), nil)
	r, _ := holder.NextReport(halfLease)
	table.HandleReport(halfLease, peerID(1), r)
	if got, _ := table.Released(); !reflect.DeepEqual(got, LogIndexSet{6, []uint64{8}}) {
		t.Fatalf("released %+v, want the prefix 6 and, by itself, 8", got)
	}
}

func TestSilentHolderDelaysReleaseForOneLease(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 1, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(1, nil), nil)
	renewLease(t, table, holder, peerID(1), 0, 1)

	table.Committed(halfLease, 2, 1)
	advanceLeader(table, holder.Until()+time.Millisecond, 2)
	if released, _ := table.Released(); released.Prefix != 1 {
		t.Fatal("released before the slack was over")
	}
	if s := holder.State(holder.Until()); s != Lost {
		t.Fatalf("the holder is %v at its lease's end", s)
	}

	table.Tick(Length + ClockSlack + 1)
	if released, _ := table.Released(); released.Prefix != 1 {
		t.Fatal("released by a leader that may have been replaced")
	}
	advanceLeader(table, Length+ClockSlack+1, 2)
	if released, _ := table.Released(); released.Prefix != 2 {
		t.Fatal("not released although the lease is over")
	}

	holder.Rejoin()
	if s := holder.State(manyLeases); s != Joining {
		t.Fatalf("%v after Rejoin", s)
	}
}

func TestStuckMountIsNotRenewed(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 1, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(1, nil), nil)
	renewLease(t, table, holder, peerID(1), 0, 1)

	table.Committed(0, 2, 1)
	now := time.Duration(0)
	for ; now < 2*(Length+ClockSlack+AckBudget); now += RenewInterval {
		renewLease(t, table, holder, peerID(1), now, 2)
		advanceLeader(table, now, 2)
	}
	if released, _ := table.Released(); released.Prefix != 2 {
		t.Fatal("a mount that renews but never acknowledges a change blocks releases")
	}
	if holder.State(now) != Lost {
		t.Fatal("the stuck mount was renewed")
	}

	// The mount drops its caches and keeps asking for a lease, but its disk hangs and it acknowledges no change.
	holder.Rejoin()
	for commit := uint64(3); commit < 6; commit++ {
		table.Committed(now, commit, 1)
		for range 3 {
			renewLease(t, table, holder, peerID(1), now, commit)
			now += RenewInterval
			advanceLeader(table, now, commit)
		}
		if released, _ := table.Released(); released.Prefix != commit {
			t.Fatalf("%+v of %d is released: the others wait for a mount that acknowledges no change", released, commit)
		}
	}

	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), now, 5); len(grants) != 1 || holder.State(now) != Held {
		t.Fatalf("not granted once it has caught up: %+v, %v", grants, holder.State(now))
	}
}

// A mount that hangs before its first lease, or while it fetches its state, also delays only one change.
func TestStuckJoinerDelaysOneRelease(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	now := time.Duration(0)
	table.Committed(now, 6, 1)
	renewLease(t, table, holder, peerID(1), now, 6)

	for commit := uint64(7); commit < 10; commit++ {
		table.Committed(now, commit, 1)
		for start := now; ; now += RenewInterval {
			renewLease(t, table, holder, peerID(1), now, commit)
			advanceLeader(table, now, commit)
			if released, _ := table.Released(); released.Prefix == commit {
				break
			}
			if commit > 7 || now-start > 2*(Length+ClockSlack+AckBudget) {
				t.Fatalf("%d is not released after %v", commit, now-start)
			}
		}
	}
}

func TestRenewalOfExpiredLeaseIsRefused(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 1, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(1, nil), nil)
	renewLease(t, table, holder, peerID(1), 0, 1)

	advanceLeader(table, manyLeases, 1) // the leader has dropped the lease
	table.HandleReport(manyLeases, peerID(1),
		HolderReport{Lease: 1, Seq: 9, Holding: true, Seen: NewLogIndexSet(1, nil)})
	if premature := table.TakeGrants(); len(premature) != 0 {
		t.Fatalf("letters %+v by a leader that may have been replaced", premature)
	}

	round, _ := table.NextRound(manyLeases)
	table.RoundConfirmed(manyLeases, round, 1)
	grants := table.TakeGrants()
	if len(grants) != 1 || !grants[0].Grant.Refused {
		t.Fatalf("letters %+v, want a refusal", grants)
	}
}

func TestJoinerIsGrantedOnceCaughtUp(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 7, 3)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(6, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), 0, 7); len(grants) != 0 {
		t.Fatalf("granted at 6 of 7: %+v", grants)
	}

	table.Committed(0, 8, 3)
	if released, _ := table.Released(); released.Prefix != 6 && released.Prefix != 7 {
		t.Fatalf("released %+v: the joiner is in the wait set", released)
	}
	holder.SetAcked(NewLogIndexSet(8, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), halfLease, 8); len(grants) != 1 {
		t.Fatalf("not granted after catching up: %+v", grants)
	}
}

func TestNewLeaderWaitsForReportsOrOneLease(t *testing.T) {
	for _, removedLately := range []bool{false, true} {
		table := newShortLeaseTable(0, []cluster.PeerID{peerID(1), peerID(2)}, removedLately)
		table.Committed(0, 4, 2)
		table.HandleReport(0, peerID(1), HolderReport{Lease: 1, Holding: true, Seen: NewLogIndexSet(4, nil)})
		if released, _ := table.Released(); released.Prefix != 0 {
			t.Fatal("released before every member reported")
		}

		table.HandleReport(0, peerID(2), HolderReport{})
		if released, _ := table.Released(); (released.Prefix == 4) == removedLately {
			t.Fatalf("removedLately=%v: released %+v after every member reported", removedLately, released)
		}

		advanceLeader(table, Length+ClockSlack+1, 4)
		if released, _ := table.Released(); released.Prefix != 4 {
			t.Fatal("not released after the hold-off")
		}
	}
}

func TestNoGrantBeforeFirstEntryOfTerm(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.HandleReport(0, peerID(1), HolderReport{Lease: 1, Seq: 1, Seen: NewLogIndexSet(9, nil)})
	if _, ok := table.NextRound(0); ok {
		t.Fatal("a round before the own-term entry is committed")
	}
}

func TestGrantCountsFromSendingOfRenewal(t *testing.T) {
	holder := NewHolder(true, 7)
	r, _ := holder.NextReport(halfLease)
	holder.HandleGrant(3*halfLease/2, Grant{Lease: 7, Seq: r.Seq})
	if holder.Until() != halfLease+Length {
		t.Fatalf("until %v", holder.Until())
	}

	lateHolder := NewHolder(true, 7)
	r, _ = lateHolder.NextReport(0)
	lateHolder.HandleGrant(halfLease+Length, Grant{Lease: 7, Seq: r.Seq})
	if lateHolder.State(halfLease+Length) == Held {
		t.Fatal("a grant that arrives after its own end was taken")
	}
}

func TestMessagesRoundTrip(t *testing.T) {
	report := HolderReport{
		Lease:   3,
		Seq:     9,
		Holding: true,
		Seen:    LogIndexSet{5, []uint64{7, 1 << 40}},
		Note:    []byte("n"),
	}
	var decodedReport HolderReport
	if err := decodedReport.Decode(report.Append(nil)); err != nil || !reflect.DeepEqual(report, decodedReport) {
		t.Fatalf("%+v, %v", decodedReport, err)
	}

	grant := Grant{Lease: 3, Seq: 9, Refused: true, Released: LogIndexSet{5, []uint64{9}}}
	var decodedGrant Grant
	if err := decodedGrant.Decode(grant.Append(nil)); err != nil || !reflect.DeepEqual(grant, decodedGrant) {
		t.Fatalf("%+v, %v", decodedGrant, err)
	}
}

// Later versions may append fields to a message.
func TestDecodeSkipsLaterFields(t *testing.T) {
	seen := LogIndexSet{5, []uint64{7}}
	for _, m := range []struct{ sent, got wire.Message }{
		{&HolderReport{
			Lease:   3,
			Seq:     9,
			Holding: true,
			Seen:    seen,
			Note:    []byte("n"),
			Batches: true,
			Standby: true,
			Eager:   true,
		}, &HolderReport{}},
		{&Grant{Lease: 3, Seq: 9, Refused: true, Released: seen, Extra: Length}, &Grant{}},
		{&AllAckedChangesNotice{seen}, &AllAckedChangesNotice{}},
		{&EarlyInvalidationAck{Lease: 3, Index: 9, Term: 2}, &EarlyInvalidationAck{}},
		{&AllAckedChangesRequest{}, &AllAckedChangesRequest{}},
	} {
		if err := m.got.Decode(append(m.sent.Append(nil), "more"...)); err != nil || !reflect.DeepEqual(m.got, m.sent) {
			t.Errorf("%T: %+v, %v", m.sent, m.got, err)
		}
	}

	unsorted := (&AllAckedChangesNotice{LogIndexSet{5, []uint64{7, 7}}}).Append(nil)
	if err := (&AllAckedChangesNotice{}).Decode(unsorted); err == nil {
		t.Error("a set that is not sorted")
	}
}

func FuzzPrepared(f *testing.F) {
	f.Add((&EarlyInvalidationAck{Lease: 3, Index: 9, Term: 1 << 60}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var ack, decoded EarlyInvalidationAck
		if ack.Decode(b) != nil {
			return
		}
		if err := decoded.Decode(ack.Append(nil)); err != nil || decoded != ack {
			t.Fatalf("%+v became %+v, %v", ack, decoded, err)
		}
	})
}

// Changes that a kernel acknowledges early count once they are committed, if the holder has that lease.
func TestPreparedChangeIsReleasedOnCommit(t *testing.T) {
	holder := NewHolder(true, 7)
	if _, ok := holder.AnnouncePrepared(halfLease, 6, 2); ok {
		t.Fatal("Prepared succeeds without a lease")
	}

	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	report, _ := holder.NextReport(halfLease)
	holder.HandleGrant(halfLease, Grant{Lease: 7, Seq: report.Seq})
	id := peerID(1)
	table := newShortLeaseTable(0, []cluster.PeerID{id}, false)
	table.Committed(halfLease, 5, 5)
	table.HandleReport(halfLease, id, report)
	round, _ := table.NextRound(halfLease)

	ackEarly := func(index uint64) {
		ack, ok := holder.AnnouncePrepared(halfLease, index, 2)
		if !ok || ack != (EarlyInvalidationAck{Lease: 7, Index: index, Term: 2}) {
			t.Fatalf("%+v, %v", ack, ok)
		}
		table.HandlePrepareAck(halfLease, id, ack)
	}

	ackEarly(6)
	table.RoundConfirmed(halfLease, round, 5)
	table.Committed(halfLease, 6, 5)
	if released, _ := table.Released(); released.Prefix != 5 {
		t.Fatalf("Prepared of a holder without a grant counts: %+v", released)
	}

	ackEarly(7)
	if released, _ := table.Released(); released.Prefix != 6 {
		t.Fatalf("released beyond what is committed: %+v", released)
	}

	table.HandlePrepareAck(halfLease, id, EarlyInvalidationAck{Lease: 6, Index: 9, Term: 2})
	table.Committed(halfLease, 9, 5)
	if released, _ := table.Released(); released.Prefix != 7 {
		t.Fatalf("Prepared of an old lease counts: %+v", released)
	}

	// The leader knows already: the holder repeats its report only if the release does not come.
	holder.SetAcked(NewLogIndexSet(7, nil), nil)
	if report, due := holder.NextReport(halfLease + 1); due {
		t.Fatalf("%+v", report)
	}
	if _, due := holder.NextReport(halfLease + ResendInterval); !due {
		t.Fatal("no repeated report although the release did not come")
	}

	holder.LeaderChanged()
	if report, due := holder.NextReport(halfLease + ResendInterval); !due || report.Seen.Prefix != 7 {
		t.Fatalf("a new leader is told %+v", report)
	}
}

func FuzzReport(f *testing.F) {
	f.Add((&HolderReport{Lease: 3, Seq: 9, Seen: LogIndexSet{5, []uint64{7}}, Note: []byte("n")}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var r HolderReport
		if r.Decode(b) != nil {
			return
		}
		for i := 1; i < len(r.Seen.Above); i++ {
			if r.Seen.Above[i] <= r.Seen.Above[i-1] {
				t.Fatalf("unsorted %v", r.Seen.Above)
			}
		}
	})
}

func TestSnapshotCountsOnceCachesAreDropped(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 5, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	renewLease(t, table, holder, peerID(1), 0, 5)

	table.Committed(0, 9, 1)
	holder.SnapshotInstalled(9)
	holder.SetAcked(NewLogIndexSet(9, nil), nil)
	r, _ := holder.NextReport(halfLease)
	table.HandleReport(halfLease, peerID(1), r)
	if got, _ := table.Released(); got.Prefix != 5 {
		t.Fatalf("released %+v while the kernel may know the state of 5", got)
	}

	holder.Rejoin()
	r, _ = holder.NextReport(halfLease)
	table.HandleReport(halfLease, peerID(1), r)
	if got, _ := table.Released(); got.Prefix != 9 {
		t.Fatalf("released %+v after the caches were dropped", got)
	}
}

// When a snapshot replaces an entry that the kernel had acknowledged early, the lease must end before other mounts show
// a change that this kernel has lost.
func TestUndonePreparedChangeEndsLease(t *testing.T) {
	for _, c := range []struct {
		prepared, acked uint64
		want            State
	}{{0, 5, Held}, {6, 5, Lost}, {6, 6, Held}} {
		table := newShortLeaseTable(0, nil, false)
		table.Committed(0, 5, 1)
		holder := NewHolder(true, 1)
		holder.SetAcked(NewLogIndexSet(5, nil), nil)
		renewLease(t, table, holder, peerID(1), 0, 5)

		if c.prepared > 0 {
			if _, ok := holder.AnnouncePrepared(0, c.prepared, 1); !ok {
				t.Fatal("no lease")
			}
		}
		holder.SetAcked(NewLogIndexSet(c.acked, nil), nil)
		holder.EntriesUndone()
		if holder.State(0) != c.want {
			t.Errorf("announced %d early, has %d: %v, want %v", c.prepared, c.acked, holder.State(0), c.want)
		}
	}
}

func TestNewLeaderWaitsForMountWithoutLeaseButWithCaches(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 5, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	renewLease(t, table, holder, peerID(1), 0, 5)

	holder.SnapshotInstalled(9)
	nextTable := newShortLeaseTable(halfLease, []cluster.PeerID{peerID(1)}, false)
	nextTable.Committed(halfLease, 9, 6)
	holder.LeaderChanged()
	r, _ := holder.NextReport(halfLease)
	nextTable.HandleReport(halfLease, peerID(1), r)
	if got, _ := nextTable.Released(); got.Prefix > 5 {
		t.Fatalf("released %+v while the kernel may know the state of 5", got)
	}

	holder.Rejoin()
	r, _ = holder.NextReport(halfLease)
	nextTable.HandleReport(halfLease, peerID(1), r)
	if got, _ := nextTable.Released(); got.Prefix != 9 {
		t.Fatalf("released %+v after the caches were dropped", got)
	}
}

func TestLaggingJoinerDelaysNoRelease(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 10_000, 1)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), 0, 10_000); len(grants) != 0 {
		t.Fatalf("granted: %+v", grants)
	}

	table.Committed(0, 10_001, 1)
	if released, _ := table.Released(); released.Prefix != 10_001 {
		t.Fatalf("released %+v: the others wait for a peer that is far behind", released)
	}
	holder.SetAcked(NewLogIndexSet(10_001, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), halfLease, 10_001); len(grants) != 1 {
		t.Fatal("not granted once it has caught up")
	}
}

// A leader is stopped, and its successor grants leases. When the first one goes on, every lease it knows of is over.
func TestStoppedLeaderAsksQuorumBeforeRelease(t *testing.T) {
	table := newShortLeaseTable(0, []cluster.PeerID{peerID(1)}, false)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(5, nil), nil)
	table.Committed(0, 5, 5)
	renewLease(t, table, holder, peerID(1), 0, 5)

	table.Committed(halfLease, 6, 5)
	table.Tick(manyLeases)
	table.Committed(manyLeases, 6, 5)
	round, asked := table.NextRound(manyLeases)
	if released, _ := table.Released(); released.Prefix != 5 || !asked {
		t.Fatalf("released %+v, asked %v", released, asked)
	}

	if _, askedAgain := table.NextRound(manyLeases + ResendInterval/2); askedAgain {
		t.Fatal("asked again at once")
	}
	if _, askedAgain := table.NextRound(manyLeases + 2*ResendInterval); !askedAgain {
		t.Fatal("not asked again after an answer was lost")
	}

	table.RoundConfirmed(manyLeases+3*ResendInterval, round, 6)
	if released, _ := table.Released(); released.Prefix != 6 {
		t.Fatalf("released %+v after a quorum confirmed", released)
	}
}

// A proposer that releases an entry itself does not wait for mounts that came later. So they must show the entry.
func TestJoinerMustAckShortcutEntryBeforeGrant(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 7, 3)
	if holders, ok := table.AllowShortcut(8); !ok || len(holders) != 0 {
		t.Fatalf("waits for %v, %v", holders, ok)
	}

	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(7, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), 0, 7); len(grants) != 0 {
		t.Fatalf("granted at 7, and 8 may be released: %+v", grants)
	}
	holder.SetAcked(NewLogIndexSet(8, nil), nil)
	if grants := renewLease(t, table, holder, peerID(1), halfLease, 7); len(grants) != 1 {
		t.Fatalf("not granted at 8: %+v", grants)
	}

	if holders, _ := table.AllowShortcut(9); len(holders) != 1 || holders[0] != (AwaitedHolder{peerID(1), 1}) {
		t.Errorf("9 waits for %v", holders)
	}
}

func TestShortcutIsRefusedDuringHoldOff(t *testing.T) {
	table := newShortLeaseTable(0, []cluster.PeerID{peerID(1)}, false)
	table.Committed(0, 7, 3)
	if _, ok := table.AllowShortcut(8); ok {
		t.Error("entrusted during the hold-off")
	}
}

// The earlier leader may have released the entry.
func TestLeaseEndsWithAPreparedEntryOfAnEarlierLeader(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	table.Committed(0, 7, 3)
	holder := NewHolder(true, 1)
	holder.SetAcked(NewLogIndexSet(7, nil), nil)
	holder.HandleGrant(0, renewLease(t, table, holder, peerID(1), 0, 7)[0].Grant)

	if _, ok := holder.AnnouncePrepared(0, 8, 2); !ok {
		t.Fatal("no lease")
	}
	holder.LeaderChanged()
	holder.EntriesUndone()
	if holder.State(0) != Lost {
		t.Error("the mount still answers")
	}
}

// A tick that comes a moment too early for a renewal still renews. Other events do not.
func TestRenewalsAreAlignedWithTicks(t *testing.T) {
	holder := NewHolder(true, 1)
	holder.NextReport(0)
	holder.Tick(RenewInterval / 2)
	const earlyTick = RenewInterval - time.Millisecond
	if r, due := holder.NextReport(earlyTick); due {
		t.Errorf("a report between two ticks: %+v", r)
	}

	holder.Tick(earlyTick)
	if r, _ := holder.NextReport(earlyTick); r.Seq != 2 {
		t.Errorf("no renewal at the tick: %+v", r)
	}
	if r, due := holder.NextReport(earlyTick); due {
		t.Errorf("a second report: %+v", r)
	}
}

// A new note is sent at once. A repeated note waits for the renewal, unless the kernel has acknowledged more.
func TestRepeatedNoteWaitsForRenewal(t *testing.T) {
	holder := NewHolder(true, 1)
	holder.HandleRelease(AllAckedChangesNotice{NewLogIndexSet(9, nil)})
	holder.NextReport(0)
	for _, step := range []struct {
		seen uint64
		note string
		due  bool
	}{{5, "a", true}, {5, "b", true}, {6, "b", true}, {6, "b", false}} {
		holder.SetAcked(NewLogIndexSet(step.seen, nil), []byte(step.note))
		if r, due := holder.NextReport(1); due != step.due || (due && string(r.Note) != step.note) {
			t.Errorf("%+v: due %v, %+v", step, due, r)
		}
	}

	if r, _ := holder.NextReport(RenewInterval); string(r.Note) != "b" {
		t.Errorf("the renewal lacks the note: %+v", r)
	}
}

// The table tells when no further renewal is to be expected, and when a lease needs watching.
func TestTableReportsSteadyLeasesAndAllRenewals(t *testing.T) {
	table := newShortLeaseTable(0, nil, false)
	if table.IsSteady(0) {
		t.Error("calm before the first commit")
	}

	table.Committed(0, 1, 1)
	for n := range byte(2) {
		holder := NewHolder(true, 1)
		holder.SetAcked(NewLogIndexSet(1, nil), nil)
		renewLease(t, table, holder, peerID(n+1), 0, 1)
	}
	if !table.IsSteady(RenewInterval) || table.IsSteady(Length-2*RenewInterval) {
		t.Errorf("calm with fresh leases: %v, with ending ones: %v", table.IsSteady(RenewInterval),
			table.IsSteady(Length-2*RenewInterval))
	}

	for n := range byte(2) {
		table.HandleReport(RenewInterval, peerID(n+1),
			HolderReport{Lease: 1, Seq: 2, Holding: true, Seen: NewLogIndexSet(1, nil)})
		if table.HasAllRenewals() != (n == 1) {
			t.Errorf("after %d of 2 renewals all ask: %v", n+1, table.HasAllRenewals())
		}
	}
}
