package plane

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// Spec, Ending, Task, Ready, Attempt and Report stand in the middle of ops and answers, so a reader cannot tell by the
// remaining bytes whether a later level has added fields. Each has a bool, whose byte says so instead. A record in
// which the added fields are zero keeps its released encoding.
//
// In this package, such fields have a tag with their level, such as `level:"24"`.

// addedFields is the set of the levels whose added fields a record has. It shares a byte with a bool.
type addedFields byte

const boolIsTrue = 1

const (
	wayBackFields addedFields = 2 << iota
	trueResultsFields
	safeDefaultsFields
	cooperationFields
	level28Fields
)

// when returns a if the record has these fields, and else the empty set.
func (a addedFields) when(isSet bool) addedFields {
	if isSet {
		return a
	}
	return 0
}

// boolWithAddedFields is a bool that also tells which added fields the record has. A writer names them in present.
// A reader refuses others than the known ones.
func boolWithAddedFields(f *wire.FieldCodec, v *bool, present, known addedFields) addedFields {
	bits := byte(present)
	if *v {
		bits |= boolIsTrue
	}

	wire.Byte(f, &bits)
	if !f.Reading() {
		return present
	}

	*v = bits&boolIsTrue != 0
	present = addedFields(bits &^ boolIsTrue)
	if present&^known != 0 {
		f.Fail(fault.New("decode", fault.Invalid, "bad bool"))
	}
	return present
}

// hasWayBackFields reports whether s uses a field that level.WayBack has added to its encoding.
func (s *Spec) hasWayBackFields() bool { return s.CPUs > 0 || s.Log != "" || len(s.AfterBatches) > 0 }

// hasSafeDefaultsFields reports whether s uses a field that level.SafeDefaults has added to its encoding.
func (s *Spec) hasSafeDefaultsFields() bool {
	return s.ErrorLog != "" || s.LogMode != LogMode{} || s.Slurm || s.Login != "" || s.RetryCPUs
}

// hasLevel28Fields reports whether s uses a field that level.Level28 has added to its encoding.
func (s *Spec) hasLevel28Fields() bool {
	return s.NoSandbox || s.GPUs > 0 || s.GPUType != "" || len(s.AfterAny) > 0 || s.MaxFailures > 0 || s.Sweep > 0 ||
		s.OutPattern
}

// level28Fields lists the fields of level.Level28.
func (s *Spec) level28Fields(f *wire.FieldCodec) {
	wire.Bools(f, &s.NoSandbox)
	wire.Uints(f, &s.GPUs)
	wire.String(f, &s.GPUType, NameMax)
	wire.List(f, &s.AfterAny, AfterBatchesMax, func(v *uint64) { wire.Uints(f, v) })
	wire.Uints(f, &s.MaxFailures, &s.Sweep)
	wire.Bools(f, &s.OutPattern)
}

// safeDefaultsFields lists the fields of level.SafeDefaults.
func (s *Spec) safeDefaultsFields(f *wire.FieldCodec) {
	wire.String(f, &s.ErrorLog, KeyMax)
	s.LogMode.fields(f)
	wire.Bools(f, &s.Slurm, &s.RetryCPUs)
	wire.String(f, &s.Login, NameMax)
}

// extensionFields lists the fields of level.WayBack.
func (s *Spec) extensionFields(f *wire.FieldCodec) {
	wire.Uints(f, &s.CPUs)
	wire.String(f, &s.Log, KeyMax)
	wire.List(f, &s.AfterBatches, AfterBatchesMax, func(v *uint64) { wire.Uints(f, v) })
}
