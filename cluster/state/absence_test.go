package state

import (
	"testing"

	"dfs/net/cluster"
)

func TestAbsences(t *testing.T) {
	l := begun(t)
	id := genesis().First.ID
	set := func(seq uint64, mask uint32, a Absence, want Absence) {
		t.Helper()
		a.Peer = id
		l.ok(fact(1, seq, SetAbsence{Mask: mask, Absence: a}))
		if want != (Absence{}) {
			want.Peer = id
		}
		all, err := l.view().Absences()
		if err != nil || all[id] != want || len(all) > 1 {
			t.Errorf("%v, %v, want %+v", all, err, want)
		}
	}
	set(3, SetAway, Absence{}, Absence{})
	set(4, SetUntil, Absence{Since: 1, Until: 9}, Absence{Until: 9})
	set(5, SetAway, Absence{Since: 5, Planned: true}, Absence{Since: 5, Planned: true, Until: 9})
	set(6, SetUntil, Absence{}, Absence{Since: 5, Planned: true})
	set(7, SetAway, Absence{}, Absence{})
	l.want([]string{"does not exist"},
		fact(1, 8, SetAbsence{Mask: SetAway, Absence: Absence{Peer: cluster.PeerID{77}, Since: 1}}))
}

func TestARemovedMemberIsNotAway(t *testing.T) {
	l := begun(t)
	b := member(2, "b")
	l.ok(fact(1, 3, CreateToken{Token{ID: TokenID{1}, Uses: 2}}), fact(1, 4, AdmitMember{TokenID{1}, b}),
		fact(1, 5, SetAbsence{Mask: SetAway, Absence: Absence{Peer: b.ID, Since: 5}}), fact(1, 6, RemoveMember{b.ID}))
	if all, err := l.view().Absences(); err != nil || len(all) != 0 {
		t.Errorf("%v, %v", all, err)
	}
}
