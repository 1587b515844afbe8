package plane

import (
	"strings"
	"testing"

	"dfs/cluster/state"
	"dfs/net/fault"
)

const newUnicodeName = "tired \U0001fae9" // printable since Go 1.27

func TestNewNamesAreCheckedByFrozenUnicodeTable(t *testing.T) {
	f := newFixture(t)
	for _, op := range []Op{
		&CreateQueue{Name: newUnicodeName},
		&CreateSemaphore{Name: newUnicodeName},
		&SetResource{Name: newUnicodeName, Total: 1},
		&Register{Name: newUnicodeName},
		&Allocate{Arena: "a", Name: newUnicodeName},
		&Listen{Name: newUnicodeName, Stop: true},
	} {
		f.requireRefused(fault.Invalid, op)
	}
}

func TestExistingNamesWithNewerUnicodeStayUsable(t *testing.T) {
	tx := newFixture(t).kv.Begin(1 << 20)
	defer tx.Close()
	mutator := &stateMutator{tx: tx}
	for _, op := range []Op{&CreateQueue{Name: newUnicodeName}, &CreateSemaphore{Name: newUnicodeName}} {
		if _, err := op.apply(mutator); err != nil { // without the check of the name
			t.Fatal(err)
		}
	}
	mutator.saveCounters()

	for _, op := range []Op{
		&Send{Name: newUnicodeName}, &Receive{Name: newUnicodeName}, &DeleteQueue{Name: newUnicodeName, Force: true},
		&Signal{Name: newUnicodeName, Permits: 1}, &DeleteSemaphore{Name: newUnicodeName},
	} {
		if _, _, err := (Part{}).Apply(tx, state.ProposalContext{}, Encode(op)[1:]); err != nil {
			t.Errorf("%T: %v", op, err)
		}
	}
}

// The compiler's JSON parser judges the arguments of tasks on every peer.
func TestArgumentValidationIsStableAcrossCompilers(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	for args, want := range map[string]bool{
		`null`: true, " [] \n": true, "[\"\xff\"]": true, `["\ud800"]`: true, `[{"a":1,"a":2}]`: true, `[1e999]`: true,
		`{}`: false, `""`: false, `[1,]`: false, `[01]`: false, `[][]`: false, "\ufeff[]": false, "[\"\t\"]": false,
		nested(10_001): false,
	} {
		s := Spec{Name: "n", Home: "h", Runtime: Runtimes[0], Args: []byte(args)}
		if err := s.check(); (err == nil) != want {
			t.Errorf("%.20q: %v", args, err)
		}
	}
}
