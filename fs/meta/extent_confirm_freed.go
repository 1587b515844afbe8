package meta

import (
	"dfs/net/cluster"
	"dfs/net/wire"
)

// ConfirmFreed says that a peer's store has deleted the blocks freed up to an index. The state then drops its list of
// these blocks. One op does limited work; repeat it while Result.More is true.
type ConfirmFreed struct {
	Peer  cluster.PeerID
	Index uint64
}

func (ConfirmFreed) kind() *opDescriptor { return confirmFreedOp }

var confirmFreedOp = registerOp(opSpec[ConfirmFreed]{
	number:   13,
	name:     "confirm deletions",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ConfirmFreed) {
		wire.Fixed(f, o.Peer[:])
		wire.Uints(f, &o.Index)
	},
	apply: (*opApplier).confirmFreed,
})

// confirmFreed deletes the records of blocks that a peer has deleted.
func (a *opApplier) confirmFreed(op ConfirmFreed) (Result, error) {
	keys, more, err := a.firstKeys(freedPrefix(op.Peer), nil, func(k []byte) bool {
		return uint64At(k, 22) <= op.Index
	})
	return Result{More: more}, a.deleteAll(keys, err)
}
