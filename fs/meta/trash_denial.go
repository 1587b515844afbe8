package meta

import (
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// DenyRoom is the leader's answer to RequestRoom ops for which nothing can give way. The state keeps the last one.
type DenyRoom struct {
	Wants []RoomRequest // at most DeniedMax
	Seen  uint64        // the log index of the state that the leader has judged
}

// RoomRequest is a RequestRoom without its time.
type RoomRequest struct {
	Layout placement.Layout
	Loan   int64
}

// DeniedMax is part of the format.
const DeniedMax = 32

var denialKey = []byte{tag, 'J'}

func (DenyRoom) kind() *opKind { return denyRoomOp }

func (o *DenyRoom) fields(f *wire.FieldCodec) {
	wire.List(f, &o.Wants, DeniedMax, func(w *RoomRequest) {
		wire.Checked(f, &w.Layout, placement.Layout.Append, placement.ReadLayout)
		wire.Ints(f, &w.Loan)
	})
	wire.Uints(f, &o.Seen)
}

var denyRoomOp = registerOp(opSpec[DenyRoom]{
	number: 170, name: "deny room", level: level.WayBack, OpTraits: upkeepTraits, sender: admins,
	fields: func(f *wire.FieldCodec, o *DenyRoom) { o.fields(f) },
	apply: withoutResult(func(a *opApplier, o DenyRoom) error {
		return a.tx.Set(denialKey, wire.AppendFields(nil, o.fields))
	}),
})

// DeniesRoom reports whether the format level has the op DenyRoom.
func (v *FullView) DeniesRoom() (bool, error) {
	formatLevel, err := state.NewView(v.r).Level()
	return formatLevel >= level.WayBack, err
}

// LastDenial returns the last DenyRoom, or the zero value.
func (v *FullView) LastDenial() (o DenyRoom, err error) {
	b, found, err := v.r.Get(denialKey)
	if err != nil || !found {
		return o, err
	}
	err = wire.ReadFields(b, o.fields)
	return o, wrapCorrupt("denial", err)
}
