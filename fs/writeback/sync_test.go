package writeback

import "testing"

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
