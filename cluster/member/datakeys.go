package member

import (
	"context"
	"slices"

	"dfs/blockstore/crypt"
	"dfs/cluster/identity"
	"dfs/cluster/keyring"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/fault"
)

// NewRing returns the data keys of the cluster. They are read from the state, and unwrapped.
func NewRing(id *identity.Identity, s *statelog.Client) *crypt.KeyRing {
	return crypt.NewKeyRing(func() (keys map[uint32]crypt.Key, err error) {
		err = s.ReadFacts(func(v state.View) (err error) {
			keys, err = keyring.DataKeys(id, v)
			return err
		})
		return keys, err
	})
}

// NewDataKey returns the fact that adds the next data key, and wraps all data keys under a new wrapping key. The first
// data key begins the encryption. Keys are also renewed below the floor. Below level.Wrapping, the fact only adds the
// data key.
func NewDataKey(id *identity.Identity, v state.View) (state.ClusterFactOp, error) {
	formatLevel, err := v.Level()
	if err != nil {
		return nil, err
	}
	if formatLevel >= level.Wrapping {
		return newRewrapFact(id, v, true)
	}
	keys, err := v.DataKeys()
	nextGeneration := uint32(len(keys)) + 1
	wrapped := identity.WrapDataKey(id.Secret, id.Cluster, nextGeneration, crypt.NewKey())
	return state.AddDataKey{DataKey: state.DataKey{Generation: nextGeneration, Wrapped: wrapped}}, err
}

// newRewrapFact returns the fact that replaces the wrapping key. With addDataKey, the fact also adds a data key.
func newRewrapFact(id *identity.Identity, v state.View, addDataKey bool) (fact state.RewrapKeys, err error) {
	keys, err := keyring.DataKeys(id, v)
	if err != nil {
		return fact, err
	}
	members, err := v.Members()
	if err != nil {
		return fact, err
	}

	fact.Generation, err = v.WrappingGeneration()
	if err != nil {
		return fact, err
	}
	fact.Generation++

	wrappingKey := identity.NewClusterSecret()
	for _, m := range members {
		wrapped, err := identity.WrapFor(m.Key, id.Cluster, fact.Generation, wrappingKey)
		if err != nil {
			return fact, err
		}
		fact.Holders = append(fact.Holders, state.MemberWrappingKey{Peer: m.ID, Wrapped: wrapped})
	}

	nextGeneration := uint32(len(keys)) + 1
	for g := uint32(1); g < nextGeneration; g++ {
		fact.Keys = append(fact.Keys, identity.WrapDataKey(wrappingKey, id.Cluster, g, keys[g]))
	}
	if addDataKey {
		fact.Added = identity.WrapDataKey(wrappingKey, id.Cluster, nextGeneration, crypt.NewKey())
	}

	return fact, checkRewrap(id, fact, keys)
}

// checkRewrap reads the data keys back from fact, because fact replaces their only stored form on all peers.
func checkRewrap(id *identity.Identity, fact state.RewrapKeys, keys map[uint32]crypt.Key) error {
	ownIndex := slices.IndexFunc(fact.Holders, func(h state.MemberWrappingKey) bool { return h.Peer == id.ID() })
	if ownIndex < 0 {
		return fault.New("rewrap", fault.Refused, "this peer is no member")
	}

	wrappingKey, err := id.Unwrap(fact.Generation, fact.Holders[ownIndex].Wrapped)
	if err != nil {
		return err
	}
	for i, wrapped := range fact.Keys {
		g := uint32(i) + 1
		got, err := identity.UnwrapDataKey(wrappingKey, id.Cluster, g, wrapped)
		if want, known := keys[g]; err != nil || !known || got != want {
			return fault.New("rewrap", fault.Corrupt, "data key %d cannot be read back: %v", g, err)
		}
	}
	return nil
}

// newAdmitFact returns the fact that admits a member, with its copy of the wrapping key if the cluster has one.
func newAdmitFact(id *identity.Identity, v state.View, f state.AdmitMember) (state.ClusterFactOp, error) {
	generation, key, err := keyring.WrappingKey(id, v)
	if err != nil || generation == 0 {
		return f, err
	}
	wrapped, err := identity.WrapFor(f.Member.Key, id.Cluster, generation, key)
	return state.AdmitWithWrappingKey{AdmitMember: f, Generation: generation, Wrapped: wrapped}, err
}

// renewKeys replaces keys that are due. Only the leader calls it.
func renewKeys(ctx context.Context, id *identity.Identity, s *statelog.Client) error {
	_, err := s.ProposeKeys(ctx, func(v state.View) (state.ClusterFactOp, error) { return dueKeysFact(id, v) })
	return err
}

// dueKeysFact returns the fact that replaces keys that a removed peer knows, or that gives a wrapping key to a cluster
// whose data keys are still wrapped under its secret. It returns nil if nothing is due.
func dueKeysFact(id *identity.Identity, v state.View) (state.ClusterFactOp, error) {
	if due, err := v.NextDataKey(); err != nil {
		return nil, err
	} else if due != 0 {
		return NewDataKey(id, v)
	}
	if generation, err := v.WrappingGeneration(); err != nil || generation != 0 {
		return nil, err
	}
	if current, err := v.Level(); err != nil || current < level.Wrapping {
		return nil, err
	}
	if all, err := v.DataKeys(); err != nil || len(all) == 0 {
		return nil, err
	}
	return newRewrapFact(id, v, false)
}

// InlinePolicy returns a function that reports whether tiny files may live in their inodes. Their bytes are then in the
// log and the state of every peer. So if the cluster encrypts, they stay in extents until this peer's state is
// encrypted.
func InlinePolicy(keys *crypt.KeyRing, encrypted func() bool) func() bool {
	return func() bool {
		key, _, err := keys.Current()
		return err == nil && (key == 0 || encrypted())
	}
}
