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
	id, _, err := identity.Create(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), nil)
	must(t, err)
	m, err := state.New(mem.New(), state.Options{})
	must(t, err)

	view := func() state.View {
		r, _ := m.At(0)
		t.Cleanup(func() { r.Close() })
		return state.NewView(r)
	}
	apply := func(f state.ClusterFactOp, err error) {
		t.Helper()
		must(t, err)
		n := m.Applied() + 1
		results, err := m.Apply(n, []raft.Proposal{{Session: 1, Seq: n, Low: n, Body: state.Encode(f)}})
		must(t, err)
		_, err = state.DecodeResult(results[0])
		must(t, err)
	}
	requireNothingDue := func() {
		t.Helper()
		if f, err := dueKeysFact(id, view()); f != nil || err != nil {
			t.Fatalf("%T is due, %v", f, err)
		}
	}

	apply(state.OpenSession{Peer: id.ID()}, nil)
	apply(state.Genesis{First: cluster.Member{ID: id.ID(), Key: id.PublicKey()}}, nil)
	apply(state.RaiseFormatLevel{Level: level.Wrapping - 1}, nil)
	apply(NewDataKey(id, view()))
	apply(NewDataKey(id, view()))
	requireNothingDue()
	before, err := keyring.DataKeys(id, view())
	must(t, err)

	apply(state.RaiseFormatLevel{Level: level.Wrapping}, nil)
	apply(dueKeysFact(id, view()))
	requireNothingDue()

	id.Secret = identity.NewClusterSecret() // it opens nothing any more
	if after, err := keyring.DataKeys(id, view()); err != nil || len(before) != 2 || !maps.Equal(before, after) {
		t.Errorf("%d keys became %d other ones: %v", len(before), len(after), err)
	}
}
