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
	created := func(name string, ino uint64) Op { return Op{Do: Create, Name: name, Ino: ino, There: true} }
	seen := func(name string, ino uint64) Op { return Op{Do: Stat, Name: name, Ino: ino, There: ino != 0} }
	moved := Op{Do: Rename, Name: "a", To: "b", There: true}
	unknownCreate := Op{Do: Create, Name: "a", Return: unknownOutcome}

	for _, c := range []struct {
		name string
		ops  []Op
		good bool
	}{
		{"a name is seen once it is made", newHistory([]Op{created("a", 7)}, []Op{seen("a", 7)}), true},
		{"a name is not seen that was made", newHistory([]Op{created("a", 7)}, []Op{seen("a", 0)}), false},
		{"while it is made it may be seen or not", newHistory([]Op{created("a", 7), seen("a", 0), seen("a", 7)}), true},
		{"two made the same", newHistory([]Op{created("a", 7), created("a", 8)}), false},
		{"the old name after a rename", newHistory([]Op{created("a", 7)}, []Op{moved}, []Op{seen("a", 7)}), false},
		{"another file at the new name", newHistory([]Op{created("a", 7)}, []Op{moved}, []Op{seen("b", 8)}), false},
		{"a rename shows at both names at once",
			newHistory([]Op{created("a", 7)}, []Op{moved, seen("b", 7)}, []Op{seen("a", 0)}), true},
		{"two renamed the same file", newHistory([]Op{created("a", 7)}, []Op{moved, moved}), false},
		{"a listing misses a name", newHistory([]Op{created("a", 7)}, []Op{{Do: List, Name: "a"}}), false},
		{"a create that may have happened, seen",
			newHistory([]Op{unknownCreate}, []Op{seen("a", 9)}, []Op{seen("a", 9)}), true},
		{"a create that may have happened, not seen", newHistory([]Op{unknownCreate}, []Op{seen("a", 0)}), true},
		{"a create that may have happened, seen as two files",
			newHistory([]Op{unknownCreate}, []Op{seen("a", 9)}, []Op{seen("a", 8)}), false},
		{"appends in one order", newHistory([]Op{{Do: Append, Text: "x"}, {Do: Append, Text: "y"}},
			[]Op{{Do: Read, Text: "yx"}, {Do: Size, N: 2}}), true},
		{"an append is lost",
			newHistory([]Op{{Do: Append, Text: "x"}, {Do: Append, Text: "y"}}, []Op{{Do: Read, Text: "y"}}), false},
		{"an old size", newHistory([]Op{{Do: Append, Text: "x"}}, []Op{{Do: Size}}), false},
		{"a size goes back", newHistory([]Op{{Do: Append, Text: "x", Return: unknownOutcome}}, []Op{{Do: Size, N: 1}},
			[]Op{{Do: Size}}), false},
		{"two add at once", newHistory([]Op{{Do: Add, N: 2}, {Do: Add, N: 1}}), true},
		{"an addition is lost", newHistory([]Op{{Do: Add, N: 1}}, []Op{{Do: Add, N: 1}}), false},
	} {
		if err := Check(10*time.Second, c.ops); (err == nil) != c.good {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
