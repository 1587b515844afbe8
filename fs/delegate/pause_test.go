package delegate_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

// On a slow log, photos share few batches. Each is still in the log within a second, and at once if a caller waits.
func TestPhotosShareBatches(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, t.TempDir())
		defer mount.stop()
		tree := mount.startJournaledTree(t)
		const syncTime, perSecond = 50 * time.Millisecond, 25
		dir := inoOf(t, tree, ".")
		photo := strings.Repeat("x", 600<<10)

		var batches atomic.Int32
		mount.log.mu.Lock()
		mount.log.afterBatch = func() { batches.Add(1); time.Sleep(syncTime) }
		mount.log.mu.Unlock()

		for i := range 2 * perSecond {
			writeFile(t, tree, fmt.Sprint(i), photo)
			if i >= perSecond {
				v, err := mount.log.Local.At(0)
				must(t, err)
				st, err := v.Lookup(dir, fmt.Sprint(i-perSecond))
				v.Close()
				if err != nil || st.Size != int64(len(photo)) {
					t.Errorf("after a second the log has %d bytes of photo %d: %v", st.Size, i-perSecond, err)
				}
			}
			time.Sleep(time.Second / perSecond)
		}

		time.Sleep(time.Millisecond) // else a batch ends just as a timer flushes files, and the next gets only some
		start := time.Now()
		must(t, mount.manager.WaitLogged(t.Context()))
		if took := time.Since(start); took >= 3*syncTime || batches.Load() > 7 {
			t.Errorf("%d batches, and a caller waited for %v", batches.Load(), took)
		}
	})
}
