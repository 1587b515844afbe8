package meta

import (
	"dfs/blockstore/placement"
	"dfs/net/wire"
)

// DenyTrashEviction is the leader's answer to RequestTrashEviction ops for which the trash cannot free enough room.
// Their writers can then stop waiting. The state keeps only the last denial.
type DenyTrashEviction struct {
	Wants []WriteSpaceDemand // the denied requests; at most DeniedMax
	Seen  uint64             // the log index of the state on which the leader has decided
}

// WriteSpaceDemand is a RequestTrashEviction without its time.
type WriteSpaceDemand struct {
	Layout placement.Layout
	Loan   int64
}

// DeniedMax is the most requests in a DenyTrashEviction. It is part of the format.
const DeniedMax = 32

var denialKey = []byte{tag, 'J'}

func (DenyTrashEviction) kind() *opDescriptor { return denyTrashEvictionOp }

func (e *DenyTrashEviction) fields(f *wire.FieldCodec) {
	wire.List(f, &e.Wants, DeniedMax, func(w *WriteSpaceDemand) {
		wire.CheckedField(f, &w.Layout, placement.Layout.Append, placement.ReadLayout)
		wire.Ints(f, &w.Loan)
	})
	wire.Uints(f, &e.Seen)
}

var denyTrashEvictionOp = registerOp(opSpec[DenyTrashEviction]{
	number:   170,
	name:     "deny room",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *DenyTrashEviction) { o.fields(f) },
	apply: withoutResult(func(a *opApplier, o DenyTrashEviction) error {
		return a.tx.Set(denialKey, wire.AppendFields(nil, o.fields))
	}),
})

// LastDenial returns the last DenyTrashEviction, or the zero value.
func (v *StateView) LastDenial() (o DenyTrashEviction, err error) {
	b, found, err := v.r.Get(denialKey)
	if err != nil || !found {
		return o, err
	}
	err = wire.ReadFields(b, o.fields)
	return o, wrapCorrupt("denial", err)
}
