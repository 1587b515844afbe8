package meta

import (
	"dfs/cluster/state"
	"dfs/net/wire"
)

// RequestFarState asks the leader to take the next far state without waiting for the usual interval. It has no effect
// if programs have changed nothing since the newest state.
type RequestFarState struct{}

func (RequestFarState) kind() *opDescriptor { return requestFarStateOp }

var requestFarStateOp = registerOp(opSpec[RequestFarState]{
	number:    116,
	name:      "ask for a far state",
	OpTraits:  upkeepTraits,
	sender:    users,
	readerMay: func(RequestFarState, state.ProposalContext) bool { return true },
	fields:    func(*wire.FieldCodec, *RequestFarState) {},
	apply: onFarStates(func(_ *opApplier, f *FarStates, _ RequestFarState) error {
		f.Wanted = !f.Current
		return nil
	}),
})
