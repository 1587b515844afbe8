package datadir

import (
	"errors"

	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/writebuffer"
	"dfs/cluster/identity"
	"dfs/net/fault"
)

// ReplicatedStateStore stores the replicated state on disk. Above it, a buffer gathers writes.
type ReplicatedStateStore struct {
	*writebuffer.Store
	Disk *badger.Store
}

// OpenState opens the store of the replicated state, which belongs to a peer.
func (d *Dir) OpenState(id *identity.Identity) (*ReplicatedStateStore, error) {
	key := [32]byte(crypt.DatabaseKey(id.LocalKey()))
	disk, err := badger.Open(d.PartPath("state"), badger.Options{
		Log:     d.log,
		Free:    func() (int64, error) { return d.Free("state") },
		Spare:   StateReserve,
		Key:     &key,
		Encrypt: id.Encrypts.Load,
	})
	if errors.Is(err, fault.Refused) {
		err = newMismatchError("put the state back that belongs here, or the identity that belongs to it",
			"%s is encrypted with another key than that of peer %s of cluster %s, whose identity is here",
			d.PartPath("state"), id.ID().Short(), id.Cluster)
	}
	if err != nil {
		return nil, err
	}
	return &ReplicatedStateStore{writebuffer.New(disk, writebuffer.Options{}), disk}, nil
}

// CheckpointDir has the second copy of the state.
const CheckpointDir = "checkpoint"
