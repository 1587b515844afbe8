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
		var tracker DirtyFileTracker

		requireFullWalk := func(when string, want bool) {
			t.Helper()
			if _, isFull := tracker.takeFiles(1 << 20); isFull != want {
				t.Errorf("%s: the walk covers everything: %v", when, isFull)
			}
		}

		requireFullWalk("at first", true)
		tracker.dirtyFiles.Add(7)
		requireFullWalk("after the change", false)
		time.Sleep(job.FullWalkAfter)
		requireFullWalk("a day later", true)
		time.Sleep(job.FullWalkAfter)
		requireFullWalk("after a day without changes", false)
	})
}
