package state

import (
	"testing"

	"dfs/net/cluster"
)

// newFixtureWithRoles returns a state with the admin host-a (session 1), a user (session 2) and a reader (session 3).
func newFixtureWithRoles(t *testing.T) *machineFixture {
	l := newFixtureWithGenesis(t)
	users, readers := JoinTokenID{1}, JoinTokenID{2}
	l.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: users, Uses: 9, Role: cluster.User}}),
		factProposal(1, 4, CreateJoinToken{JoinToken{ID: readers, Uses: 9, Role: cluster.Reader}}),
		factProposal(1, 5, AdmitMember{Token: users, Member: newMember(2, "host-b")}),
		factProposal(1, 6, AdmitMember{Token: readers, Member: newMember(3, "host-c")}),
		factProposal(2, 1, OpenSession{Peer: newMember(2, "").ID}),
		factProposal(3, 1, OpenSession{Peer: newMember(3, "").ID}))
	return l
}

func (l *machineFixture) requireRole(n byte, want cluster.Role) {
	l.t.Helper()
	if m, err := l.view().Member(newMember(n, "").ID); err != nil || m.Role != want {
		l.t.Fatalf("member %d has the role %v, want %v (%v)", n, m.Role, want, err)
	}
}

func TestMembersHaveTheRoleOfTheirToken(t *testing.T) {
	l := newFixtureWithRoles(t)
	claims := newMember(4, "host-d")
	claims.Role = cluster.Admin // what a joiner says does not count
	l.mustApply(factProposal(1, 7, AdmitMember{Token: JoinTokenID{1}, Member: claims}),
		factProposal(1, 8, CreateJoinToken{JoinToken{ID: JoinTokenID{3}, Uses: 1}}),
		factProposal(1, 9, AdmitMember{Token: JoinTokenID{3}, Member: newMember(2, "host-b")}))

	for range 2 {
		l.requireRole(1, cluster.Admin)
		l.requireRole(2, cluster.User) // it was a member already
		l.requireRole(3, cluster.Reader)
		l.requireRole(4, cluster.User)
		l.reopen() // as after a restart
	}
	l.requireResults([]string{"permission denied"},
		factProposal(2, 2, CreateJoinToken{JoinToken{ID: JoinTokenID{9}, Uses: 1}}))
}

func TestNonAdminMayProposeOnlyFactsAboutItself(t *testing.T) {
	self, other := newMember(2, "").ID, newMember(1, "").ID
	const no, ok = "permission denied", "ok"
	for _, x := range []struct {
		f    ClusterFactOp
		want string
	}{
		{CreateJoinToken{JoinToken{ID: JoinTokenID{9}, Uses: 1}}, no},
		{RevokeJoinToken{JoinTokenID{1}}, no},
		{AdmitMember{Token: JoinTokenID{1}, Member: newMember(5, "host-e")}, no},
		{RemoveMember{other}, no},
		{RemoveMember{self}, no},
		{SetRole{self, cluster.Admin}, no},
		{SetRole{other, cluster.Reader}, no},
		{SetMember{ID: other, Mask: SetState, State: cluster.Draining}, no},
		{SetMember{ID: self, Mask: SetState, State: cluster.Maintenance}, no},
		{SetMember{ID: self, Mask: SetAddr, Addr: "h:1"}, ok},
		{SetMember{ID: self, Mask: SetState, State: cluster.Lost}, ok},
		{SetMember{ID: self, Mask: SetState, State: cluster.Alive}, ok},
		{SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: self, Since: 1}}, ok},
		{SetNoOpenWritersFlag{On: true}, ok},
		{RecordAcceptedDataLoss{}, ok},
		{SetMemberDowntime{Mask: SetUntil, MemberDowntime: MemberDowntime{Peer: self, Until: 1}}, no},
		{SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: other, Since: 1}}, no},
		{AddNotice{ClusterEventNotice{Peer: self, Kind: "disk"}}, ok},
		{AddNotice{ClusterEventNotice{Peer: other, Kind: "disk"}}, no},
		{SetRebalanceStatus{Mask: SetWanted}, no},
		{SetBackup{Backup: Backup{Peer: self}}, no},
		{AddDataKey{DataKey{Generation: 1, Wrapped: []byte("w")}}, no},
		{RewrapKeys{Generation: 1}, no},
		{AdmitWithWrappingKey{AdmitMember: AdmitMember{Token: JoinTokenID{1}, Member: newMember(5, "host-e")}}, no},
		{EndSession{Session: 1}, no},
		{OpenSession{Peer: other, Incarnation: 9}, no},
	} {
		l := newFixtureWithRoles(t)
		if f, is := x.f.(SetMember); is && f.State == cluster.Alive && f.Mask == SetState {
			l.mustApply(factProposal(2, 2, SetMember{ID: self, Mask: SetState, State: cluster.Lost}))
		}

		if got := l.applyEntry(factProposal(2, 3, x.f))[0]; got != x.want && (x.want != ok || got[:2] != ok) {
			t.Errorf("%T%+v: %s, want %s", x.f, x.f, got, x.want)
		}
	}
}

func TestLastAdminCannotBeDemotedOrRemoved(t *testing.T) {
	l := newFixtureWithRoles(t)
	a := newMember(1, "").ID
	l.requireResults([]string{"refused", "refused", "refused", "ok"},
		factProposal(1, 7, SetRole{a, cluster.User}), factProposal(1, 8, RemoveMember{a}),
		factProposal(1, 9, SetMember{ID: a, Mask: SetState, State: cluster.Lost}),
		factProposal(1, 10, RevokeJoinToken{JoinTokenID{1}}))
	l.mustApply(factProposal(1, 11, SetRole{newMember(2, "").ID, cluster.Admin}),
		factProposal(1, 12, SetRole{a, cluster.User}))
	l.requireRole(1, cluster.User)
	// the new roles hold at once, also in the same entry
	l.requireResults([]string{"permission denied", "ok"}, factProposal(1, 13, RevokeJoinToken{JoinTokenID{2}}),
		factProposal(2, 2, RevokeJoinToken{JoinTokenID{2}}))
}

func TestSessionsBelongToTheirPeer(t *testing.T) {
	l := newFixtureWithRoles(t)
	a, b := newMember(1, "").ID, newMember(2, "").ID
	open := Encode(OpenSession{Peer: a, Incarnation: 9})
	for _, x := range []struct {
		peer    cluster.PeerID
		session uint64
		body    []byte
		want    bool
	}{
		{a, 1, []byte{TagMeta}, true}, {b, 1, []byte{TagMeta}, false}, {b, 2, []byte{TagMeta}, true},
		{a, 9, open, true}, {b, 9, open, false}, {b, 9, []byte{TagMeta}, true},
	} {
		if got := l.machine.Owns(x.peer, x.session, x.body); got != x.want {
			t.Errorf("%s in session %d: %v, want %v", x.peer.Short(), x.session, got, x.want)
		}
	}
}

func TestOnlyAdminsLead(t *testing.T) {
	l := newFixtureWithGenesis(t)
	if !l.machine.MayLead(newMember(1, "").ID) {
		t.Error("an admin may not lead")
	}
	l = newFixtureWithRoles(t)
	for n, want := range map[byte]bool{1: true, 2: false, 3: false, 4: true} { // 4 is not known yet
		if l.machine.MayLead(newMember(n, "").ID) != want {
			t.Errorf("member %d may lead: %v", n, !want)
		}
	}
}
