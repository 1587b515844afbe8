package state

import (
	"testing"

	"dfs/net/cluster"
)

func TestSetMemberDowntimeChangesOnlyMaskedFields(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	id := newGenesis().First.ID
	setAndCheck := func(seq uint64, mask uint32, downtime MemberDowntime, want MemberDowntime) {
		t.Helper()
		downtime.Peer = id
		fx.mustApply(factProposal(1, seq, SetMemberDowntime{Mask: mask, MemberDowntime: downtime}))
		if want != (MemberDowntime{}) {
			want.Peer = id
		}
		absences, err := fx.view().Absences()
		if err != nil || absences[id] != want || len(absences) > 1 {
			t.Errorf("%v, %v, want %+v", absences, err, want)
		}
	}

	setAndCheck(3, SetAway, MemberDowntime{}, MemberDowntime{})
	setAndCheck(4, SetUntil, MemberDowntime{Since: 1, Until: 9}, MemberDowntime{Until: 9})
	setAndCheck(5, SetAway, MemberDowntime{Since: 5, Planned: true}, MemberDowntime{Since: 5, Planned: true, Until: 9})
	setAndCheck(6, SetUntil, MemberDowntime{}, MemberDowntime{Since: 5, Planned: true})
	setAndCheck(7, SetAway, MemberDowntime{}, MemberDowntime{})

	fx.requireResults([]string{"does not exist"},
		factProposal(1, 8, SetMemberDowntime{
			Mask:           SetAway,
			MemberDowntime: MemberDowntime{Peer: cluster.PeerID{77}, Since: 1},
		}))
}

func TestRemovingMemberDeletesItsDowntime(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	b := newMember(2, "b")
	fx.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		factProposal(1, 4, AdmitMember{JoinTokenID{1}, b}),
		factProposal(1, 5, SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: b.ID, Since: 5}}),
		factProposal(1, 6, RemoveMember{b.ID}))
	if absences, err := fx.view().Absences(); err != nil || len(absences) != 0 {
		t.Errorf("%v, %v", absences, err)
	}
}
