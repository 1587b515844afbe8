package member

import (
	"crypto/ed25519"
	"maps"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/identity"
	"dfs/cluster/keyring"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// While a member is older, data keys are wrapped under the secret. After the update the same keys get a wrapping key.
func TestOlderDataKeysGetAWrappingKey(t *testing.T) {
	ident, _, err := identity.Create(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), nil)
	must(t, err)
	machine, err := state.New(mem.New(), state.Options{})
	must(t, err)

	currentView := func() state.View {
		r, _ := machine.At(0)
		t.Cleanup(func() { r.Close() })
		return state.NewView(r)
	}
	applyFact := func(fact state.ClusterFactOp, err error) {
		t.Helper()
		must(t, err)
		n := machine.Applied() + 1
		results, err := machine.Apply(n, []raft.Proposal{{Session: 1, Seq: n, Low: n, Body: state.Encode(fact)}})
		must(t, err)
		_, err = state.DecodeResult(results[0])
		must(t, err)
	}
	requireNothingDue := func() {
		t.Helper()
		if fact, err := dueKeysFact(ident, currentView()); fact != nil || err != nil {
			t.Fatalf("%T is due, %v", fact, err)
		}
	}

	applyFact(state.OpenSession{Peer: ident.ID()}, nil)
	applyFact(state.Genesis{First: cluster.Member{ID: ident.ID(), Key: ident.PublicKey()}}, nil)
	applyFact(state.RaiseFormatLevel{Level: level.Wrapping - 1}, nil)
	applyFact(NewDataKey(ident, currentView()))
	applyFact(NewDataKey(ident, currentView()))
	requireNothingDue()
	before, err := keyring.DataKeys(ident, currentView())
	must(t, err)

	applyFact(state.RaiseFormatLevel{Level: level.Wrapping}, nil)
	applyFact(dueKeysFact(ident, currentView()))
	requireNothingDue()

	ident.Secret = identity.NewClusterSecret() // the keys no longer depend on the secret
	if after, err := keyring.DataKeys(ident, currentView()); err != nil || len(before) != 2 ||
		!maps.Equal(before, after) {
		t.Errorf("%d keys became %d other ones: %v", len(before), len(after), err)
	}
}
