package state

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

// newRewrap returns a RewrapKeys for the present members. Every wrapped key is the text mark.
func (fx *machineFixture) newRewrap(generation uint32, keys int, added bool, mark string) RewrapKeys {
	members, err := fx.view().Members()
	if err != nil {
		fx.t.Fatal(err)
	}

	f := RewrapKeys{Generation: generation}
	for _, m := range members {
		f.Holders = append(f.Holders, MemberWrappingKey{m.ID, []byte(mark)})
	}
	for range keys {
		f.Keys = append(f.Keys, []byte(mark))
	}
	if added {
		f.Added = []byte(mark)
	}
	return f
}

// checkWrapped checks that all data keys and the copies of all members have a mark.
func (fx *machineFixture) checkWrapped(keys int, mark string) {
	fx.t.Helper()

	v := fx.view()
	dataKeys, err := v.DataKeys()
	if err != nil || len(dataKeys) != keys {
		fx.t.Fatalf("%d data keys, want %d: %v", len(dataKeys), keys, err)
	}
	for _, k := range dataKeys {
		if string(k.Wrapped) != mark {
			fx.t.Errorf("data key %d is %q, want %q", k.Generation, k.Wrapped, mark)
		}
	}

	members, _ := v.Members()
	for _, m := range members {
		if got, err := v.WrappingKeyOf(m.ID); err != nil || string(got) != mark {
			fx.t.Errorf("%s has %q, want %q: %v", m.Name, got, mark, err)
		}
	}
}

// In whichever order admissions, removals and rotations arrive, no data key is dropped or left under an old wrapping
// key, and every member has the present one.
func TestRewrapKeepsAllKeysCurrentForAllMembers(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	seq := uint64(2)
	requireResult := func(want string, f ClusterFactOp) {
		t.Helper()
		seq++
		if want == "" {
			fx.mustApply(factProposal(1, seq, f))
		} else {
			fx.requireResults([]string{want}, factProposal(1, seq, f))
		}
	}

	admitB, admitC := AdmitMember{JoinTokenID{1}, newMember(2, "b")}, AdmitMember{JoinTokenID{1}, newMember(3, "c")}
	requireResult("", CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}})
	staleRewrap := fx.newRewrap(1, 0, true, "x")
	requireResult("", AddDataKey{DataKey{1, []byte("secret")}})
	requireResult("conflict", staleRewrap) // it would replace the data key
	staleRewrap = fx.newRewrap(1, 1, false, "x")
	requireResult("", admitB)
	requireResult("conflict", staleRewrap) // it would leave b without the key
	requireResult("", fx.newRewrap(1, 1, false, "one"))
	fx.checkWrapped(1, "one")

	requireResult("conflict", fx.newRewrap(1, 1, true, "x"))
	requireResult("conflict", AddDataKey{DataKey{2, []byte("secret")}})
	requireResult("conflict", admitC)
	requireResult("invalid", AdmitWithWrappingKey{admitC, 1, nil})
	requireResult("invalid", fx.newRewrap(2, 1, false, ""))
	fx.checkWrapped(1, "one")
	requireResult("", fx.newRewrap(2, 1, true, "two"))
	requireResult("conflict", AdmitWithWrappingKey{admitC, 1, []byte("one")})
	requireResult("", AdmitWithWrappingKey{admitC, 2, []byte("two")}) // the refusals have not used the token up
	requireResult("", AdmitWithWrappingKey{admitC, 1, []byte("one")}) // a repeat keeps the member's copy
	fx.checkWrapped(2, "two")

	rewrapWithB := fx.newRewrap(3, 2, true, "x")
	requireResult("", RemoveMember{admitB.Member.ID})
	requireResult("conflict", rewrapWithB)
	requireResult("", fx.newRewrap(3, 2, true, "three"))
	fx.checkWrapped(3, "three")
	if _, err := fx.view().WrappingKeyOf(admitB.Member.ID); !errors.Is(err, fault.Refused) {
		t.Errorf("the removed peer has a copy: %v", err)
	}
	if due, err := fx.view().NextDataKey(); err != nil || due != 0 {
		t.Errorf("generation %d is due: %v", due, err)
	}
}
