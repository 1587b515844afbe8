package meta

import (
	"dfs/cluster/state"
	"dfs/net/wire"
)

// RequestFarSiteSnapshot asks the leader for a far state before its time.
type RequestFarSiteSnapshot struct{}

func (RequestFarSiteSnapshot) kind() *opDescriptor { return requestFarSiteSnapshotOp }

var requestFarSiteSnapshotOp = registerOp(opSpec[RequestFarSiteSnapshot]{
	number:    116,
	name:      "ask for a far state",
	OpTraits:  upkeepTraits,
	sender:    users,
	readerMay: func(RequestFarSiteSnapshot, state.ProposalContext) bool { return true },
	fields:    func(*wire.FieldCodec, *RequestFarSiteSnapshot) {},
	apply: onFarStates(func(_ *opApplier, f *FarSiteSnapshotStatus, _ RequestFarSiteSnapshot) error {
		f.Wanted = !f.Current
		return nil
	}),
})
