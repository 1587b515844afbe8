package meta

import (
	"dfs/blockstore/placement"
	"dfs/net/wire"
)

// RequestTrashEviction tells the leader that a write with this layout has found no room, and waits for entries of the
// trash to be dropped. The op only records the request in TrashState. The leader answers with DropTrash or
// DenyTrashEviction.
type RequestTrashEviction struct {
	Layout placement.Layout
	Time   Time
	Loan   int64 // since level.Everyday: the bytes that a save may borrow; see placement.WithOverdraft
}

func (RequestTrashEviction) kind() *opDescriptor { return requestTrashEvictionOp }

var requestTrashEvictionOp = registerOp(opSpec[RequestTrashEviction]{
	number:   63,
	name:     "ask for room",
	OpTraits: upkeepTraits,
	sender:   users,
	fields: func(f *wire.FieldCodec, o *RequestTrashEviction) {
		wire.CheckedField(f, &o.Layout, placement.Layout.Append, placement.ReadLayout)
		wire.Ints(f, &o.Time)
		if f.More(o.Loan != 0) {
			wire.Ints(f, &o.Loan)
		}
	},
	apply: withoutResult(func(a *opApplier, o RequestTrashEviction) error {
		t, err := a.trashState()
		t.Wanted = o.Layout
		t.WantedAt = o.Time
		t.WantedLoan = o.Loan
		return err
	}),
})
