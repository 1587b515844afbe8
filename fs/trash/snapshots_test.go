package trash

import (
	"strings"
	"testing"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

func TestEventCountsAllBytesOfDroppedSnapshots(t *testing.T) {
	for place, afterRemoval := range map[string]func(*purgerFixture){
		"the trash": func(*purgerFixture) {},
		"an orphan": func(drive *purgerFixture) { drive.emptyAs(0, "/") },
		"a shadow": func(drive *purgerFixture) {
			drive.emptyAs(0, "/")
			drive.reapOrphans()
		},
	} {
		drive := newPurgerFixture(t)
		var event string
		drive.purger.Event = func(kind, text string, _ ...any) {
			if kind == "snapshots dropped" {
				event = text
			}
		}
		drive.mustApply(meta.SnapshotSchedule{Dir: meta.Root, Keep: meta.SnapshotRetention{9}, Yields: true})
		drive.createWithSize("/film", 25)
		drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "old", Scheduled: true})
		drive.remove("/film")
		afterRemoval(drive)
		drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "newest", Scheduled: true})

		drive.causeShortage(5)
		drive.checkPurgeLeaves("")

		if want := "hold " + cluster.FormatBytes(25*mib); !strings.HasSuffix(event, want) {
			t.Errorf("with the bytes in %s, the event is %q, want %q", place, event, want)
		}
	}
}
