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
func advanceLeader(tab *HolderTable, now time.Duration, commit uint64) {
	tab.Tick(now)
	if n, ok := tab.NextRound(now); ok {
		tab.RoundConfirmed(now, n, commit)
	}
}

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

// renewLease plays one renewal of h through tab, including the quorum round, and returns the leader's answer.
func renewLease(
	t *testing.T, tab *HolderTable, h *Holder, who cluster.PeerID, now time.Duration, commit uint64,
) []OutgoingGrant {
	t.Helper()
	h.LeaderChanged()
	r, due := h.NextReport(now)
	if !due {
		t.Fatal("no report due after a change of leader")
	}

	tab.HandleReport(now, who, r)
	if n, ok := tab.NextRound(now); ok {
		tab.RoundConfirmed(now, n, commit)
	}

	grants := tab.TakeGrants()
	for _, l := range grants {
		h.HandleGrant(now, l.Grant)
	}
	return grants
}

func TestReleaseWaitsForHolder(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 5, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	renewLease(t, tab, h, peerID(1), 0, 5)
	if s := h.State(0); s != Held {
		t.Fatalf("state %v after a grant", s)
	}

	tab.Committed(halfLease, 8, 1)
	if r, _ := tab.Released(); r.Prefix != 5 {
		t.Fatalf("released %+v while the holder has seen 5 of 8", r)
	}

	h.SetAcked(NewLogIndexSet(6, []uint64{8}), nil)
	r, _ := h.NextReport(halfLease)
	tab.HandleReport(halfLease, peerID(1), r)
	if got, _ := tab.Released(); !reflect.DeepEqual(got, LogIndexSet{6, []uint64{8}}) {
		t.Fatalf("released %+v, want the prefix 6 and, by itself, 8", got)
	}
}

func TestSilentHolderDelaysReleaseForOneLease(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 1, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(1, nil), nil)
	renewLease(t, tab, h, peerID(1), 0, 1)

	tab.Committed(halfLease, 2, 1)
	advanceLeader(tab, h.Until()+time.Millisecond, 2)
	if r, _ := tab.Released(); r.Prefix != 1 {
		t.Fatal("released before the slack was over")
	}
	if s := h.State(h.Until()); s != Lost {
		t.Fatalf("the holder is %v at its lease's end", s)
	}

	tab.Tick(Length + ClockSlack + 1)
	if r, _ := tab.Released(); r.Prefix != 1 {
		t.Fatal("released by a leader that may have been replaced")
	}
	advanceLeader(tab, Length+ClockSlack+1, 2)
	if r, _ := tab.Released(); r.Prefix != 2 {
		t.Fatal("not released although the lease is over")
	}

	h.Rejoin()
	if s := h.State(manyLeases); s != Joining {
		t.Fatalf("%v after Rejoin", s)
	}
}

func TestStuckMountIsNotRenewed(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 1, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(1, nil), nil)
	renewLease(t, tab, h, peerID(1), 0, 1)

	tab.Committed(0, 2, 1)

	now := time.Duration(0)
	for ; now < 2*(Length+ClockSlack+AckBudget); now += RenewInterval {
		renewLease(t, tab, h, peerID(1), now, 2)
		advanceLeader(tab, now, 2)
	}
	if r, _ := tab.Released(); r.Prefix != 2 {
		t.Fatal("a mount that renews but never acknowledges a change blocks releases")
	}
	if h.State(now) != Lost {
		t.Fatal("the stuck mount was renewed")
	}

	// The mount drops its caches and keeps asking for a lease, but its disk hangs and it acknowledges no change.
	h.Rejoin()
	for commit := uint64(3); commit < 6; commit++ {
		tab.Committed(now, commit, 1)
		for range 3 {
			renewLease(t, tab, h, peerID(1), now, commit)
			now += RenewInterval
			advanceLeader(tab, now, commit)
		}
		if r, _ := tab.Released(); r.Prefix != commit {
			t.Fatalf("%+v of %d is released: the others wait for a mount that acknowledges no change", r, commit)
		}
	}

	h.SetAcked(NewLogIndexSet(5, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), now, 5); len(l) != 1 || h.State(now) != Held {
		t.Fatalf("not granted once it has caught up: %+v, %v", l, h.State(now))
	}
}

// A mount that hangs before its first lease, or while it fetches its state, also delays only one change.
func TestStuckJoinerDelaysOneRelease(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	now := time.Duration(0)
	tab.Committed(now, 6, 1)
	renewLease(t, tab, h, peerID(1), now, 6)

	for commit := uint64(7); commit < 10; commit++ {
		tab.Committed(now, commit, 1)
		for began := now; ; now += RenewInterval {
			renewLease(t, tab, h, peerID(1), now, commit)
			advanceLeader(tab, now, commit)
			if r, _ := tab.Released(); r.Prefix == commit {
				break
			}
			if commit > 7 || now-began > 2*(Length+ClockSlack+AckBudget) {
				t.Fatalf("%d is not released after %v", commit, now-began)
			}
		}
	}
}

func TestRenewalOfExpiredLeaseIsRefused(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 1, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(1, nil), nil)
	renewLease(t, tab, h, peerID(1), 0, 1)

	advanceLeader(tab, manyLeases, 1) // the leader has dropped the lease
	tab.HandleReport(manyLeases, peerID(1),
		HolderReport{Lease: 1, Seq: 9, Holding: true, Seen: NewLogIndexSet(1, nil)})
	if l := tab.TakeGrants(); len(l) != 0 {
		t.Fatalf("letters %+v by a leader that may have been replaced", l)
	}

	n, _ := tab.NextRound(manyLeases)
	tab.RoundConfirmed(manyLeases, n, 1)
	grants := tab.TakeGrants()
	if len(grants) != 1 || !grants[0].Grant.Refused {
		t.Fatalf("letters %+v, want a refusal", grants)
	}
}

func TestJoinerIsGrantedOnceCaughtUp(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 7, 3)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(6, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), 0, 7); len(l) != 0 {
		t.Fatalf("granted at 6 of 7: %+v", l)
	}

	tab.Committed(0, 8, 3)
	if r, _ := tab.Released(); r.Prefix != 6 && r.Prefix != 7 {
		t.Fatalf("released %+v: the joiner is in the wait set", r)
	}
	h.SetAcked(NewLogIndexSet(8, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), halfLease, 8); len(l) != 1 {
		t.Fatalf("not granted after catching up: %+v", l)
	}
}

func TestNewLeaderWaitsForReportsOrOneLease(t *testing.T) {
	for _, removedLately := range []bool{false, true} {
		tab := newShortLeaseTable(0, []cluster.PeerID{peerID(1), peerID(2)}, removedLately)
		tab.Committed(0, 4, 2)
		tab.HandleReport(0, peerID(1), HolderReport{Lease: 1, Holding: true, Seen: NewLogIndexSet(4, nil)})
		if r, _ := tab.Released(); r.Prefix != 0 {
			t.Fatal("released before every member reported")
		}

		tab.HandleReport(0, peerID(2), HolderReport{})
		if r, _ := tab.Released(); (r.Prefix == 4) == removedLately {
			t.Fatalf("removedLately=%v: released %+v after every member reported", removedLately, r)
		}

		advanceLeader(tab, Length+ClockSlack+1, 4)
		if r, _ := tab.Released(); r.Prefix != 4 {
			t.Fatal("not released after the hold-off")
		}
	}
}

func TestNoGrantBeforeFirstEntryOfTerm(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.HandleReport(0, peerID(1), HolderReport{Lease: 1, Seq: 1, Seen: NewLogIndexSet(9, nil)})
	if _, ok := tab.NextRound(0); ok {
		t.Fatal("a round before the own-term entry is committed")
	}
}

func TestGrantCountsFromSendingOfRenewal(t *testing.T) {
	h := NewHolder(true, 7)
	r, _ := h.NextReport(halfLease)
	h.HandleGrant(3*halfLease/2, Grant{Lease: 7, Seq: r.Seq})
	if h.Until() != halfLease+Length {
		t.Fatalf("until %v", h.Until())
	}

	late := NewHolder(true, 7)
	r, _ = late.NextReport(0)
	late.HandleGrant(halfLease+Length, Grant{Lease: 7, Seq: r.Seq})
	if late.State(halfLease+Length) == Held {
		t.Fatal("a grant that arrives after its own end was taken")
	}
}

func TestMessagesRoundTrip(t *testing.T) {
	rep := HolderReport{
		Lease:   3,
		Seq:     9,
		Holding: true,
		Seen:    LogIndexSet{5, []uint64{7, 1 << 40}},
		Note:    []byte("n"),
	}
	var rep2 HolderReport
	if err := rep2.Decode(rep.Append(nil)); err != nil || !reflect.DeepEqual(rep, rep2) {
		t.Fatalf("%+v, %v", rep2, err)
	}

	gr := Grant{Lease: 3, Seq: 9, Refused: true, Released: LogIndexSet{5, []uint64{9}}}
	var gr2 Grant
	if err := gr2.Decode(gr.Append(nil)); err != nil || !reflect.DeepEqual(gr, gr2) {
		t.Fatalf("%+v, %v", gr2, err)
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
		var e, again EarlyInvalidationAck
		if e.Decode(b) != nil {
			return
		}
		if err := again.Decode(e.Append(nil)); err != nil || again != e {
			t.Fatalf("%+v became %+v, %v", e, again, err)
		}
	})
}

// Changes that a kernel acknowledges early count once they are committed, if the holder has that lease.
func TestPreparedChangeIsReleasedOnCommit(t *testing.T) {
	h := NewHolder(true, 7)
	if _, ok := h.AnnouncePrepared(halfLease, 6, 2); ok {
		t.Fatal("Prepared succeeds without a lease")
	}

	h.SetAcked(NewLogIndexSet(5, nil), nil)
	r, _ := h.NextReport(halfLease)
	h.HandleGrant(halfLease, Grant{Lease: 7, Seq: r.Seq})
	a := peerID(1)
	table := newShortLeaseTable(0, []cluster.PeerID{a}, false)
	table.Committed(halfLease, 5, 5)
	table.HandleReport(halfLease, a, r)
	round, _ := table.NextRound(halfLease)

	ackEarly := func(index uint64) {
		e, ok := h.AnnouncePrepared(halfLease, index, 2)
		if !ok || e != (EarlyInvalidationAck{Lease: 7, Index: index, Term: 2}) {
			t.Fatalf("%+v, %v", e, ok)
		}
		table.HandlePrepareAck(halfLease, a, e)
	}

	ackEarly(6)
	table.RoundConfirmed(halfLease, round, 5)
	table.Committed(halfLease, 6, 5)
	if seen, _ := table.Released(); seen.Prefix != 5 {
		t.Fatalf("Prepared of a holder without a grant counts: %+v", seen)
	}

	ackEarly(7)
	if seen, _ := table.Released(); seen.Prefix != 6 {
		t.Fatalf("released beyond what is committed: %+v", seen)
	}

	table.HandlePrepareAck(halfLease, a, EarlyInvalidationAck{Lease: 6, Index: 9, Term: 2})
	table.Committed(halfLease, 9, 5)
	if seen, _ := table.Released(); seen.Prefix != 7 {
		t.Fatalf("Prepared of an old lease counts: %+v", seen)
	}

	// The leader knows already: the holder repeats its report only if the release does not come.
	h.SetAcked(NewLogIndexSet(7, nil), nil)
	if r, due := h.NextReport(halfLease + 1); due {
		t.Fatalf("%+v", r)
	}
	if _, due := h.NextReport(halfLease + ResendInterval); !due {
		t.Fatal("no repeated report although the release did not come")
	}

	h.LeaderChanged()
	if r, due := h.NextReport(halfLease + ResendInterval); !due || r.Seen.Prefix != 7 {
		t.Fatalf("a new leader is told %+v", r)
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
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 5, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	renewLease(t, tab, h, peerID(1), 0, 5)

	tab.Committed(0, 9, 1)
	h.SnapshotInstalled(9)
	h.SetAcked(NewLogIndexSet(9, nil), nil)
	r, _ := h.NextReport(halfLease)
	tab.HandleReport(halfLease, peerID(1), r)
	if got, _ := tab.Released(); got.Prefix != 5 {
		t.Fatalf("released %+v while the kernel may know the state of 5", got)
	}

	h.Rejoin()
	r, _ = h.NextReport(halfLease)
	tab.HandleReport(halfLease, peerID(1), r)
	if got, _ := tab.Released(); got.Prefix != 9 {
		t.Fatalf("released %+v after the caches were dropped", got)
	}
}

// When a snapshot replaces an entry that the kernel had acknowledged early, the lease must end before other mounts show
// a change that this kernel has lost.
func TestUndonePreparedChangeEndsLease(t *testing.T) {
	for _, c := range []struct {
		early, acked uint64
		want         State
	}{{0, 5, Held}, {6, 5, Lost}, {6, 6, Held}} {
		tab := newShortLeaseTable(0, nil, false)
		tab.Committed(0, 5, 1)
		h := NewHolder(true, 1)
		h.SetAcked(NewLogIndexSet(5, nil), nil)
		renewLease(t, tab, h, peerID(1), 0, 5)

		if c.early > 0 {
			if _, ok := h.AnnouncePrepared(0, c.early, 1); !ok {
				t.Fatal("no lease")
			}
		}
		h.SetAcked(NewLogIndexSet(c.acked, nil), nil)
		h.EntriesUndone()
		if h.State(0) != c.want {
			t.Errorf("announced %d early, has %d: %v, want %v", c.early, c.acked, h.State(0), c.want)
		}
	}
}

func TestNewLeaderWaitsForMountWithoutLeaseButWithCaches(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 5, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	renewLease(t, tab, h, peerID(1), 0, 5)

	h.SnapshotInstalled(9)
	next := newShortLeaseTable(halfLease, []cluster.PeerID{peerID(1)}, false)
	next.Committed(halfLease, 9, 6)
	h.LeaderChanged()
	r, _ := h.NextReport(halfLease)
	next.HandleReport(halfLease, peerID(1), r)
	if got, _ := next.Released(); got.Prefix > 5 {
		t.Fatalf("released %+v while the kernel may know the state of 5", got)
	}

	h.Rejoin()
	r, _ = h.NextReport(halfLease)
	next.HandleReport(halfLease, peerID(1), r)
	if got, _ := next.Released(); got.Prefix != 9 {
		t.Fatalf("released %+v after the caches were dropped", got)
	}
}

func TestLaggingJoinerDelaysNoRelease(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 10_000, 1)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), 0, 10_000); len(l) != 0 {
		t.Fatalf("granted: %+v", l)
	}

	tab.Committed(0, 10_001, 1)
	if r, _ := tab.Released(); r.Prefix != 10_001 {
		t.Fatalf("released %+v: the others wait for a peer that is far behind", r)
	}
	h.SetAcked(NewLogIndexSet(10_001, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), halfLease, 10_001); len(l) != 1 {
		t.Fatal("not granted once it has caught up")
	}
}

// A leader is stopped, and its successor grants leases. When the first one goes on, every lease it knows of is over.
func TestStoppedLeaderAsksQuorumBeforeRelease(t *testing.T) {
	tab := newShortLeaseTable(0, []cluster.PeerID{peerID(1)}, false)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(5, nil), nil)
	tab.Committed(0, 5, 5)
	renewLease(t, tab, h, peerID(1), 0, 5)

	tab.Committed(halfLease, 6, 5)
	tab.Tick(manyLeases)
	tab.Committed(manyLeases, 6, 5)
	n, asked := tab.NextRound(manyLeases)
	if r, _ := tab.Released(); r.Prefix != 5 || !asked {
		t.Fatalf("released %+v, asked %v", r, asked)
	}

	if _, again := tab.NextRound(manyLeases + ResendInterval/2); again {
		t.Fatal("asked again at once")
	}
	if _, again := tab.NextRound(manyLeases + 2*ResendInterval); !again {
		t.Fatal("not asked again after an answer was lost")
	}

	tab.RoundConfirmed(manyLeases+3*ResendInterval, n, 6)
	if r, _ := tab.Released(); r.Prefix != 6 {
		t.Fatalf("released %+v after a quorum confirmed", r)
	}
}

// A proposer that releases an entry itself does not wait for mounts that came later. So they must show the entry.
func TestJoinerMustAckShortcutEntryBeforeGrant(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 7, 3)
	if holders, ok := tab.AllowShortcut(8); !ok || len(holders) != 0 {
		t.Fatalf("waits for %v, %v", holders, ok)
	}

	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(7, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), 0, 7); len(l) != 0 {
		t.Fatalf("granted at 7, and 8 may be released: %+v", l)
	}
	h.SetAcked(NewLogIndexSet(8, nil), nil)
	if l := renewLease(t, tab, h, peerID(1), halfLease, 7); len(l) != 1 {
		t.Fatalf("not granted at 8: %+v", l)
	}

	if holders, _ := tab.AllowShortcut(9); len(holders) != 1 || holders[0] != (AwaitedHolder{peerID(1), 1}) {
		t.Errorf("9 waits for %v", holders)
	}
}

func TestShortcutIsRefusedDuringHoldOff(t *testing.T) {
	tab := newShortLeaseTable(0, []cluster.PeerID{peerID(1)}, false)
	tab.Committed(0, 7, 3)
	if _, ok := tab.AllowShortcut(8); ok {
		t.Error("entrusted during the hold-off")
	}
}

// The earlier leader may have released the entry.
func TestLeaseEndsWithAPreparedEntryOfAnEarlierLeader(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	tab.Committed(0, 7, 3)
	h := NewHolder(true, 1)
	h.SetAcked(NewLogIndexSet(7, nil), nil)
	h.HandleGrant(0, renewLease(t, tab, h, peerID(1), 0, 7)[0].Grant)

	if _, ok := h.AnnouncePrepared(0, 8, 2); !ok {
		t.Fatal("no lease")
	}
	h.LeaderChanged()
	h.EntriesUndone()
	if h.State(0) != Lost {
		t.Error("the mount still answers")
	}
}

// A tick that comes a moment too early for a renewal still renews. Other events do not.
func TestRenewalsAreAlignedWithTicks(t *testing.T) {
	h := NewHolder(true, 1)
	h.NextReport(0)
	h.Tick(RenewInterval / 2)
	const early = RenewInterval - time.Millisecond
	if r, due := h.NextReport(early); due {
		t.Errorf("a report between two ticks: %+v", r)
	}

	h.Tick(early)
	if r, _ := h.NextReport(early); r.Seq != 2 {
		t.Errorf("no renewal at the tick: %+v", r)
	}
	if r, due := h.NextReport(early); due {
		t.Errorf("a second report: %+v", r)
	}
}

// A new note is sent at once. A repeated note waits for the renewal, unless the kernel has acknowledged more.
func TestRepeatedNoteWaitsForRenewal(t *testing.T) {
	h := NewHolder(true, 1)
	h.HandleRelease(AllAckedChangesNotice{NewLogIndexSet(9, nil)})
	h.NextReport(0)
	for _, step := range []struct {
		seen uint64
		note string
		due  bool
	}{{5, "a", true}, {5, "b", true}, {6, "b", true}, {6, "b", false}} {
		h.SetAcked(NewLogIndexSet(step.seen, nil), []byte(step.note))
		if r, due := h.NextReport(1); due != step.due || (due && string(r.Note) != step.note) {
			t.Errorf("%+v: due %v, %+v", step, due, r)
		}
	}

	if r, _ := h.NextReport(RenewInterval); string(r.Note) != "b" {
		t.Errorf("the renewal lacks the note: %+v", r)
	}
}

// The table tells when no further renewal is to be expected, and when a lease needs watching.
func TestTableReportsSteadyLeasesAndAllRenewals(t *testing.T) {
	tab := newShortLeaseTable(0, nil, false)
	if tab.IsSteady(0) {
		t.Error("calm before the first commit")
	}

	tab.Committed(0, 1, 1)
	for n := range byte(2) {
		h := NewHolder(true, 1)
		h.SetAcked(NewLogIndexSet(1, nil), nil)
		renewLease(t, tab, h, peerID(n+1), 0, 1)
	}
	if !tab.IsSteady(RenewInterval) || tab.IsSteady(Length-2*RenewInterval) {
		t.Errorf("calm with fresh leases: %v, with ending ones: %v", tab.IsSteady(RenewInterval),
			tab.IsSteady(Length-2*RenewInterval))
	}

	for n := range byte(2) {
		tab.HandleReport(RenewInterval, peerID(n+1),
			HolderReport{Lease: 1, Seq: 2, Holding: true, Seen: NewLogIndexSet(1, nil)})
		if tab.HasAllRenewals() != (n == 1) {
			t.Errorf("after %d of 2 renewals all ask: %v", n+1, tab.HasAllRenewals())
		}
	}
}
