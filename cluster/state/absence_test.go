package state

import (
	"testing"

	"dfs/net/cluster"
)

func TestAbsences(t *testing.T) {
	l := begun(t)
	id := genesis().First.ID
	set := func(seq uint64, mask uint32, a MemberDowntime, want MemberDowntime) {
		t.Helper()
		a.Peer = id
		l.ok(fact(1, seq, SetMemberDowntime{Mask: mask, MemberDowntime: a}))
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
	l.want([]string{"does not exist"},
		fact(1, 8, SetMemberDowntime{Mask: SetAway,
			MemberDowntime: MemberDowntime{Peer: cluster.PeerID{77}, Since: 1}}))
}

func TestARemovedMemberIsNotAway(t *testing.T) {
	l := begun(t)
	b := member(2, "b")
	l.ok(fact(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		fact(1, 4, AdmitMember{JoinTokenID{1}, b}),
		fact(1, 5, SetMemberDowntime{Mask: SetAway, MemberDowntime: MemberDowntime{Peer: b.ID, Since: 5}}),
		fact(1, 6, RemoveMember{b.ID}))
	if all, err := l.view().Absences(); err != nil || len(all) != 0 {
		t.Errorf("%v, %v", all, err)
	}
}
