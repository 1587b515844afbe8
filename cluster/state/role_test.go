package state

import (
	"testing"

	"dfs/net/cluster"
)

// newFixtureWithRoles returns a state with the admin host-a (session 1), a user (session 2) and a reader (session 3).
func newFixtureWithRoles(t *testing.T) *machineFixture {
	fx := newFixtureWithGenesis(t)
	userToken, readerToken := JoinTokenID{1}, JoinTokenID{2}
	fx.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: userToken, Uses: 9, Role: cluster.User}}),
		factProposal(1, 4, CreateJoinToken{JoinToken{ID: readerToken, Uses: 9, Role: cluster.Reader}}),
		factProposal(1, 5, AdmitMember{Token: userToken, Member: newMember(2, "host-b")}),
		factProposal(1, 6, AdmitMember{Token: readerToken, Member: newMember(3, "host-c")}),
		factProposal(2, 1, OpenSession{Peer: newMember(2, "").ID}),
		factProposal(3, 1, OpenSession{Peer: newMember(3, "").ID}))
	return fx
}

func (fx *machineFixture) requireRole(n byte, want cluster.Role) {
	fx.t.Helper()
	if m, err := fx.view().Member(newMember(n, "").ID); err != nil || m.Role != want {
		fx.t.Fatalf("member %d has the role %v, want %v (%v)", n, m.Role, want, err)
	}
}

func TestMembersHaveTheRoleOfTheirToken(t *testing.T) {
	fx := newFixtureWithRoles(t)
	impostor := newMember(4, "host-d")
	impostor.Role = cluster.Admin // the role that a joiner claims is ignored
	fx.mustApply(factProposal(1, 7, AdmitMember{Token: JoinTokenID{1}, Member: impostor}),
		factProposal(1, 8, CreateJoinToken{JoinToken{ID: JoinTokenID{3}, Uses: 1}}),
		factProposal(1, 9, AdmitMember{Token: JoinTokenID{3}, Member: newMember(2, "host-b")}))

	for range 2 {
		fx.requireRole(1, cluster.Admin)
		fx.requireRole(2, cluster.User) // it was a member already
		fx.requireRole(3, cluster.Reader)
		fx.requireRole(4, cluster.User)
		fx.reopen() // as after a restart
	}
	fx.requireResults([]string{"permission denied"},
		factProposal(2, 2, CreateJoinToken{JoinToken{ID: JoinTokenID{9}, Uses: 1}}))
}

func TestNonAdminMayProposeOnlyFactsAboutItself(t *testing.T) {
	self, other := newMember(2, "").ID, newMember(1, "").ID
	const denied, ok = "permission denied", "ok"
	for _, tc := range []struct {
		fact ClusterFactOp
		want string
	}{
		{CreateJoinToken{JoinToken{ID: JoinTokenID{9}, Uses: 1}}, denied},
		{RevokeJoinToken{JoinTokenID{1}}, denied},
		{AdmitMember{Token: JoinTokenID{1}, Member: newMember(5, "host-e")}, denied},
		{RemoveMember{other}, denied},
		{RemoveMember{self}, denied},
		{SetRole{self, cluster.Admin}, denied},
		{SetRole{other, cluster.Reader}, denied},
		{SetMember{ID: other, Mask: SetState, State: cluster.Draining}, denied},
		{SetMember{ID: self, Mask: SetState, State: cluster.Maintenance}, denied},
		{SetMember{ID: self, Mask: SetAddr, Addr: "h:1"}, ok},
		{SetMember{ID: self, Mask: SetState, State: cluster.Lost}, ok},
		{SetMember{ID: self, Mask: SetState, State: cluster.Alive}, ok},
		{SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: self, Since: 1}}, ok},
		{SetNoOpenWritersFlag{On: true}, ok},
		{RecordAcceptedDataLoss{}, ok},
		{SetMemberDowntime{Mask: SetUntil, MemberDowntime: MemberDowntime{Peer: self, Until: 1}}, denied},
		{SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: other, Since: 1}}, denied},
		{AddNotice{ClusterEventNotice{Peer: self, Kind: "disk"}}, ok},
		{AddNotice{ClusterEventNotice{Peer: other, Kind: "disk"}}, denied},
		{SetQuotaAlarm{Dir: 1}, denied},
		{SetRebalanceStatus{Mask: SetWanted}, denied},
		{SetBackup{Backup: Backup{Peer: self}}, denied},
		{AddDataKey{DataKey{Generation: 1, Wrapped: []byte("w")}}, denied},
		{RewrapKeys{Generation: 1}, denied},
		{AdmitWithWrappingKey{AdmitMember: AdmitMember{Token: JoinTokenID{1}, Member: newMember(5, "host-e")}}, denied},
		{EndSession{Session: 1}, denied},
		{OpenSession{Peer: other, Incarnation: 9}, denied},
	} {
		fx := newFixtureWithRoles(t)
		if fact, isSet := tc.fact.(SetMember); isSet && fact.State == cluster.Alive && fact.Mask == SetState {
			fx.mustApply(factProposal(2, 2, SetMember{ID: self, Mask: SetState, State: cluster.Lost}))
		}

		if got := fx.applyEntry(factProposal(2, 3, tc.fact))[0]; got != tc.want && (tc.want != ok || got[:2] != ok) {
			t.Errorf("%T%+v: %s, want %s", tc.fact, tc.fact, got, tc.want)
		}
	}
}

func TestLastAdminCannotBeDemotedOrRemoved(t *testing.T) {
	fx := newFixtureWithRoles(t)
	admin := newMember(1, "").ID
	fx.requireResults([]string{"refused", "refused", "refused", "ok"},
		factProposal(1, 7, SetRole{admin, cluster.User}), factProposal(1, 8, RemoveMember{admin}),
		factProposal(1, 9, SetMember{ID: admin, Mask: SetState, State: cluster.Lost}),
		factProposal(1, 10, RevokeJoinToken{JoinTokenID{1}}))
	fx.mustApply(factProposal(1, 11, SetRole{newMember(2, "").ID, cluster.Admin}),
		factProposal(1, 12, SetRole{admin, cluster.User}))
	fx.requireRole(1, cluster.User)
	// the new roles hold at once, also in the same entry
	fx.requireResults([]string{"permission denied", "ok"}, factProposal(1, 13, RevokeJoinToken{JoinTokenID{2}}),
		factProposal(2, 2, RevokeJoinToken{JoinTokenID{2}}))
}

func TestSessionsBelongToTheirPeer(t *testing.T) {
	fx := newFixtureWithRoles(t)
	a, b := newMember(1, "").ID, newMember(2, "").ID
	openSession := Encode(OpenSession{Peer: a, Incarnation: 9})
	for _, tc := range []struct {
		peer    cluster.PeerID
		session uint64
		body    []byte
		want    bool
	}{
		{a, 1, []byte{TagMeta}, true}, {b, 1, []byte{TagMeta}, false}, {b, 2, []byte{TagMeta}, true},
		{a, 9, openSession, true}, {b, 9, openSession, false}, {b, 9, []byte{TagMeta}, true},
	} {
		if got := fx.machine.Owns(tc.peer, tc.session, tc.body); got != tc.want {
			t.Errorf("%s in session %d: %v, want %v", tc.peer.Short(), tc.session, got, tc.want)
		}
	}
}

func TestOnlyAdminsLead(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	if !fx.machine.MayLead(newMember(1, "").ID) {
		t.Error("an admin may not lead")
	}
	fx = newFixtureWithRoles(t)
	for n, want := range map[byte]bool{1: true, 2: false, 3: false, 4: true} { // 4 is not known yet
		if fx.machine.MayLead(newMember(n, "").ID) != want {
			t.Errorf("member %d may lead: %v", n, !want)
		}
	}
}
