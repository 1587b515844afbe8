package state

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

// newRewrap returns a RewrapKeys for the present members. Every wrapped key is the text mark.
func (l *machineFixture) newRewrap(generation uint32, keys int, added bool, mark string) RewrapKeys {
	members, err := l.view().Members()
	if err != nil {
		l.t.Fatal(err)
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
func (l *machineFixture) checkWrapped(keys int, mark string) {
	l.t.Helper()

	v := l.view()
	all, err := v.DataKeys()
	if err != nil || len(all) != keys {
		l.t.Fatalf("%d data keys, want %d: %v", len(all), keys, err)
	}
	for _, k := range all {
		if string(k.Wrapped) != mark {
			l.t.Errorf("data key %d is %q, want %q", k.Generation, k.Wrapped, mark)
		}
	}

	members, _ := v.Members()
	for _, m := range members {
		if got, err := v.WrappingKeyOf(m.ID); err != nil || string(got) != mark {
			l.t.Errorf("%s has %q, want %q: %v", m.Name, got, mark, err)
		}
	}
}

// In whichever order admissions, removals and rotations arrive, no data key is dropped or left under an old wrapping
// key, and every member has the present one.
func TestRewrapKeepsAllKeysCurrentForAllMembers(t *testing.T) {
	l := newFixtureWithGenesis(t)
	seq := uint64(2)
	try := func(want string, f ClusterFactOp) {
		t.Helper()
		seq++
		if want == "" {
			l.mustApply(factProposal(1, seq, f))
		} else {
			l.requireResults([]string{want}, factProposal(1, seq, f))
		}
	}

	b, c := AdmitMember{JoinTokenID{1}, newMember(2, "b")}, AdmitMember{JoinTokenID{1}, newMember(3, "c")}
	try("", CreateJoinToken{JoinToken{ID: JoinTokenID{1}, Uses: 2}})
	first := l.newRewrap(1, 0, true, "x")
	try("", AddDataKey{DataKey{1, []byte("secret")}})
	try("conflict", first) // it would replace the data key
	first = l.newRewrap(1, 1, false, "x")
	try("", b)
	try("conflict", first) // it would leave b without the key
	try("", l.newRewrap(1, 1, false, "one"))
	l.checkWrapped(1, "one")

	try("conflict", l.newRewrap(1, 1, true, "x"))
	try("conflict", AddDataKey{DataKey{2, []byte("secret")}})
	try("conflict", c)
	try("invalid", AdmitWithWrappingKey{c, 1, nil})
	try("invalid", l.newRewrap(2, 1, false, ""))
	l.checkWrapped(1, "one")
	try("", l.newRewrap(2, 1, true, "two"))
	try("conflict", AdmitWithWrappingKey{c, 1, []byte("one")})
	try("", AdmitWithWrappingKey{c, 2, []byte("two")}) // the refusals have not used the token up
	try("", AdmitWithWrappingKey{c, 1, []byte("one")}) // a repeat keeps the member's copy
	l.checkWrapped(2, "two")

	withB := l.newRewrap(3, 2, true, "x")
	try("", RemoveMember{b.Member.ID})
	try("conflict", withB)
	try("", l.newRewrap(3, 2, true, "three"))
	l.checkWrapped(3, "three")
	if _, err := l.view().WrappingKeyOf(b.Member.ID); !errors.Is(err, fault.Refused) {
		t.Errorf("the removed peer has a copy: %v", err)
	}
	if due, err := l.view().NextDataKey(); err != nil || due != 0 {
		t.Errorf("generation %d is due: %v", due, err)
	}
}
