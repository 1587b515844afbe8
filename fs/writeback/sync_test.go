package writeback

import "testing"

func TestWindowsShareOneSync(t *testing.T) {
	for _, size := range []int64{0, 1, 9 * WindowBytes} {
		l := newFileFixture(t)
		syncs := 0
		l.committedSize = size
		l.rewriteResult = func(a ActionResult) ActionResult {
			if _, is := a.(SyncResult); is {
				syncs++
			}
			return a
		}
		if err := l.runFlush(l.gatherWindows(7)); err != nil || len(l.ops) != 1 || syncs != 1 || !l.ops[0].Synced {
			t.Errorf("over %d bytes: %d commits, %d syncs, %v", size, len(l.ops), syncs, err)
		}
	}
}
