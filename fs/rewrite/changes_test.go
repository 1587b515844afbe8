package rewrite

import (
	"testing"
	"time"

	"dfs/cluster/job"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
)

// The removal of a few files can leave a pack sparse. The daily walk must find it, also if nothing else happens.
func TestChangeCausesOneFullWalkADayLater(t *testing.T) {
	clocktest.RunFor(t, 7*clock.Day, func(t *testing.T) {
		var c DirtyFileTracker

		walk := func(when string, want bool) {
			t.Helper()
			if _, everything := c.takeFiles(1 << 20); everything != want {
				t.Errorf("%s: the walk covers everything: %v", when, everything)
			}
		}

		walk("at first", true)
		c.dirtyFiles.Add(7)
		walk("after the change", false)
		time.Sleep(job.FullWalkAfter)
		walk("a day later", true)
		time.Sleep(job.FullWalkAfter)
		walk("after a day without changes", false)
	})
}
