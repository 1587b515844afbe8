package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// ConfirmLoggedExtents says that a peer has synced logged extents (extent_logged.go) to its store. The state drops the
// bytes of an extent when its last peer has confirmed. The leader also proposes the op on behalf of a former member
// that need not be waited for.
type ConfirmLoggedExtents struct {
	Peer    cluster.PeerID
	Extents []blockstore.ID
}

func (ConfirmLoggedExtents) kind() *opDescriptor { return confirmLoggedExtentsOp }

var confirmLoggedExtentsOp = registerOp(opSpec[ConfirmLoggedExtents]{
	number:   90,
	name:     "confirm logged extents",
	OpTraits: upkeepTraits,
	sender:   admins,
	readerMay: func(o ConfirmLoggedExtents, c state.ProposalContext) bool {
		return o.Peer == c.Peer
	},
	fields: func(f *wire.FieldCodec, o *ConfirmLoggedExtents) {
		wire.Fixed(f, o.Peer[:])
		wire.List(f, &o.Extents, ConfirmLoggedMax, func(id *blockstore.ID) { wire.Fixed(f, id[:]) })
	},
	apply: withoutResult((*opApplier).confirmLoggedExtents),
})

func (a *opApplier) confirmLoggedExtents(op ConfirmLoggedExtents) error {
	for _, id := range op.Extents {
		info, _, err := getLoggedInfo(a.tx, id)
		if err != nil {
			return err
		}
		i := slices.Index(info.Waiting, op.Peer)

		// The op is a repetition, or the extent was never meant for this peer.
		if i < 0 {
			continue
		}

		info.Waiting = slices.Delete(info.Waiting, i, i+1)
		info.Stored = true
		if len(info.Waiting) > 0 {
			err = a.tx.Set(loggedInfoKey(id), wire.AppendFields(nil, info.fields))
		} else {
			err = a.dropLoggedExtent(info)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
