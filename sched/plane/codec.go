package plane

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/kv"
)

// encodable is an op, a result or a record.
type encodable interface{ fields(*wire.FieldCodec) }

func encode(m encodable) []byte { return wire.AppendFields(nil, m.fields) }

func decode(b []byte, m encodable) error { return wire.ReadFields(b, m.fields) }

// optionalField is a value that may be missing.
func optionalField[T any](f *wire.FieldCodec, v **T, visit func(*T)) {
	present := *v != nil
	wire.Bools(f, &present)
	if present && *v == nil {
		*v = new(T)
	}
	if present {
		visit(*v)
	}
}

// Op is a change of the plane's state.
type Op interface {
	encodable
	check() error // finds errors that do not depend on the state
	apply(m *stateMutator) (Result, error)
}

// opsByNumber has the ops by their number in the log: append only. New ops and new fields have a level method, see
// leveledOp.
var opsByNumber = []func() Op{
	1:  func() Op { return &Resume{} },
	2:  func() Op { return &Open{} },
	3:  func() Op { return &Renew{} },
	4:  func() Op { return &Close{} },
	5:  func() Op { return &Ring{} },
	6:  func() Op { return &Commit{} },
	7:  func() Op { return &CreateSemaphore{} },
	8:  func() Op { return &DeleteSemaphore{} },
	9:  func() Op { return &Wait{} },
	10: func() Op { return &CancelWait{} },
	11: func() Op { return &Signal{} },
	12: func() Op { return &CreateQueue{} },
	13: func() Op { return &DeleteQueue{} },
	14: func() Op { return &Send{} },
	15: func() Op { return &Broadcast{} },
	16: func() Op { return &Subscribe{} },
	17: func() Op { return &Receive{} },
	18: func() Op { return &Settle{} },
	19: func() Op { return &SetResource{} },
	20: func() Op { return &Register{} },
	21: func() Op { return &RequestUnits{} },
	22: func() Op { return &ReleaseUnits{} },
	23: func() Op { return &CancelRequest{} },
	24: func() Op { return &CreateArena{} },
	25: func() Op { return &DeleteArena{} },
	26: func() Op { return &Allocate{} },
	27: func() Op { return &Free{} },
	28: func() Op { return &Compact{} },
	29: func() Op { return &Submit{} },
	30: func() Op { return &Take{} },
	31: func() Op { return &Finish{} },
	32: func() Op { return &Cancel{} },
	33: func() Op { return &Retry{} },
	34: func() Op { return &Keep{} },
	35: func() Op { return &SetDiscipline{} },
	36: func() Op { return &Processes{} },
	37: func() Op { return &Move{} },
	38: func() Op { return &Listen{} },
	39: func() Op { return &SetQuota{} },
	40: func() Op { return &SetResults{} },
	41: func() Op { return &Place{} },
	42: func() Op { return &Vacate{} },
	43: func() Op { return &UseUp{} },
	44: func() Op { return &SubmitTo{} },
	45: func() Op { return &FinishAll{} },
	46: func() Op { return &SubmitAll{} },
	47: func() Op { return &Lose{} },
	48: func() Op { return &Prolong{} },
	49: func() Op { return &CancelAll{} },
	50: func() Op { return &SetAbilities{} },
	51: func() Op { return &Excuse{} },
	52: func() Op { return &ExtendAttempts{} },
	53: func() Op { return &Requeue{} },
	54: func() Op { return &KeepRoom{} },
	55: func() Op { return &RetryWith{} },
	56: func() Op { return &Revive{} },
	57: func() Op { return &RenewFor{} },
	58: func() Op { return &RecordMachine{} },
	59: func() Op { return &ResetFailures{} },
}

// Encode returns the body of a proposal: the tag of the part, the number of the op, and its fields.
func Encode(op Op) []byte { return append([]byte{state.TagPlane, opNumber(op)}, encode(op)...) }

// Decode is the inverse of Encode. It also finds errors that do not depend on the state. Errors are of kind
// fault.Invalid or fault.TooBig.
func Decode(body []byte) (Op, error) {
	if len(body) == 0 || body[0] != state.TagPlane {
		return nil, fault.New("decode op", fault.Invalid, "no op of the control plane")
	}
	return decodeOp(body[1:])
}

func decodeOp(b []byte) (Op, error) {
	if len(b) == 0 {
		return nil, fault.New("decode op", fault.Invalid, "no op")
	}
	if int(b[0]) >= len(opsByNumber) || opsByNumber[b[0]] == nil {
		return nil, state.NewerVersionError("op %d of the control plane", b[0])
	}

	op := opsByNumber[b[0]]()
	d := wire.NewReader(b[1:])
	d.Fields(op.fields)
	if err := state.CheckNoNewerFields(d); err != nil {
		return nil, err
	}
	return op, op.check()
}

func opNumber(op Op) byte {
	kind := reflect.TypeOf(op)
	if n, known := opNumberCache.Load(kind); known {
		return n.(byte)
	}

	for n, newOp := range opsByNumber {
		if newOp != nil && reflect.TypeOf(newOp()) == kind {
			opNumberCache.Store(kind, byte(n))
			return byte(n)
		}
	}
	panic("plane: an op without a number: " + opName(op))
}

var opNumberCache sync.Map // caches opNumber by reflect.Type

func opName(op Op) string { return strings.TrimPrefix(fmt.Sprintf("%T", op), "*plane.") }

// Grows reports whether op may add something lasting to the state. Other ops end something, or change little.
func Grows(op Op) bool {
	switch o := op.(type) {
	case *Commit:
		return slices.ContainsFunc(slices.Concat(o.Then, o.Else), func(s kv.Step) bool { return s.Do == kv.Set })
	case *CreateSemaphore, *CreateQueue, *Send, *Broadcast, *CreateArena, *Open, *Submit, *SubmitTo, *SubmitAll,
		*Keep, *Processes:
		return true
	}
	return false
}

// Check returns the errors of op that do not depend on the state.
func Check(op Op) error { return op.check() }

// ResultOf decodes the answer to a proposal: the result of the op, or its error with its kind.
func ResultOf(raw []byte) (r Result, err error) {
	b, err := state.DecodeResult(raw)
	if err != nil {
		return r, err
	}
	if err := decode(b, &r); err != nil {
		return r, err
	}
	if r.Stopped != "" {
		return r, stoppedError(r.Stopped)
	}
	return r, nil
}
