package writeback

import (
	"math"
	"testing"

	"dfs/fs/meta"
)

// Windows are synced together, and only if they replace bytes or a snapshot is being taken.
func TestSyncsOfAStream(t *testing.T) {
	for _, c := range []struct {
		size     int64
		snapshot bool
		syncs    int
	}{{0, false, 0}, {1, false, 1}, {9 * WindowBytes, false, 1}, {0, true, 1}} {
		l, syncs := newLab(t), 0
		l.size, l.at.SyncFirst = c.size, c.snapshot
		l.answer = func(a Answer) Answer {
			if _, is := a.(Synced); is {
				syncs++
			}
			return a
		}
		if err := l.carry(l.gathered(7)); err != nil || len(l.ops) != 1 || syncs != c.syncs {
			t.Errorf("%+v: %d commits, %d syncs, %v", c, len(l.ops), syncs, err)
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
