package writeback

import (
	"testing"

	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Another mount keeps writing, so that the log refuses one try after the other.
func TestOnlyTimelyCommitPassesOverOtherWrites(t *testing.T) {
	for _, at := range []uint32{level.Programs, level.Newest} {
		for _, late := range []bool{false, true} {
			l := newFileFixture(t)
			l.write(0, "draft")
			if late {
				l.file.MarkLate()
			}

			l.rewriteResult = func(a ActionResult) ActionResult {
				switch a := a.(type) {
				case FileStateResult:
					a.Level = at
					a.Inode.Ctime = 5
					a.Inode.DataGen = a.Index
					return a
				case ProposeResult:
					if len(l.ops) < 2*yieldTries {
						return ProposeResult{Err: fault.Conflict}
					}
				}
				return a
			}

			if err := l.flush(FlushOptions{}); err != nil {
				t.Fatal(err)
			}
			passes := func(op meta.Commit) bool { return op.Races != 0 || op.YieldsFrom != 2 }
			if first, last := passes(l.ops[0]), passes(l.ops[len(l.ops)-1]); first || last == late {
				t.Errorf("level %d, late %v: the first try passes over writes: %v, the last: %v", at, late, first, last)
			}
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
		l := newFileFixture(t)
		l.write(0, "draft")
		l.file.NoteOtherWrite(2, c.other)
		if l.file.Diverting() {
			t.Errorf("%s: bytes that are not late go into a conflict copy", c.name)
		}
		l.file.MarkLate()
		if got := l.file.Diverting(); got != c.overtakes {
			t.Errorf("%s: late bytes go into a conflict copy: %v", c.name, got)
		}
	}
}
