package writeback

import "testing"

func TestWindowsShareOneSync(t *testing.T) {
	for _, size := range []int64{0, 1, 9 * WindowBytes} {
		l := newLab(t)
		syncs := 0
		l.size = size
		l.answer = func(a ActionResult) ActionResult {
			if _, is := a.(SyncResult); is {
				syncs++
			}
			return a
		}
		if err := l.carry(l.gathered(7)); err != nil || len(l.ops) != 1 || syncs != 1 || !l.ops[0].Synced {
			t.Errorf("over %d bytes: %d commits, %d syncs, %v", size, len(l.ops), syncs, err)
		}
	}
}
