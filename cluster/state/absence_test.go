package state

import (
	"testing"

	"dfs/net/cluster"
)

func TestSetMemberDowntimeChangesOnlyMaskedFields(t *testing.T) {
	l := newFixtureWithGenesis(t)
	id := newGenesis().First.ID
	set := func(seq uint64, mask uint32, a MemberDowntime, want MemberDowntime) {
		t.Helper()
		a.Peer = id
		l.mustApply(factProposal(1, seq, SetMemberDowntime{Mask: mask, MemberDowntime: a}))
		if want != (MemberDowntime{}) {
			want.Peer = id
		}
		all, err := l.view().Absences()
		if err != nil || all[id] != want || len(all) > 1 {
			t.Errorf("%v, %v, want %+v", all, err, want)
		}
	}

	set(3, SetAway, MemberDowntime{}, MemberDowntime{})
	set(4, SetUntil, MemberDowntime{Since: 1, Until: 9}, MemberDowntime{Until: 9})
	set(5, SetAway, MemberDowntime{Since: 5, Planned: true}, MemberDowntime{Since: 5, Planned: true, Until: 9})
	set(6, SetUntil, MemberDowntime{}, MemberDowntime{Since: 5, Planned: true})
	set(7, SetAway, MemberDowntime{}, MemberDowntime{})

	l.requireResults([]string{"does not exist"},
		factProposal(1, 8, SetMemberDowntime{
			Mask:           SetAway,
			MemberDowntime: MemberDowntime{Peer: cluster.PeerID{77}, Since: 1},
		}))
}

func TestRemovingMemberDeletesItsDowntime(t *testing.T) {
	l := newFixtureWithGenesis(t)
	b := newMember(2, "b")
	l.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		factProposal(1, 4, AdmitMember{JoinTokenID{1}, b}),
		factProposal(1, 5, SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: b.ID, Since: 5}}),
		factProposal(1, 6, RemoveMember{b.ID}))
	if all, err := l.view().Absences(); err != nil || len(all) != 0 {
		t.Errorf("%v, %v", all, err)
	}
}
