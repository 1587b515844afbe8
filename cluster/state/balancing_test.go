package state

import "testing"

// An admin's request and the leader's progress report set different fields, and do not undo each other.
func TestSetRebalanceStatusKeepsWishAndRunApart(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	seq := uint64(2)
	setAndCheck := func(mask uint32, status, want BalanceStatus) {
		t.Helper()
		seq++
		fx.mustApply(factProposal(1, seq, SetRebalanceStatus{Mask: mask, BalanceStatus: status}))
		if got, err := fx.view().Balancing(); err != nil || got != want {
			t.Errorf("%+v, %v, want %+v", got, err, want)
		}
	}

	setAndCheck(SetWanted, BalanceStatus{Wanted: true, Moved: 9}, BalanceStatus{Wanted: true})
	setAndCheck(SetRun, BalanceStatus{Began: 5, Left: 9, Held: true}, BalanceStatus{Began: 5, Left: 9})
	setAndCheck(SetWanted, BalanceStatus{Wanted: true}, BalanceStatus{Wanted: true, Began: 5, Left: 9})
	setAndCheck(SetRun, BalanceStatus{Began: 5, Moved: 9}, BalanceStatus{Wanted: true, Began: 5, Moved: 9})
	setAndCheck(SetWanted, BalanceStatus{Held: true}, BalanceStatus{Held: true, Began: 5, Moved: 9})
	setAndCheck(SetRun, BalanceStatus{Began: 5, Ended: 6, Moved: 9, Rest: 7, Note: "x"},
		BalanceStatus{Held: true, Began: 5, Ended: 6, Moved: 9, Rest: 7, Note: "x"})
}
