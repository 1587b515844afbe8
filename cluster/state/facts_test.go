package state

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func sampleFacts() []ClusterFactOp {
	return []ClusterFactOp{
		newGenesis(),
		AdmitMember{Token: JoinTokenID{1}, Member: newMember(2, "b")},
		SetMember{
			ID:       cluster.PeerID{1},
			Mask:     63,
			Name:     "n",
			Addr:     "a",
			Zone:     "z",
			Host:     "h",
			Capacity: -5,
			State:    cluster.Lost,
		},
		RemoveMember{ID: cluster.PeerID{2}},
		CreateJoinToken{Token: JoinToken{ID: JoinTokenID{3}, Key: [32]byte{4}, Expiry: 5, Uses: 6, Created: 7}},
		RevokeJoinToken{ID: JoinTokenID{8}},
		OpenSession{Peer: cluster.PeerID{9}, Incarnation: 10},
		EndSession{Session: 11},
		SetNoOpenWritersFlag{On: true},
		RecordAcceptedDataLoss{},
		RaiseFormatLevel{Level: level.Newest},
		AddNotice{ClusterEventNotice{Time: 5, Peer: cluster.PeerID{4}, Kind: "disk", Text: "full"}},
		SetMemberDowntime{Mask: SetAway | SetUntil, MemberDowntime: MemberDowntime{
			Peer:    cluster.PeerID{4},
			Since:   7,
			Planned: true,
			Until:   9,
		}},
		SetMemberDowntime{Mask: SetReason, MemberDowntime: MemberDowntime{Peer: cluster.PeerID{4}, Reason: Asleep}},
		SetRebalanceStatus{
			Mask: SetWanted | SetRun,
			BalanceStatus: BalanceStatus{
				Held:   true,
				Wanted: true,
				Began:  1,
				Ended:  2,
				Moved:  3,
				Left:   4,
				Rest:   5,
				Note:   "x",
			},
		},
		SetBackup{BackupDefined, Backup{
			ID:         BackupID{1},
			Peer:       cluster.PeerID{2},
			Dir:        "/d",
			Repository: "/r",
			Every:      3,
			Since:      4,
			Good:       5,
			Took:       6,
			Files:      7,
			Bytes:      8,
			Failed:     9,
			Failures:   10,
			Cause:      "c",
			Reminded:   true,
		}},
		AddDataKey{DataKey{Generation: 1, Wrapped: []byte("w")}},
		RewrapKeys{
			Generation: 2,
			Holders:    []MemberWrappingKey{{cluster.PeerID{1}, []byte("h")}},
			Keys:       [][]byte{[]byte("k")},
			Added:      []byte("a"),
		},
		AdmitWithWrappingKey{AdmitMember{Token: JoinTokenID{1}, Member: newMember(2, "b")}, 2, []byte("h")},
	}
}

func TestFactsRoundTrip(t *testing.T) {
	for _, f := range sampleFacts() {
		b := Encode(f)
		if got, err := Decode(b); err != nil || !reflect.DeepEqual(got, f) {
			t.Errorf("%+v (%v), want %+v", got, err, f)
		}
		for n := range b {
			if _, err := Decode(b[:n]); !errors.Is(err, fault.Invalid) {
				t.Errorf("%T cut to %d bytes: %v", f, n, err)
			}
		}
	}
}

// A proposal that only a later version knows stops the replica and leaves its state unchanged. Any answer would
// differ from that of newer replicas.
func TestProposalOfLaterVersionStopsReplica(t *testing.T) {
	l := newFixtureWithGenesis(t)
	for name, body := range map[string][]byte{
		"a part":  {99, 1},
		"a fact":  {TagFacts, 99},
		"a field": append(Encode(EndSession{Session: 11, Silent: true}), 1),
		"a level": Encode(RaiseFormatLevel{Level: level.Newest + 1}),
	} {
		at := l.machine.Applied()
		_, err := l.machine.Apply(at+1, []raft.Proposal{{Session: 1, Seq: 3, Low: 1, Body: body}})
		if !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "update it") ||
			fault.NextStep(err) == "" {
			t.Errorf("%s: %v", name, err)
		}
		if l.machine.Applied() != at || l.machine.Knows(body) {
			t.Errorf("%s: applied, or known", name)
		}
	}

	for _, f := range sampleFacts() {
		if !l.machine.Knows(Encode(f)) {
			t.Errorf("%T is not known", f)
		}
	}
	l.mustApply(factProposal(1, 3, EndSession{Session: 11}))
}

func FuzzFact(f *testing.F) {
	for _, x := range sampleFacts() {
		f.Add(Encode(x))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		x, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(Encode(x))
		if err != nil || !bytes.Equal(Encode(again), Encode(x)) {
			t.Fatalf("%+v became %+v (%v)", x, again, err)
		}
		l := newFixtureWithGenesis(t)
		l.applyEntry(raft.Proposal{Session: 1, Seq: 3, Low: 1, Body: b})
	})
}

func TestGenesisSucceedsOnce(t *testing.T) {
	l := newFixtureWithGenesis(t)
	g, err := l.view().Genesis()
	want := newGenesis()
	if err != nil || !reflect.DeepEqual(g, want) {
		t.Fatalf("%+v %v", g, err)
	}
	m, err := l.view().Member(want.First.ID)
	if err != nil || m.Name != "host-a" || m.Joined != 1 || m.State != cluster.Alive {
		t.Fatalf("%+v %v", m, err)
	}

	l.requireResults([]string{"exists"}, factProposal(1, 3, newGenesis()))
	if _, err := newFixture(t).view().Genesis(); !errors.Is(err, fault.NotExist) {
		t.Fatal(err)
	}
}

func TestAdmitMemberChecksTokenAndMakesNameUnique(t *testing.T) {
	l := newFixtureWithGenesis(t)
	b, c, d := newMember(2, "host-a"), newMember(3, "host-a"), newMember(4, "")
	l.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2, Expiry: 2000}}),
		factProposal(1, 4, CreateJoinToken{JoinToken{ID: JoinTokenID{3}, Uses: 1}}),
		factProposal(1, 5, CreateJoinToken{JoinToken{ID: JoinTokenID{2}, Uses: 9, Expiry: 1000}}))

	l.requireResults([]string{"exists"}, factProposal(1, 6, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}))
	l.requireResults([]string{"does not exist", "refused", "invalid"},
		factProposal(1, 7, AdmitMember{JoinTokenID{9}, b}),
		factProposal(1, 8, AdmitMember{JoinTokenID{2}, b}),
		factProposal(1, 9, AdmitMember{JoinTokenID{1}, cluster.Member{ID: b.ID, Key: c.Key}}))

	l.mustApply(factProposal(1, 10, AdmitMember{JoinTokenID{1}, b}))
	a := l.applied[len(l.applied)-1].Changes
	if f := a[0].What.(*ClusterChangeSummary); !f.Members || !f.Tokens || f.Admitted == nil || f.Admitted.ID != b.ID ||
		f.Admitted.Name != "host-a-2" {
		t.Fatalf("%+v", f)
	}
	if e := a[1].What.(MembersChanged); a[1].Tag != TagMeta || len(e.Members) != 2 {
		t.Fatalf("%+v", e)
	}

	b.Addr = "elsewhere:1"
	l.mustApply(factProposal(1, 11, AdmitMember{JoinTokenID{1}, b})) // the same machine again: only its address changes
	l.mustApply(factProposal(1, 12, AdmitMember{JoinTokenID{1}, c}))
	l.requireResults([]string{"refused"}, factProposal(1, 13, AdmitMember{JoinTokenID{1}, d}))
	l.mustApply(factProposal(1, 14, AdmitMember{JoinTokenID{3}, d}))

	all, err := l.view().Members()
	if err != nil || len(all) != 4 {
		t.Fatal(all, err)
	}
	got, _ := l.view().Member(b.ID)
	if got.Addr != "elsewhere:1" || got.Name != "host-a-2" || got.Joined != 5 {
		t.Fatalf("%+v", got)
	}
	got, _ = l.view().Member(c.ID)
	if got.Name != "host-a-3" {
		t.Fatalf("%+v", got)
	}
	got, _ = l.view().Member(d.ID)
	if got.Name != "peer-"+d.ID.Short() {
		t.Fatalf("%+v", got)
	}

	l.requireResults([]string{"ok", "does not exist"}, factProposal(1, 15, RevokeJoinToken{JoinTokenID{3}}),
		factProposal(1, 16, RevokeJoinToken{JoinTokenID{3}}))
	tokens, err := l.view().Tokens()
	if err != nil || len(tokens) != 2 || tokens[0].Uses != 0 || tokens[1].Uses != 9 {
		t.Fatalf("%+v %v", tokens, err)
	}
	if tok, err := l.view().Token(JoinTokenID{2}); err != nil || tok.Uses != 9 {
		t.Fatal(tok, err)
	}
}

// A token that is used up or has expired is kept for a day while there is room, so that a joiner learns the reason.
func TestDeadTokensAreKeptForADay(t *testing.T) {
	l := newFixtureWithGenesis(t)
	day := int64(24 * time.Hour)
	at := func(time int64, seq uint64, f ClusterFactOp) raft.Proposal {
		p := factProposal(1, seq, f)
		p.Time = time
		return p
	}
	hasToken := func(id byte) bool {
		_, err := l.view().Token(JoinTokenID{id})
		return err == nil
	}

	l.mustApply(at(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 1, Expiry: 2000}}),
		at(1, 4, CreateJoinToken{JoinToken{ID: JoinTokenID{2}, Uses: 0, Expiry: 2 * day}}),
		at(3000, 5, CreateJoinToken{JoinToken{ID: JoinTokenID{3}, Uses: 1}}))
	if !hasToken(1) || !hasToken(2) {
		t.Error("forgotten at once")
	}

	l.mustApply(at(2001+day, 6, CreateJoinToken{JoinToken{ID: JoinTokenID{4}, Uses: 1}}))
	if hasToken(1) || !hasToken(2) || !hasToken(3) {
		t.Error("after a day: an expired one is there, or another is not")
	}

	for i := range tokensMax - 3 {
		l.mustApply(at(day, uint64(7+i),
			CreateJoinToken{JoinToken{ID: JoinTokenID{9, byte(i >> 8), byte(i)}, Uses: 1}}))
	}
	if !hasToken(2) {
		t.Error("forgotten while there is room")
	}

	l.mustApply(at(day, tokensMax+4, CreateJoinToken{JoinToken{ID: JoinTokenID{5}, Uses: 1}}))
	if hasToken(2) || !hasToken(3) {
		t.Error("a dead one is in the way, or a live one is gone")
	}
	l.requireResults([]string{"over quota"},
		at(day, tokensMax+5, CreateJoinToken{JoinToken{ID: JoinTokenID{6}, Uses: 1}}))
}

func TestMemberCanBeChangedAndRemovedWithItsSession(t *testing.T) {
	l := newFixtureWithGenesis(t)
	b := newMember(2, "b")
	l.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		factProposal(1, 4, AdmitMember{JoinTokenID{1}, b}))

	l.mustApply(factProposal(1, 5, SetMember{
		ID:       b.ID,
		Mask:     SetName | SetZone | SetState | SetCapacity | SetAddr | SetHost,
		Name:     "host-a",
		Zone:     "z",
		State:    cluster.Draining,
		Capacity: 5,
		Addr:     "x:1",
		Host:     "h",
	}))
	m, err := l.view().Member(b.ID)
	if err != nil || m.Name != "host-a-2" || m.Zone != "z" || m.State != cluster.Draining || m.Capacity != 5 ||
		m.Addr != "x:1" || m.Host != "h" || len(m.Key) != 32 {
		t.Fatalf("%+v %v", m, err)
	}

	l.requireResults([]string{"invalid", "does not exist"},
		factProposal(1, 6, SetMember{ID: b.ID, Mask: SetState, State: cluster.Suspect}),
		factProposal(1, 7, SetMember{ID: cluster.PeerID{}}))

	l.mustApply(factProposal(9, 1, OpenSession{Peer: b.ID}))
	l.mustApply(factProposal(1, 8, RemoveMember{ID: b.ID}))
	if _, err := l.view().Session(9); !errors.Is(err, fault.NotExist) {
		t.Fatal("a removed member's session goes on:", err)
	}
	l.requireResults([]string{"does not exist", "refused"}, factProposal(1, 9, RemoveMember{ID: b.ID}),
		factProposal(1, 10, RemoveMember{ID: newMember(1, "").ID}))
}

func TestNewSessionEndsOlderSessionOfItsPeer(t *testing.T) {
	l := newFixtureWithGenesis(t)
	a := newMember(1, "").ID
	l.mustApply(factProposal(2, 1, OpenSession{Peer: a, Incarnation: 5}))
	if f := l.applied[len(l.applied)-1].Changes; f[0].What.(*ClusterChangeSummary).Opened != 2 ||
		!slices.Equal(f[0].What.(*ClusterChangeSummary).Ended, []uint64{1}) ||
		f[1].What.(SessionEnded).Session != 1 {
		t.Fatalf("%+v", f)
	}

	// a session that has ended stays ended
	l.requireResults([]string{"the session has ended", "the session has ended"}, scriptProposal(1, 3, 1, "sx"),
		factProposal(1, 1, OpenSession{Peer: a, Incarnation: 9}))
	// a late, older opening
	l.requireResults([]string{"stale"}, factProposal(3, 1, OpenSession{Peer: a, Incarnation: 4}))
	// a repeat, as after a lost answer
	l.mustApply(factProposal(2, 2, OpenSession{Peer: a, Incarnation: 5}))
	l.requireResults([]string{"exists"}, factProposal(2, 3, OpenSession{Peer: a, Incarnation: 6}))

	s, err := l.view().Session(2)
	if err != nil || s.Peer != a || s.Incarnation != 5 || s.Opened != 2 {
		t.Fatalf("%+v %v", s, err)
	}

	l.mustApply(factProposal(2, 4, EndSession{Session: 2}))
	l.requireResults([]string{"the session has ended"}, factProposal(2, 4, EndSession{Session: 2}))
	all, err := l.view().Sessions()
	if err != nil || len(all) != 0 {
		t.Fatal(all, err)
	}

	r, _ := l.machine.At(0)
	defer r.Close()
	if err := r.Scan([]byte{TagFacts, 'r'}, nil,
		func(k, _ []byte) bool { t.Errorf("%q is left", k); return true }); err != nil {
		t.Fatal(err)
	}
}

// Only the latest ended sessions are remembered.
func TestEndedSessionsAreForgotten(t *testing.T) {
	l := newFixtureWithGenesis(t)
	a := newMember(1, "").ID
	for i := range uint64(endedSessionsMax + 50) {
		l.mustApply(factProposal(100+i, 1, OpenSession{Peer: a}))
	}

	n := 0
	r, _ := l.machine.At(0)
	defer r.Close()
	if err := r.Scan([]byte{TagFacts, 'e'}, nil, func(_, _ []byte) bool { n++; return true }); err != nil ||
		n != endedSessionsMax {
		t.Fatal(n, err)
	}
}
