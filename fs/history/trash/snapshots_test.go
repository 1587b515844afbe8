package trash

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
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

// newDriveWithSmallSnapshot returns a snapshot that alone keeps 1 MiB, and with the trash 6 MiB more.
func newDriveWithSmallSnapshot(t *testing.T) (*purgerFixture, []meta.Snapshot) {
	drive := newPurgerFixture(t)
	drive.mustApply(meta.AddBacklinks{})
	drive.create(0, 0o755, "/small/", "/other/")
	drive.createWithSize("/small/patched", 1)
	drive.createWithSize("/small/removed", 2)
	drive.createWithSize("/small/saved", 4)
	drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/small").Ino, Name: "s"})
	snapshots, err := drive.view().Snapshots()
	drive.must(err)

	drive.write("/small/patched", 1)
	drive.remove("/small/removed")
	drive.now = drive.now.Add(time.Hour)
	drive.saveInPlace("/small/saved")
	return drive, snapshots
}

func TestFreedByReadsNoUnrelatedFiles(t *testing.T) {
	drive, snapshots := newDriveWithSmallSnapshot(t)
	drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/other").Ino, Name: "first"})
	countReads := func() (reads int) {
		v := metatest.CountingView(drive.Machine(), &reads)
		defer v.Close()
		bytes, inTrash, err := FreedBy(t.Context(), v, snapshots)
		if err != nil || bytes != 7*mib || inTrash != 6*mib {
			t.Errorf("%d bytes, %d in the trash (%v), want 7 and 6 MiB", bytes, inTrash, err)
		}
		return reads
	}
	alone := countReads()

	const others = 100
	for i := range others {
		drive.createWithSize(fmt.Sprint("/other/", i), 1)
	}
	drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/other").Ino, Name: "second"})
	for i := range others {
		drive.write(fmt.Sprint("/other/", i), 1)
		drive.remove(fmt.Sprint("/other/", i))
	}

	if beside := countReads(); beside >= alone+others {
		t.Errorf("%d reads with %d unrelated files, and %d without", beside, others, alone)
	}
}

func TestFreedByFollowsClonesOutOfTheSnapshot(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.mustApply(meta.AddBacklinks{})
	drive.create(0, 0o755, "/small/")
	drive.createWithSize("/small/a", 1)
	drive.createWithSize("/small/b", 2)
	drive.clone("/small/a", "/live")
	drive.clone("/small/b", "/removed")
	drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/small").Ino, Name: "s"})
	drive.remove("/small/a", "/small/b", "/removed")
	snapshots, err := drive.view().Snapshots()
	drive.must(err)

	bytes, inTrash, err := FreedBy(t.Context(), drive.view(), snapshots)
	if err != nil || bytes != 2*mib || inTrash != 2*mib {
		t.Errorf("%d bytes, %d in the trash (%v), want 2 MiB for both", bytes, inTrash, err)
	}
}
