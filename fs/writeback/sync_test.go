package writeback

import (
	"math"
	"testing"

	"dfs/fs/meta"
)

func TestWindowsShareOneSync(t *testing.T) {
	for _, size := range []int64{0, 1, 9 * WindowBytes} {
		l, syncs := newLab(t), 0
		l.size = size
		l.answer = func(a Answer) Answer {
			if _, is := a.(Synced); is {
				syncs++
			}
			return a
		}
		if err := l.carry(l.gathered(7)); err != nil || len(l.ops) != 1 || syncs != 1 || !l.ops[0].Synced {
			t.Errorf("over %d bytes: %d commits, %d syncs, %v", size, len(l.ops), syncs, err)
		}
	}
}

func TestLostEndConcernsOnlyItsWriter(t *testing.T) {
	for name, c := range map[string]struct {
		size         int64
		before, want bool
	}{
		"its bytes are cut off":   {want: true},
		"later bytes are cut off": {size: 4},
		"it wrote after the cut":  {before: true},
	} {
		l, cut := newLab(t), meta.Inode{Size: c.size, TruncGen: 1, Writer: math.MaxUint64}
		if c.before && l.f.LostEnd(cut) != nil {
			t.Errorf("%s: an error before the first write", name)
		}
		l.write(0, "mine")
		if err := l.flush(How{}); err != nil || (l.f.LostEnd(cut) != nil) != c.want || l.f.LostEnd(cut) != nil {
			t.Errorf("%s: want one error: %v; the flush returns %v", name, c.want, err)
		}
	}
}
