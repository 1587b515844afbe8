package meta

import (
	"fmt"
	"strings"

	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Op is one change of the metadata. Its effect depends only on its fields and on the state. Each type of op is
// described once, by an opSpec beside its declaration, and all other code asks that description.
type Op interface{ kind() *opDescriptor }

// opSpec describes the ops of type T. TestOpsHaveCompleteSpecs fails if a required field is missing. New fields of an
// existing op are encoded last, behind wire.FieldCodec.More, and need a level.
type opSpec[T Op] struct {
	OpTraits
	number byte   // identifies the type in logs, so it is never changed or used again
	name   string // names the op in messages for people

	// Only ops and fields that are newer than level.Floor declare a level.
	level   uint32         // the format level that added the op
	levelOf func(T) uint32 // the level that its fields need

	sender    senderRole                          // the lowest role that may propose the op
	userMay   func(*opApplier, T) (bool, error)   // optional: limits the role User further (op_rights.go)
	readerMay func(T, state.ProposalContext) bool // optional: cases in which every role may propose the op

	touches func(T) TouchedInodes               // required unless the effect is Bookkeeping
	fields  func(*wire.FieldCodec, *T)          // encodes and decodes the op
	apply   func(*opApplier, T) (Result, error) // after an error its writes are discarded
}

// OpTraits are the properties that all ops of a type share. No zero value is valid.
type OpTraits struct {
	Effect OpVisibilityToPrograms
	Room   LowDiskAdmission
	Route  OpRoute
}

// OpVisibilityToPrograms says what programs see of an op.
type OpVisibilityToPrograms uint8

const (
	Bookkeeping OpVisibilityToPrograms = iota + 1 // nothing: it moves data, or concerns locks, delegations and space
	AccessTime                                    // only atimes
	Naming                                        // a new name, or one that moved
	Removal                                       // a name is gone
	Xattrs                                        // extended attributes
	Contents                                      // a file's bytes or attributes
)

// ChangesNames reports whether the op changes directories.
func (p OpVisibilityToPrograms) ChangesNames() bool { return p == Naming || p == Removal }

// LowDiskAdmission says whether an op is accepted while the disks of log and state are nearly full.
type LowDiskAdmission uint8

const (
	NeedsRoom LowDiskAdmission = iota + 1 // refused then, because it takes space for good
	// FitsAlways is accepted: the op takes little space or frees some, or the block stores refuse its data earlier.
	FitsAlways
)

// OpRoute says how an op reaches the log.
type OpRoute uint8

const (
	Proposed OpRoute = iota + 1 // by itself, while its caller waits
	Batched                     // also in a Batch: a mount with the delegations may carry it out, and send it later
)

// senderRole is the lowest role that may propose an op.
type senderRole uint8

const (
	admins senderRole = iota + 1
	users
)

// NameInDir is a name in a directory.
type NameInDir struct {
	Dir  Ino
	Name string
}

// TouchedInodes lists the inodes and names that an op uses. A mount compares them with its delegations.
type TouchedInodes struct {
	New    NameInDir   // the name that it creates; Dir is 0 if there is none
	Inos   []Ino       // further inodes that it names by number
	Old    []NameInDir // the names that it removes or moves, and then the one that it replaces
	Ending []Ino       // inodes whose delegation it ends

	// Overwrites is the inode whose bytes or attributes the op replaces, or 0. A late op must not undo what other
	// mounts have done to it since; see checkConflicts.
	Overwrites Ino
	AttrsOnly  bool // the op sets attributes of that inode, and nothing else
	At         Time // when a program asked for these attributes
}

// opDescriptor is an opSpec whose functions take any Op, so that the specs of all types fit into one table. Optional
// functions are never nil here.
type opDescriptor struct {
	OpTraits
	number byte
	name   string
	sender senderRole
	spec   any

	level     func(Op) uint32
	userMay   func(*opApplier, Op) (bool, error)
	readerMay func(Op, state.ProposalContext) bool
	touches   func(Op) TouchedInodes
	append    func([]byte, Op) []byte
	read      func(*wire.Reader) Op
	apply     func(*opApplier, Op) (Result, error)
}

// opsByNumber has the descriptor for each op number, or nil.
var opsByNumber [256]*opDescriptor

// registerOp enters a type of op in opsByNumber, and returns its descriptor. It panics if the number is taken.
func registerOp[T Op](s opSpec[T]) *opDescriptor {
	if other := opsByNumber[s.number]; other != nil {
		panic(fmt.Sprintf("meta: the ops %+q and %+q both have the number %d", other.name, s.name, s.number))
	}

	desc := &opDescriptor{OpTraits: s.OpTraits, number: s.number, name: s.name, sender: s.sender, spec: s}
	desc.level = func(op Op) uint32 {
		if s.levelOf == nil {
			return s.level
		}
		return max(s.level, s.levelOf(op.(T)))
	}

	desc.userMay = func(a *opApplier, op Op) (bool, error) {
		if s.sender != users || s.userMay == nil {
			return s.sender == users, nil
		}
		return s.userMay(a, op.(T))
	}
	desc.readerMay = func(op Op, c state.ProposalContext) bool { return s.readerMay != nil && s.readerMay(op.(T), c) }
	desc.touches = func(op Op) (t TouchedInodes) {
		if s.touches != nil {
			t = s.touches(op.(T))
		}
		return t
	}

	desc.append = func(b []byte, op Op) []byte {
		o := op.(T)
		return wire.AppendFields(append(b, s.number), func(f *wire.FieldCodec) { s.fields(f, &o) })
	}
	desc.read = func(d *wire.Reader) Op {
		var o T
		d.Fields(func(f *wire.FieldCodec) { s.fields(f, &o) })
		return o
	}
	desc.apply = func(a *opApplier, op Op) (Result, error) { return s.apply(a, op.(T)) }
	opsByNumber[s.number] = desc
	return desc
}

// withoutResult adapts the function of an op that has no result of its own.
func withoutResult[T Op](fn func(*opApplier, T) error) func(*opApplier, T) (Result, error) {
	return func(a *opApplier, op T) (Result, error) { return Result{}, fn(a, op) }
}

// TraitsOf returns the traits of op's type.
func TraitsOf(op Op) OpTraits { return op.kind().OpTraits }

// Touches returns the inodes that op uses.
func Touches(op Op) TouchedInodes { return op.kind().touches(op) }

// Describe returns op for people, such as "rename a to b".
func Describe(op Op) string {
	t := Touches(op)
	var names []string
	for _, e := range append(t.Old, t.New) {
		if e.Dir != 0 {
			names = append(names, e.Name)
		}
	}
	return strings.TrimSuffix(op.kind().name+" "+strings.Join(names, " to "), " ")
}

// levelOf returns the format level that op declares, or 0 if all of it is known at level.Floor.
func levelOf(op Op) uint32 { return op.kind().level(op) }

// Encode returns the body of op's proposal: the tag of the part, the number of the op, and its fields.
func Encode(op Op) []byte { return op.kind().append(append(make([]byte, 0, 64), tag), op) }

// Decode is the inverse of Encode. It checks everything that needs no state. The error is fault.Invalid, or a
// state.NewerVersionError.
func Decode(body []byte) (Op, error) {
	if len(body) == 0 || body[0] != tag {
		return nil, fault.New("decode op", fault.Invalid, "not a metadata op")
	}
	return decodeOp(body[1:])
}

// decodeOp is Decode for a body without its tag.
func decodeOp(b []byte) (Op, error) {
	d := wire.NewReader(b)
	n := d.Byte()
	if err := d.Err(); err != nil {
		return nil, err
	}
	if opsByNumber[n] == nil {
		return nil, state.NewerVersionError("op %d", n)
	}
	op := opsByNumber[n].read(d)
	if err := state.CheckNoNewerFields(d); err != nil {
		return nil, err
	}
	return op, nil
}

// DecodeResult returns the Result of a proposed op, or the op's error with its fault.Kind.
func DecodeResult(raw []byte) (Result, error) {
	b, err := state.DecodeResult(raw)
	if err != nil {
		return Result{}, err
	}
	d := wire.NewReader(b)
	r := Result{Index: d.Uint(), More: d.Bool()}
	if d.Bool() {
		r.Inode, err = readInode(d)
		if err != nil {
			return Result{}, err
		}
	}
	return r, d.Done()
}

// appendResult appends r as DecodeResult reads it. The inode is left out if there is none.
func appendResult(b []byte, r Result) []byte {
	b = wire.AppendBool(wire.AppendUint(b, r.Index), r.More)
	if r.Inode.Ino == 0 {
		return append(b, 0)
	}
	return appendInode(append(b, 1), r.Inode)
}

// upkeepTraits are the traits of the ops of delegations and of background work, which programs do not see.
var upkeepTraits = OpTraits{Bookkeeping, FitsAlways, Proposed}
