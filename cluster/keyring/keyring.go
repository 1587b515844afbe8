// Package keyring reads the cluster's keys from a state. The state has them only in wrapped form, and a member's
// identity unwraps them.
package keyring

import (
	"dfs/blockstore/crypt"
	"dfs/cluster/identity"
	"dfs/cluster/state"
)

// WrappingKey returns the key under which a state has the data keys. Generation 0 is the cluster's secret.
func WrappingKey(id *identity.Identity, v state.View) (generation uint32, key identity.ClusterSecret, err error) {
	if generation, err = v.WrappingGeneration(); err != nil || generation == 0 {
		return 0, id.Secret, err
	}
	wrapped, err := v.WrappingKeyOf(id.ID())
	if err == nil {
		key, err = id.Unwrap(generation, wrapped)
	}
	return generation, key, err
}

// DataKeys returns all data keys of a state by their generations.
func DataKeys(id *identity.Identity, v state.View) (map[uint32]crypt.Key, error) {
	_, wrappingKey, err := WrappingKey(id, v)
	if err != nil {
		return nil, err
	}
	wrappedKeys, err := v.DataKeys()
	keys := map[uint32]crypt.Key{}
	for _, k := range wrappedKeys {
		if err == nil {
			keys[k.Generation], err = identity.UnwrapDataKey(wrappingKey, id.Cluster, k.Generation, k.Wrapped)
		}
	}
	return keys, err
}
