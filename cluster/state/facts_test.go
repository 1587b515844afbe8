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
		SetQuotaAlarm{Dir: 1, New: QuotaAlarm{QuotaFull, 2, 3}, Event: ClusterEventNotice{Kind: "quota full"}},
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
	fx := newFixtureWithGenesis(t)
	for name, body := range map[string][]byte{
		"a part":  {99, 1},
		"a fact":  {TagFacts, 99},
		"a field": append(Encode(EndSession{Session: 11, Silent: true}), 1),
		"a level": Encode(RaiseFormatLevel{Level: level.Newest + 1}),
	} {
		applied := fx.machine.Applied()
		_, err := fx.machine.Apply(applied+1, []raft.Proposal{{Session: 1, Seq: 3, Low: 1, Body: body}})
		if !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "update it") ||
			fault.NextStep(err) == "" {
			t.Errorf("%s: %v", name, err)
		}
		if fx.machine.Applied() != applied || fx.machine.Knows(body) {
			t.Errorf("%s: applied, or known", name)
		}
	}

	for _, f := range sampleFacts() {
		if !fx.machine.Knows(Encode(f)) {
			t.Errorf("%T is not known", f)
		}
	}
	fx.mustApply(factProposal(1, 3, EndSession{Session: 11}))
}

func FuzzFact(f *testing.F) {
	for _, fact := range sampleFacts() {
		f.Add(Encode(fact))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		fact, err := Decode(b)
		if err != nil {
			return
		}
		decoded, err := Decode(Encode(fact))
		if err != nil || !bytes.Equal(Encode(decoded), Encode(fact)) {
			t.Fatalf("%+v became %+v (%v)", fact, decoded, err)
		}
		fx := newFixtureWithGenesis(t)
		fx.applyEntry(raft.Proposal{Session: 1, Seq: 3, Low: 1, Body: b})
	})
}

func TestGenesisSucceedsOnce(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	g, err := fx.view().Genesis()
	want := newGenesis()
	if err != nil || !reflect.DeepEqual(g, want) {
		t.Fatalf("%+v %v", g, err)
	}
	m, err := fx.view().Member(want.First.ID)
	if err != nil || m.Name != "host-a" || m.Joined != 1 || m.State != cluster.Alive {
		t.Fatalf("%+v %v", m, err)
	}

	fx.requireResults([]string{"exists"}, factProposal(1, 3, newGenesis()))
	if _, err := newFixture(t).view().Genesis(); !errors.Is(err, fault.NotExist) {
		t.Fatal(err)
	}
}

func TestAdmitMemberChecksTokenAndMakesNameUnique(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	b, c, d := newMember(2, "host-a"), newMember(3, "host-a"), newMember(4, "")
	fx.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2, Expiry: 2000}}),
		factProposal(1, 4, CreateJoinToken{JoinToken{ID: JoinTokenID{3}, Uses: 1}}),
		factProposal(1, 5, CreateJoinToken{JoinToken{ID: JoinTokenID{2}, Uses: 9, Expiry: 1000}}))

	fx.requireResults([]string{"exists"}, factProposal(1, 6, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}))
	fx.requireResults([]string{"does not exist", "refused", "invalid"},
		factProposal(1, 7, AdmitMember{JoinTokenID{9}, b}),
		factProposal(1, 8, AdmitMember{JoinTokenID{2}, b}),
		factProposal(1, 9, AdmitMember{JoinTokenID{1}, cluster.Member{ID: b.ID, Key: c.Key}}))

	fx.mustApply(factProposal(1, 10, AdmitMember{JoinTokenID{1}, b}))
	changes := fx.applied[len(fx.applied)-1].Changes
	if summary := changes[0].What.(*ClusterChangeSummary); !summary.Members || !summary.Tokens ||
		summary.Admitted == nil || summary.Admitted.ID != b.ID || summary.Admitted.Name != "host-a-2" {
		t.Fatalf("%+v", summary)
	}
	if event := changes[1].What.(MembersChanged); changes[1].Tag != TagMeta || len(event.Members) != 2 {
		t.Fatalf("%+v", event)
	}

	b.Addr = "elsewhere:1"
	// The same machine again: only its address changes.
	fx.mustApply(factProposal(1, 11, AdmitMember{JoinTokenID{1}, b}))
	fx.mustApply(factProposal(1, 12, AdmitMember{JoinTokenID{1}, c}))
	fx.requireResults([]string{"refused"}, factProposal(1, 13, AdmitMember{JoinTokenID{1}, d}))
	fx.mustApply(factProposal(1, 14, AdmitMember{JoinTokenID{3}, d}))

	members, err := fx.view().Members()
	if err != nil || len(members) != 4 {
		t.Fatal(members, err)
	}
	got, _ := fx.view().Member(b.ID)
	if got.Addr != "elsewhere:1" || got.Name != "host-a-2" || got.Joined != 5 {
		t.Fatalf("%+v", got)
	}
	got, _ = fx.view().Member(c.ID)
	if got.Name != "host-a-3" {
		t.Fatalf("%+v", got)
	}
	got, _ = fx.view().Member(d.ID)
	if got.Name != "peer-"+d.ID.Short() {
		t.Fatalf("%+v", got)
	}

	fx.requireResults([]string{"ok", "does not exist"}, factProposal(1, 15, RevokeJoinToken{JoinTokenID{3}}),
		factProposal(1, 16, RevokeJoinToken{JoinTokenID{3}}))
	tokens, err := fx.view().Tokens()
	if err != nil || len(tokens) != 2 || tokens[0].Uses != 0 || tokens[1].Uses != 9 {
		t.Fatalf("%+v %v", tokens, err)
	}
	if token, err := fx.view().Token(JoinTokenID{2}); err != nil || token.Uses != 9 {
		t.Fatal(token, err)
	}
}

// A token that is used up or has expired is kept for a day while there is room, so that a joiner learns the reason.
func TestDeadTokensAreKeptForADay(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	day := int64(24 * time.Hour)
	proposalAt := func(time int64, seq uint64, f ClusterFactOp) raft.Proposal {
		p := factProposal(1, seq, f)
		p.Time = time
		return p
	}
	hasToken := func(id byte) bool {
		_, err := fx.view().Token(JoinTokenID{id})
		return err == nil
	}

	fx.mustApply(proposalAt(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 1, Expiry: 2000}}),
		proposalAt(1, 4, CreateJoinToken{JoinToken{ID: JoinTokenID{2}, Uses: 0, Expiry: 2 * day}}),
		proposalAt(3000, 5, CreateJoinToken{JoinToken{ID: JoinTokenID{3}, Uses: 1}}))
	if !hasToken(1) || !hasToken(2) {
		t.Error("forgotten at once")
	}

	fx.mustApply(proposalAt(2001+day, 6, CreateJoinToken{JoinToken{ID: JoinTokenID{4}, Uses: 1}}))
	if hasToken(1) || !hasToken(2) || !hasToken(3) {
		t.Error("after a day: an expired one is there, or another is not")
	}

	for i := range tokensMax - 3 {
		fx.mustApply(proposalAt(day, uint64(7+i),
			CreateJoinToken{JoinToken{ID: JoinTokenID{9, byte(i >> 8), byte(i)}, Uses: 1}}))
	}
	if !hasToken(2) {
		t.Error("forgotten while there is room")
	}

	fx.mustApply(proposalAt(day, tokensMax+4, CreateJoinToken{JoinToken{ID: JoinTokenID{5}, Uses: 1}}))
	if hasToken(2) || !hasToken(3) {
		t.Error("a dead one is in the way, or a live one is gone")
	}
	fx.requireResults([]string{"over quota"},
		proposalAt(day, tokensMax+5, CreateJoinToken{JoinToken{ID: JoinTokenID{6}, Uses: 1}}))
}

func TestMemberCanBeChangedAndRemovedWithItsSession(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	b := newMember(2, "b")
	fx.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		factProposal(1, 4, AdmitMember{JoinTokenID{1}, b}))

	fx.mustApply(factProposal(1, 5, SetMember{
		ID:       b.ID,
		Mask:     SetName | SetZone | SetState | SetCapacity | SetAddr | SetHost,
		Name:     "host-a",
		Zone:     "z",
		State:    cluster.Draining,
		Capacity: 5,
		Addr:     "x:1",
		Host:     "h",
	}))
	m, err := fx.view().Member(b.ID)
	if err != nil || m.Name != "host-a-2" || m.Zone != "z" || m.State != cluster.Draining || m.Capacity != 5 ||
		m.Addr != "x:1" || m.Host != "h" || len(m.Key) != 32 {
		t.Fatalf("%+v %v", m, err)
	}

	fx.requireResults([]string{"invalid", "does not exist"},
		factProposal(1, 6, SetMember{ID: b.ID, Mask: SetState, State: cluster.Suspect}),
		factProposal(1, 7, SetMember{ID: cluster.PeerID{}}))

	fx.mustApply(factProposal(9, 1, OpenSession{Peer: b.ID}))
	fx.mustApply(factProposal(1, 8, RemoveMember{ID: b.ID}))
	if _, err := fx.view().Session(9); !errors.Is(err, fault.NotExist) {
		t.Fatal("a removed member's session goes on:", err)
	}
	fx.requireResults([]string{"does not exist", "refused"}, factProposal(1, 9, RemoveMember{ID: b.ID}),
		factProposal(1, 10, RemoveMember{ID: newMember(1, "").ID}))
}

func TestNewSessionEndsOlderSessionOfItsPeer(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	peer := newMember(1, "").ID
	fx.mustApply(factProposal(2, 1, OpenSession{Peer: peer, Incarnation: 5}))
	if changes := fx.applied[len(fx.applied)-1].Changes; changes[0].What.(*ClusterChangeSummary).Opened != 2 ||
		!slices.Equal(changes[0].What.(*ClusterChangeSummary).Ended, []uint64{1}) ||
		changes[1].What.(SessionEnded).Session != 1 {
		t.Fatalf("%+v", changes)
	}

	// a session that has ended stays ended
	fx.requireResults([]string{"the session has ended", "the session has ended"}, scriptProposal(1, 3, 1, "sx"),
		factProposal(1, 1, OpenSession{Peer: peer, Incarnation: 9}))
	// a late, older opening
	fx.requireResults([]string{"stale"}, factProposal(3, 1, OpenSession{Peer: peer, Incarnation: 4}))
	// a repeat, as after a lost answer
	fx.mustApply(factProposal(2, 2, OpenSession{Peer: peer, Incarnation: 5}))
	fx.requireResults([]string{"exists"}, factProposal(2, 3, OpenSession{Peer: peer, Incarnation: 6}))

	s, err := fx.view().Session(2)
	if err != nil || s.Peer != peer || s.Incarnation != 5 || s.Opened != 2 {
		t.Fatalf("%+v %v", s, err)
	}

	fx.mustApply(factProposal(2, 4, EndSession{Session: 2}))
	fx.requireResults([]string{"the session has ended"}, factProposal(2, 4, EndSession{Session: 2}))
	sessions, err := fx.view().Sessions()
	if err != nil || len(sessions) != 0 {
		t.Fatal(sessions, err)
	}

	r, _ := fx.machine.At(0)
	defer r.Close()
	if err := r.Scan([]byte{TagFacts, 'r'}, nil,
		func(k, _ []byte) bool { t.Errorf("%q is left", k); return true }); err != nil {
		t.Fatal(err)
	}
}

// Only the latest ended sessions are remembered.
func TestEndedSessionsAreForgotten(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	peer := newMember(1, "").ID
	for i := range uint64(endedSessionsMax + 50) {
		fx.mustApply(factProposal(100+i, 1, OpenSession{Peer: peer}))
	}

	n := 0
	r, _ := fx.machine.At(0)
	defer r.Close()
	if err := r.Scan([]byte{TagFacts, 'e'}, nil, func(_, _ []byte) bool { n++; return true }); err != nil ||
		n != endedSessionsMax {
		t.Fatal(n, err)
	}
}
