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
func (r *purgerFixture) overwrite(p string, mibs, times int) {
	for i := range times {
		r.now = r.now.Add(time.Minute)
		if r.stat(p).Ino == 0 {
			r.createWithSize(p, mibs)
		}
		if i%2 == 0 {
			r.truncate(p)
			r.write(p, mibs)
		} else {
			r.createWithSize(p+".new", mibs)
			r.move(p+".new", p)
		}
	}
}

// leaveRoomAndRecount leaves the first two peers so many MiB of room, and lets the trash be counted.
func (r *purgerFixture) leaveRoomAndRecount(mibs int64) {
	r.leaveRoom(mibs, mibs, 0)
	r.must(r.purger.Size.recount(r.t.Context(), r.view(), meta.DataAmount{}))
}

func repeatPath(n int, p string) string { return strings.TrimSpace(strings.Repeat(p+" ", n)) }

func TestRapidSavesLeaveOneEachMinuteAndTheLast(t *testing.T) {
	for name, save := range map[string]func(*driveFixture, string){
		"in place": (*driveFixture).saveInPlace,
		"rename":   (*driveFixture).saveByRename,
		"vim":      (*driveFixture).saveLikeVim,
	} {
		for _, watched := range []bool{true, false} { // or the leader begins when they are due
			r := newPurgerFixture(t)
			r.now = r.now.Truncate(time.Minute)
			began := r.metaTime()
			r.saveInPlace("/doc")

			for i := range 21 {
				if watched {
					r.checkTrashAfter(10*time.Second, repeatPath(i, "/doc"))
				} else {
					r.now = r.now.Add(10 * time.Second)
				}
				save(r.driveFixture, "/doc")
			}

			r.checkTrashAfter(11*time.Minute, repeatPath(4, "/doc"))
			var seconds []meta.Time
			for _, it := range r.entriesAt("/doc") {
				seconds = append(seconds, (it.Time-began)/1e9)
			}
			if !slices.Equal(seconds, []meta.Time{60, 120, 180, 210}) {
				t.Errorf("%s: the versions were replaced after %v s", name, seconds)
			}
			r.checkTrashAfter(DefaultRetention.Duration(), "")
		}
	}
}

func TestRapidSavesByRemovalLeaveOneEachMinute(t *testing.T) {
	r := newPurgerFixture(t)
	r.saveInPlace("/doc")
	r.now = r.now.Add(time.Hour).Truncate(time.Minute)
	for range 10 {
		r.saveInPlace("/lock")
		r.now = r.now.Add(30 * time.Second)
		r.remove("/doc", "/lock")
		r.saveInPlace("/doc")
	}
	r.checkTrashAfter(time.Hour, repeatPath(3+4, "/doc")) // all of the first minute
}

func TestEmptyingFindsAVersionThatWasProlongedMeanwhile(t *testing.T) {
	r := newPurgerFixture(t)
	r.saveInPlace("/doc")
	r.saveInPlace("/doc")
	planned := []meta.TrashEntry{r.entriesAt("/doc")[0].TrashEntry}
	r.checkTrashAfter(time.Hour, "/doc")
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), planned, meta.Emptied, r.metaTime()))
	r.checkTrashPaths(root, "/", "")
}

// A twentieth of the drive is 30 MiB.
func TestVersionsWithinTheirShareAreEvictedByAge(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(8, "/a")
	r.overwrite("/letter", 8, 1)
	r.createAndRemove(8, "/z")
	for _, left := range []string{"/letter /z", "/z"} {
		r.causeShortage(4)
		r.checkPurgeLeaves(left)
		r.reapOrphans()
	}
}

func TestVersionsBeyondShareAreEvictedFromLargestFile(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(100, "/a")
	r.overwrite("/letter", 1, 2)
	r.overwrite("/busy", 8, 5)
	newest := r.entriesAt("/busy")[4].Key

	for _, left := range []string{
		"/a " + repeatPath(4, "/busy"), "/a " + repeatPath(3, "/busy"), repeatPath(3, "/busy"),
	} {
		r.leaveRoomAndRecount(0)
		r.causeShortage(4)
		r.checkPurgeLeaves(left + " /letter /letter")
		r.reapOrphans()
	}
	if r.entriesAt("/busy")[2].Key != newest {
		t.Error("the newest version is gone")
	}
}

func TestFileReplacedByRestoreCountsAsRemoved(t *testing.T) {
	for draft, left := range map[string]string{"/new": "/a", "/" + cluster.RestorePrefix + "x": "/film"} {
		r := newPurgerFixture(t)
		r.createAndRemove(8, "/a")
		r.createWithSize("/film", 40)
		r.createWithSize(draft, 1)
		r.move(draft, "/film")
		r.causeShortage(4)
		r.checkPurgeLeaves(left)
	}
}

func TestVersionsTakeAtMostHalfOfTheRoom(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(4, "/a")
	r.overwrite("/letter", 1, 2)
	r.overwrite("/busy", 10, 12)
	checkBusyVersions := func(busy int) { r.checkPurgeLeaves("/a " + repeatPath(busy, "/busy") + " /letter /letter") }

	r.leaveRoomAndRecount(130)
	checkBusyVersions(12)
	r.leaveRoomAndRecount(30) // another program has taken the rest
	r.peer(1).Seen = cluster.Dead
	checkBusyVersions(12)
	r.peer(1).Seen = cluster.Alive
	checkBusyVersions(7)
	checkBusyVersions(7) // the room is not reported yet
}

func TestVersionCapSparesNewestVersionsAndTheirShare(t *testing.T) {
	r := newPurgerFixture(t)
	r.overwrite("/letter", 1, 2)
	r.overwrite("/film", 70, 2)
	r.leaveRoomAndRecount(-60)
	r.checkPurgeLeaves("/film /letter /letter")
}

func TestVersionsThatSnapshotsHoldTakeNoRoom(t *testing.T) {
	r := newPurgerFixture(t)
	r.createAndRemove(8, "/a")
	r.createWithSize("/doc", 60)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	r.overwrite("/doc", 8, 2)
	r.truncate("/doc") // kept briefly, so it would be the first
	r.write("/doc", 8)
	r.truncate("/doc")
	r.write("/doc", 1)
	r.truncate("/doc")

	r.causeShortage(4)
	r.checkPurgeLeaves(repeatPath(5, "/doc"))
}

// The other holder of the film's bytes is deleted, but its records stay until they are pruned or reaped.
func TestVersionsCountInFullOnceNothingElseKeepsThem(t *testing.T) {
	for holder, overwrite := range map[string]func(*purgerFixture){
		"snapshot": func(r *purgerFixture) {
			s := meta.TakeSnapshot{Dir: meta.Root, Name: "s"}
			r.mustApply(s)
			r.overwrite("/film", 1, 1)
			r.mustApply(meta.DropSnapshot{Dir: s.Dir, Name: s.Name})
		},
		"clone": func(r *purgerFixture) {
			r.clone("/film", "/copy")
			r.overwrite("/film", 1, 1)
			r.remove("/copy")
			r.must(r.purger.drop(t.Context(), []meta.TrashEntry{{Key: r.entriesAt("/copy")[0].Key}},
				meta.GaveWay, r.now))
		},
	} {
		t.Run(holder, func(t *testing.T) {
			r := newPurgerFixture(t)
			r.createAndRemove(8, "/a")
			r.createWithSize("/film", 60)
			overwrite(r)
			r.checkTrashPaths(root, "/", "/a /film")
			r.causeShortage(4)
			r.checkPurgeLeaves("/a")
		})
	}
}

// The versions take 120 of 250 MiB. But the last count of the trash still says that snapshots keep their room.
func TestVersionCapDropsNothingAfterSnapshotDeletion(t *testing.T) {
	for _, c := range []struct{ renames, counted, pruned bool }{
		{}, {counted: true}, {counted: true, pruned: true}, {renames: true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := newPurgerFixture(t)
			r.createWithSize("/busy", 10)
			for i := range 12 {
				r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: fmt.Sprint(i)})
				if c.renames {
					r.now = r.now.Add(time.Minute)
					r.createWithSize("/new", 10)
					r.move("/new", "/busy")
				} else {
					r.overwrite("/busy", 10, 1)
				}
			}

			r.leaveRoomAndRecount(130)
			for i := range 12 {
				r.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: fmt.Sprint(i)})
			}
			if c.counted {
				r.leaveRoomAndRecount(130)
			}

			var pruner meta.HistoryPruner
			for more := c.pruned; more; {
				op, done, err := pruner.Next(r.view())
				r.must(err)
				r.mustApply(op)
				more = !done
			}
			r.checkPurgeLeaves(repeatPath(12, "/busy"))
		})
	}
}

// overwriteTwice overwrites old files of 5 MiB twice in quick succession, and returns the entries of their originals.
func (r *purgerFixture) overwriteTwice(files int, rename bool) (originals []meta.TrashKey) {
	for i := range files {
		r.createWithSize(fmt.Sprint("/f", i), 5)
	}
	r.now = r.now.Add(time.Hour)

	for pass := range 2 {
		r.now = r.now.Add(time.Second)
		for i := range files {
			p := fmt.Sprint("/f", i)
			if rename {
				r.createWithSize("/new", 5)
				r.move("/new", p)
			} else {
				r.truncate(p)
				r.write(p, 5)
			}
			if pass == 0 {
				originals = append(originals, r.entriesAt(p)[0].Key)
			}
		}
	}
	return originals
}

// checkPurgeKeeps runs the Purger several times, and checks that so many entries are left, among them the given ones.
func (r *purgerFixture) checkPurgeKeeps(entries int, keys []meta.TrashKey) {
	r.t.Helper()
	for range 4 {
		r.now = r.now.Add(peerReportDelay)
		r.running += peerReportDelay
		_, err := r.purger.Step(r.t.Context())
		r.must(err)
	}

	left := r.entriesAt("/")
	if len(left) != entries {
		r.t.Errorf("%d entries are left, want %d", len(left), entries)
	}
	for _, key := range keys {
		if !slices.ContainsFunc(left, func(it PathEntry) bool { return it.Key == key }) {
			r.t.Errorf("the original %v is gone", key)
		}
	}
}

func TestVersionCapSparesLongestLivedContents(t *testing.T) {
	for _, rename := range []bool{false, true} {
		r := newPurgerFixture(t)
		originals := r.overwriteTwice(10, rename)
		r.leaveRoomAndRecount(0)
		r.checkPurgeKeeps(20, originals)
	}
}

// The versions of two files are within their share, and those of ten are beyond it.
func TestLongestLivedVersionIsEvictedLast(t *testing.T) {
	for _, files := range []int{2, 10} {
		r := newPurgerFixture(t)
		originals := r.overwriteTwice(files, false)
		r.causeShortage(4)
		r.checkPurgeKeeps(2*files-1, originals)
	}
}
