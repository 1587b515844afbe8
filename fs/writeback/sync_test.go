package writeback

import "testing"

func TestWindowsShareOneSync(t *testing.T) {
	for _, size := range []int64{0, 1, 9 * WindowBytes} {
		fx := newFileFixture(t)
		syncs := 0
		fx.committedSize = size
		fx.rewriteResult = func(result ActionResult) ActionResult {
			if _, isSync := result.(SyncResult); isSync {
				syncs++
			}
			return result
		}
		if err := fx.runFlush(fx.joinWindows(7)); err != nil || len(fx.ops) != 1 || syncs != 1 || !fx.ops[0].Synced {
			t.Errorf("over %d bytes: %d commits, %d syncs, %v", size, len(fx.ops), syncs, err)
		}
	}
}
