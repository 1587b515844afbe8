package state

import (
	"testing"
)

// Data keys are added one after the other, and none is ever replaced.
func TestDataKeysAreAddedInOrderAndNeverReplaced(t *testing.T) {
	l := newFixtureWithGenesis(t)
	add := func(g uint32, text string) ClusterFactOp { return AddDataKey{DataKey{g, []byte(text)}} }
	l.requireResults([]string{"conflict"}, factProposal(1, 3, add(2, "b")))
	l.mustApply(factProposal(1, 4, add(1, "a")), factProposal(1, 5, add(2, "b")))
	l.requireResults([]string{"conflict", "invalid"}, factProposal(1, 6, add(1, "c")), factProposal(1, 7, add(3, "")))

	all, err := l.view().DataKeys()
	if err != nil || len(all) != 2 || string(all[0].Wrapped) != "a" || string(all[1].Wrapped) != "b" ||
		all[1].Generation != 2 {
		t.Fatalf("%+v, %v", all, err)
	}
}

// The removal of a peer makes the next data key due, in a cluster that has one.
func TestRemovalMakesADataKeyDue(t *testing.T) {
	l := newFixtureWithGenesis(t)
	due := func(want uint32) {
		t.Helper()
		if got, err := l.view().NextDataKey(); err != nil || got != want {
			t.Errorf("generation %d is due (%v), want %d", got, err, want)
		}
	}

	b, c := newMember(2, "b"), newMember(3, "c")
	l.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		factProposal(1, 4, AdmitMember{JoinTokenID{1}, b}),
		factProposal(1, 5, AdmitMember{JoinTokenID{1}, c}), factProposal(1, 6, RemoveMember{b.ID}))
	due(0)
	l.mustApply(factProposal(1, 7, AddDataKey{DataKey{1, []byte("a")}}), factProposal(1, 8, RemoveMember{c.ID}))
	due(2)
	l.mustApply(factProposal(1, 9, AddDataKey{DataKey{2, []byte("b")}}))
	due(0)
}
