package linear

import (
	"testing"
	"time"
)

// newHistory gives each list of operations its own second. Operations in one list are concurrent.
func newHistory(steps ...[]Op) (ops []Op) {
	for i, step := range steps {
		for _, o := range step {
			o.ID = len(ops) + 1
			o.Call = int64(i+1) * int64(time.Second)
			if o.Return == 0 {
				o.Return = o.Call + int64(time.Second)/2
			} else {
				o.Return = 0 // unknown outcome
			}
			ops = append(ops, o)
		}
	}
	return ops
}

const unknownOutcome = 1

func TestCheckAcceptsOnlyLinearizableHistories(t *testing.T) {
	createOp := func(name string, ino uint64) Op { return Op{Verb: Create, Name: name, Ino: ino, Existed: true} }
	statOp := func(name string, ino uint64) Op { return Op{Verb: Stat, Name: name, Ino: ino, Existed: ino != 0} }
	renameOp := Op{Verb: Rename, Name: "a", To: "b", Existed: true}
	unknownCreate := Op{Verb: Create, Name: "a", Return: unknownOutcome}

	for _, tc := range []struct {
		name         string
		ops          []Op
		linearizable bool
	}{
		{"a name is seen once it is made", newHistory([]Op{createOp("a", 7)}, []Op{statOp("a", 7)}), true},
		{"a name is not seen that was made", newHistory([]Op{createOp("a", 7)}, []Op{statOp("a", 0)}), false},
		{"while it is made it may be seen or not",
			newHistory([]Op{createOp("a", 7), statOp("a", 0), statOp("a", 7)}), true},
		{"two made the same", newHistory([]Op{createOp("a", 7), createOp("a", 8)}), false},
		{"the old name after a rename",
			newHistory([]Op{createOp("a", 7)}, []Op{renameOp}, []Op{statOp("a", 7)}), false},
		{"another file at the new name",
			newHistory([]Op{createOp("a", 7)}, []Op{renameOp}, []Op{statOp("b", 8)}), false},
		{"a rename shows at both names at once",
			newHistory([]Op{createOp("a", 7)}, []Op{renameOp, statOp("b", 7)}, []Op{statOp("a", 0)}), true},
		{"two renamed the same file", newHistory([]Op{createOp("a", 7)}, []Op{renameOp, renameOp}), false},
		{"a listing misses a name", newHistory([]Op{createOp("a", 7)}, []Op{{Verb: List, Name: "a"}}), false},
		{"a create that may have happened, seen",
			newHistory([]Op{unknownCreate}, []Op{statOp("a", 9)}, []Op{statOp("a", 9)}), true},
		{"a create that may have happened, not seen", newHistory([]Op{unknownCreate}, []Op{statOp("a", 0)}), true},
		{"a create that may have happened, seen as two files",
			newHistory([]Op{unknownCreate}, []Op{statOp("a", 9)}, []Op{statOp("a", 8)}), false},
		{"appends in one order", newHistory([]Op{{Verb: Append, Text: "x"}, {Verb: Append, Text: "y"}},
			[]Op{{Verb: Read, Text: "yx"}, {Verb: Size, N: 2}}), true},
		{"an append is lost",
			newHistory([]Op{{Verb: Append, Text: "x"}, {Verb: Append, Text: "y"}}, []Op{{Verb: Read, Text: "y"}}),
			false},
		{"an old size", newHistory([]Op{{Verb: Append, Text: "x"}}, []Op{{Verb: Size}}), false},
		{"a size goes back",
			newHistory([]Op{{Verb: Append, Text: "x", Return: unknownOutcome}}, []Op{{Verb: Size, N: 1}},
				[]Op{{Verb: Size}}), false},
		{"two add at once", newHistory([]Op{{Verb: Add, N: 2}, {Verb: Add, N: 1}}), true},
		{"an addition is lost", newHistory([]Op{{Verb: Add, N: 1}}, []Op{{Verb: Add, N: 1}}), false},
	} {
		if err := Check(10*time.Second, tc.ops); (err == nil) != tc.linearizable {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}
