package state

import (
	"testing"
)

// Data keys are added one after the other, and none is ever replaced.
func TestDataKeysAreAddedInOrderAndNeverReplaced(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	addKey := func(generation uint32, text string) ClusterFactOp {
		return AddDataKey{DataKey{generation, []byte(text)}}
	}
	fx.requireResults([]string{"conflict"}, factProposal(1, 3, addKey(2, "b")))
	fx.mustApply(factProposal(1, 4, addKey(1, "a")), factProposal(1, 5, addKey(2, "b")))
	fx.requireResults([]string{"conflict", "invalid"},
		factProposal(1, 6, addKey(1, "c")), factProposal(1, 7, addKey(3, "")))

	keys, err := fx.view().DataKeys()
	if err != nil || len(keys) != 2 || string(keys[0].Wrapped) != "a" || string(keys[1].Wrapped) != "b" ||
		keys[1].Generation != 2 {
		t.Fatalf("%+v, %v", keys, err)
	}
}

// The removal of a peer makes the next data key due, in a cluster that has one.
func TestRemovalMakesADataKeyDue(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	checkDueKey := func(want uint32) {
		t.Helper()
		if got, err := fx.view().NextDataKey(); err != nil || got != want {
			t.Errorf("generation %d is due (%v), want %d", got, err, want)
		}
	}

	b, c := newMember(2, "b"), newMember(3, "c")
	fx.mustApply(factProposal(1, 3, CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}}),
		factProposal(1, 4, AdmitMember{JoinTokenID{1}, b}),
		factProposal(1, 5, AdmitMember{JoinTokenID{1}, c}), factProposal(1, 6, RemoveMember{b.ID}))
	checkDueKey(0)
	fx.mustApply(factProposal(1, 7, AddDataKey{DataKey{1, []byte("a")}}), factProposal(1, 8, RemoveMember{c.ID}))
	checkDueKey(2)
	fx.mustApply(factProposal(1, 9, AddDataKey{DataKey{2, []byte("b")}}))
	checkDueKey(0)
}
