package writeback

import (
	"testing"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Another mount keeps writing, so that the log refuses one try after the other.
func TestOnlyTimelyCommitPassesOverOtherWrites(t *testing.T) {
	for _, late := range []bool{false, true} {
		fx := newFileFixture(t)
		fx.write(0, "draft")
		if late {
			fx.file.MarkLate()
		}

		fx.rewriteResult = func(result ActionResult) ActionResult {
			switch a := result.(type) {
			case FileStateResult:
				a.Inode.Ctime = 5
				a.Inode.DataGen = a.Index
				return a
			case ProposeResult:
				if len(fx.ops) < 2*yieldTries {
					return ProposeResult{Err: fault.Conflict}
				}
			}
			return result
		}

		if err := fx.flush(FlushOptions{}); err != nil {
			t.Fatal(err)
		}
		passesOver := func(op meta.Commit) bool { return op.Races != 0 || op.YieldsFrom != 2 }
		if first, last := passesOver(fx.ops[0]), passesOver(fx.ops[len(fx.ops)-1]); first || last == late {
			t.Errorf("late %v: the first try passes over writes: %v, the last: %v", late, first, last)
		}
	}
}

func TestOvertakenLateBytesGoIntoConflictCopy(t *testing.T) {
	for _, c := range []struct {
		name      string
		other     meta.WrittenRanges
		overtakes bool
	}{
		{"the same bytes", meta.WrittenRanges{Ranges: []Range{{Off: 4, End: 9}}}, true},
		{"other bytes", meta.WrittenRanges{Ranges: []Range{{Off: 5, End: 9}}}, false},
		{"a truncation", meta.WrittenRanges{TruncGen: 1}, true},
	} {
		fx := newFileFixture(t)
		fx.write(0, "draft")
		fx.file.NoteOtherWrite(2, c.other)
		if fx.file.Diverting() {
			t.Errorf("%s: bytes that are not late go into a conflict copy", c.name)
		}
		fx.file.MarkLate()
		if got := fx.file.Diverting(); got != c.overtakes {
			t.Errorf("%s: late bytes go into a conflict copy: %v", c.name, got)
		}
	}
}
