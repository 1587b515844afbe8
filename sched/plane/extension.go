package plane

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// Spec, Ready, Attempt and Report stand in the middle of ops and answers, so a reader cannot tell by the remaining
// bytes whether a later level has added fields. Each has a bool, whose byte says so instead. A record in which the
// added fields are zero keeps its released encoding.
//
// In this package, such fields have the tag `level:"24"`.

// The bits of the byte that extensibleBool writes.
const (
	boolIsTrue = 1 << iota
	recordIsExtended
)

// extensibleBool is a bool that also tells whether the record has the fields of level.WayBack. A writer says so with
// extended.
func extensibleBool(f *wire.FieldCodec, v *bool, extended bool) bool {
	var bits byte
	if *v {
		bits |= boolIsTrue
	}
	if extended {
		bits |= recordIsExtended
	}

	wire.Byte(f, &bits)
	if !f.Reading() {
		return extended
	}

	if bits > boolIsTrue|recordIsExtended {
		f.Fail(fault.New("decode", fault.Invalid, "bad bool"))
	}
	*v = bits&boolIsTrue != 0
	return bits&recordIsExtended != 0
}

// NeedsWayBack reports whether s uses a field of level.WayBack. Such a task cannot be submitted below that level.
func (s *Spec) NeedsWayBack() bool { return s.CPUs > 0 || s.Log != "" || len(s.AfterBatches) > 0 }

// extensionFields lists the fields of level.WayBack.
func (s *Spec) extensionFields(f *wire.FieldCodec) {
	wire.Uints(f, &s.CPUs)
	wire.String(f, &s.Log, KeyMax)
	wire.List(f, &s.AfterBatches, AfterBatchesMax, func(v *uint64) { wire.Uints(f, v) })
}
