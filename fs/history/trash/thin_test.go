package trash

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// overwrite saves a file of so many MiB, a minute after each other change. Every other save is a rename.
func (f *purgerFixture) overwrite(p string, mibs, times int) {
	for i := range times {
		f.now = f.now.Add(time.Minute)
		if f.stat(p).Ino == 0 {
			f.createWithSize(p, mibs)
		}
		if i%2 == 0 {
			f.truncate(p)
			f.write(p, mibs)
		} else {
			f.createWithSize(p+".new", mibs)
			f.move(p+".new", p)
		}
	}
}

// leaveRoomAndRecount leaves the first two peers so many MiB of room, and lets the trash be counted.
func (f *purgerFixture) leaveRoomAndRecount(mibs int64) {
	f.leaveRoom(mibs, mibs, 0)
	f.must(f.purger.Size.recount(f.t.Context(), f.view(), meta.DataAmount{}))
}

func repeatPath(n int, p string) string { return strings.TrimSpace(strings.Repeat(p+" ", n)) }

func TestRapidSavesLeaveOneEachMinuteAndTheLast(t *testing.T) {
	for name, save := range map[string]func(*driveFixture, string){
		"in place": (*driveFixture).saveInPlace,
		"rename":   (*driveFixture).saveByRename,
		"vim":      (*driveFixture).saveLikeVim,
	} {
		for _, purgerRuns := range []bool{true, false} { // or the leader begins when they are due
			drive := newPurgerFixture(t)
			drive.now = drive.now.Truncate(time.Minute)
			start := drive.metaTime()
			drive.saveInPlace("/doc")

			for i := range 21 {
				if purgerRuns {
					drive.checkTrashAfter(10*time.Second, repeatPath(i, "/doc"))
				} else {
					drive.now = drive.now.Add(10 * time.Second)
				}
				save(drive.driveFixture, "/doc")
			}

			drive.checkTrashAfter(11*time.Minute, repeatPath(4, "/doc"))
			var seconds []meta.Time
			for _, entry := range drive.entriesAt("/doc") {
				seconds = append(seconds, (entry.Time-start)/1e9)
			}
			if !slices.Equal(seconds, []meta.Time{60, 120, 180, 210}) {
				t.Errorf("%s: the versions were replaced after %v s", name, seconds)
			}
			drive.checkTrashAfter(DefaultRetention.Duration(), "")
		}
	}
}

func TestRapidSavesByRemovalLeaveOneEachMinute(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.saveInPlace("/doc")
	drive.now = drive.now.Add(time.Hour).Truncate(time.Minute)
	for range 10 {
		drive.saveInPlace("/lock")
		drive.now = drive.now.Add(30 * time.Second)
		drive.remove("/doc", "/lock")
		drive.saveInPlace("/doc")
	}
	drive.checkTrashAfter(time.Hour, repeatPath(3+4, "/doc")) // all of the first minute
}

func TestEmptyingFindsAVersionThatWasProlongedMeanwhile(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.saveInPlace("/doc")
	drive.saveInPlace("/doc")
	planned := []meta.TrashEntry{drive.entriesAt("/doc")[0].TrashEntry}
	drive.checkTrashAfter(time.Hour, "/doc")
	drive.must(ProposeFunc(drive.Apply).Drop(t.Context(), planned, meta.Emptied, drive.metaTime()))
	drive.checkTrashPaths(root, "/", "")
}

// A twentieth of the drive is 30 MiB.
func TestVersionsWithinTheirShareAreEvictedByAge(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(8, "/a")
	drive.overwrite("/letter", 8, 1)
	drive.createAndRemove(8, "/z")
	for _, want := range []string{"/letter /z", "/z"} {
		drive.causeShortage(4)
		drive.checkPurgeLeaves(want)
		drive.reapOrphans()
	}
}

func TestVersionsBeyondShareAreEvictedFromLargestFile(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(100, "/a")
	drive.overwrite("/letter", 1, 2)
	drive.overwrite("/busy", 8, 5)
	newest := drive.entriesAt("/busy")[4].Key

	for _, want := range []string{
		"/a " + repeatPath(4, "/busy"), "/a " + repeatPath(3, "/busy"), repeatPath(3, "/busy"),
	} {
		drive.leaveRoomAndRecount(0)
		drive.causeShortage(4)
		drive.checkPurgeLeaves(want + " /letter /letter")
		drive.reapOrphans()
	}
	if drive.entriesAt("/busy")[2].Key != newest {
		t.Error("the newest version is gone")
	}
}

func TestFileReplacedByRestoreCountsAsRemoved(t *testing.T) {
	for draft, want := range map[string]string{"/new": "/a", "/" + cluster.RestorePrefix + "x": "/film"} {
		drive := newPurgerFixture(t)
		drive.createAndRemove(8, "/a")
		drive.createWithSize("/film", 40)
		drive.createWithSize(draft, 1)
		drive.move(draft, "/film")
		drive.causeShortage(4)
		drive.checkPurgeLeaves(want)
	}
}

func TestVersionsTakeAtMostHalfOfTheRoom(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(4, "/a")
	drive.overwrite("/letter", 1, 2)
	drive.overwrite("/busy", 10, 12)
	checkBusyVersions := func(busy int) {
		drive.checkPurgeLeaves("/a " + repeatPath(busy, "/busy") + " /letter /letter")
	}

	drive.leaveRoomAndRecount(130)
	checkBusyVersions(12)
	drive.leaveRoomAndRecount(30) // another program has taken the rest
	drive.peer(1).Seen = cluster.Dead
	checkBusyVersions(12)
	drive.peer(1).Seen = cluster.Alive
	checkBusyVersions(7)
	checkBusyVersions(7) // the room is not reported yet
}

func TestVersionCapSparesNewestVersionsAndTheirShare(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.overwrite("/letter", 1, 2)
	drive.overwrite("/film", 70, 2)
	drive.leaveRoomAndRecount(-60)
	drive.checkPurgeLeaves("/film /letter /letter")
}

func TestVersionsThatSnapshotsHoldTakeNoRoom(t *testing.T) {
	drive := newPurgerFixture(t)
	drive.createAndRemove(8, "/a")
	drive.createWithSize("/doc", 60)
	drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	drive.overwrite("/doc", 8, 2)
	drive.truncate("/doc") // kept briefly, so it would be the first
	drive.write("/doc", 8)
	drive.truncate("/doc")
	drive.write("/doc", 1)
	drive.truncate("/doc")

	drive.causeShortage(4)
	drive.checkPurgeLeaves(repeatPath(5, "/doc"))
}

// The other holder of the film's bytes is deleted, but its records stay until they are pruned or reaped.
func TestVersionsCountInFullOnceNothingElseKeepsThem(t *testing.T) {
	for holder, overwrite := range map[string]func(*purgerFixture){
		"snapshot": func(drive *purgerFixture) {
			s := meta.TakeSnapshot{Dir: meta.Root, Name: "s"}
			drive.mustApply(s)
			drive.overwrite("/film", 1, 1)
			drive.mustApply(meta.DropSnapshot{Dir: s.Dir, Name: s.Name})
		},
		"clone": func(drive *purgerFixture) {
			drive.clone("/film", "/copy")
			drive.overwrite("/film", 1, 1)
			drive.remove("/copy")
			drive.must(drive.purger.drop(t.Context(), []meta.TrashEntry{{Key: drive.entriesAt("/copy")[0].Key}},
				meta.GaveWay, drive.now))
		},
	} {
		t.Run(holder, func(t *testing.T) {
			drive := newPurgerFixture(t)
			drive.createAndRemove(8, "/a")
			drive.createWithSize("/film", 60)
			overwrite(drive)
			drive.checkTrashPaths(root, "/", "/a /film")
			drive.causeShortage(4)
			drive.checkPurgeLeaves("/a")
		})
	}
}

// The versions take 120 of 250 MiB. But the last count of the trash still says that snapshots keep their room.
func TestVersionCapDropsNothingAfterSnapshotDeletion(t *testing.T) {
	for _, c := range []struct{ renames, counted, pruned bool }{
		{}, {counted: true}, {counted: true, pruned: true}, {renames: true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			drive := newPurgerFixture(t)
			drive.createWithSize("/busy", 10)
			for i := range 12 {
				drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: fmt.Sprint(i)})
				if c.renames {
					drive.now = drive.now.Add(time.Minute)
					drive.createWithSize("/new", 10)
					drive.move("/new", "/busy")
				} else {
					drive.overwrite("/busy", 10, 1)
				}
			}

			drive.leaveRoomAndRecount(130)
			for i := range 12 {
				drive.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: fmt.Sprint(i)})
			}
			if c.counted {
				drive.leaveRoomAndRecount(130)
			}

			var pruner meta.HistoryPruner
			for more := c.pruned; more; {
				op, done, err := pruner.Next(drive.view())
				drive.must(err)
				drive.mustApply(op)
				more = !done
			}
			drive.checkPurgeLeaves(repeatPath(12, "/busy"))
		})
	}
}

// overwriteTwice overwrites old files of 5 MiB twice in quick succession, and returns the entries of their originals.
func (f *purgerFixture) overwriteTwice(files int, rename bool) (originals []meta.TrashKey) {
	for i := range files {
		f.createWithSize(fmt.Sprint("/f", i), 5)
	}
	f.now = f.now.Add(time.Hour)

	for pass := range 2 {
		f.now = f.now.Add(time.Second)
		for i := range files {
			p := fmt.Sprint("/f", i)
			if rename {
				f.createWithSize("/new", 5)
				f.move("/new", p)
			} else {
				f.truncate(p)
				f.write(p, 5)
			}
			if pass == 0 {
				originals = append(originals, f.entriesAt(p)[0].Key)
			}
		}
	}
	return originals
}

// checkPurgeKeeps runs the Purger several times, and checks that so many entries are left, among them the given ones.
func (f *purgerFixture) checkPurgeKeeps(entries int, keys []meta.TrashKey) {
	f.t.Helper()
	for range 4 {
		f.now = f.now.Add(peerReportDelay)
		f.uptime += peerReportDelay
		_, err := f.purger.Step(f.t.Context())
		f.must(err)
	}

	remaining := f.entriesAt("/")
	if len(remaining) != entries {
		f.t.Errorf("%d entries are left, want %d", len(remaining), entries)
	}
	for _, key := range keys {
		if !slices.ContainsFunc(remaining, func(entry PathEntry) bool { return entry.Key == key }) {
			f.t.Errorf("the original %v is gone", key)
		}
	}
}

func TestVersionCapSparesLongestLivedContents(t *testing.T) {
	for _, rename := range []bool{false, true} {
		drive := newPurgerFixture(t)
		originals := drive.overwriteTwice(10, rename)
		drive.leaveRoomAndRecount(0)
		drive.checkPurgeKeeps(20, originals)
	}
}

// The versions of two files are within their share, and those of ten are beyond it.
func TestLongestLivedVersionIsEvictedLast(t *testing.T) {
	for _, files := range []int{2, 10} {
		drive := newPurgerFixture(t)
		originals := drive.overwriteTwice(files, false)
		drive.causeShortage(4)
		drive.checkPurgeKeeps(2*files-1, originals)
	}
}
