package meta

import (
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// DenyRoom is the leader's answer to WantRoom ops for which nothing can give way. The state keeps the last one.
type DenyRoom struct {
	Wants []Want // at most DeniedMax
	Seen  uint64 // the log index of the state that the leader has judged
}

// Want is a WantRoom without its time.
type Want struct {
	Layout placement.Layout
	Loan   int64
}

// DeniedMax is part of the format.
const DeniedMax = 32

var denialKey = []byte{tag, 'J'}

func (DenyRoom) kind() *kind { return denyRoomOp }

func (o *DenyRoom) fields(f *wire.FieldCodec) {
	wire.List(f, &o.Wants, DeniedMax, func(w *Want) {
		wire.Checked(f, &w.Layout, placement.Layout.Append, placement.ReadLayout)
		wire.Ints(f, &w.Loan)
	})
	wire.Uints(f, &o.Seen)
}

var denyRoomOp = describe(spec[DenyRoom]{
	number: 170, name: "deny room", level: level.WayBack, Traits: upkeep, sender: admins,
	fields: func(f *wire.FieldCodec, o *DenyRoom) { o.fields(f) },
	apply: plain(func(a *apply, o DenyRoom) error {
		return a.tx.Set(denialKey, wire.AppendFields(nil, o.fields))
	}),
})

// DeniesRoom reports whether the format level has the op DenyRoom.
func (v *Image) DeniesRoom() (bool, error) {
	now, err := state.NewView(v.r).Level()
	return now >= level.WayBack, err
}

// LastDenial returns the last DenyRoom, or the zero value.
func (v *Image) LastDenial() (o DenyRoom, err error) {
	b, there, err := v.r.Get(denialKey)
	if err != nil || !there {
		return o, err
	}
	err = wire.ReadFields(b, o.fields)
	return o, corrupt("denial", err)
}
