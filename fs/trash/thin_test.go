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
func (r *kept) overwrite(p string, mibs, times int) {
	for i := range times {
		r.now = r.now.Add(time.Minute)
		if r.stat(p).Ino == 0 {
			r.fill(p, mibs)
		}
		if i%2 == 0 {
			r.truncate(p)
			r.write(p, mibs)
		} else {
			r.fill(p+".new", mibs)
			r.move(p+".new", p)
		}
	}
}

// tightly leaves the first two peers so many MiB of room, and lets the trash be counted.
func (r *kept) tightly(mibs int64) {
	r.leaveRoom(mibs, mibs, 0)
	r.must(r.pg.Size.recount(r.t.Context(), r.view(), meta.DataAmount{}))
}

func times(n int, p string) string { return strings.TrimSpace(strings.Repeat(p+" ", n)) }

func TestRapidSavesLeaveOneEachMinuteAndTheLast(t *testing.T) {
	for name, save := range map[string]func(*rig, string){
		"in place": (*rig).saveInPlace, "rename": (*rig).saveByRename, "vim": (*rig).saveLikeVim,
	} {
		for _, watched := range []bool{true, false} { // or the leader begins when they are due
			r := newKept(t)
			r.now = r.now.Truncate(time.Minute)
			began := r.time()
			r.saveInPlace("/doc")

			for i := range 21 {
				if watched {
					r.after(10*time.Second, times(i, "/doc"))
				} else {
					r.now = r.now.Add(10 * time.Second)
				}
				save(r.rig, "/doc")
			}

			r.after(11*time.Minute, times(4, "/doc"))
			var seconds []meta.Time
			for _, it := range r.itemsAt("/doc") {
				seconds = append(seconds, (it.Time-began)/1e9)
			}
			if !slices.Equal(seconds, []meta.Time{60, 120, 180, 210}) {
				t.Errorf("%s: the versions were replaced after %v s", name, seconds)
			}
			r.after(DefaultRetention.Duration(), "")
		}
	}
}

func TestRapidSavesByRemovalLeaveOneEachMinute(t *testing.T) {
	r := newKept(t)
	r.saveInPlace("/doc")
	r.now = r.now.Add(time.Hour).Truncate(time.Minute)
	for range 10 {
		r.saveInPlace("/lock")
		r.now = r.now.Add(30 * time.Second)
		r.remove("/doc", "/lock")
		r.saveInPlace("/doc")
	}
	r.after(time.Hour, times(3+4, "/doc")) // all of the first minute
}

func TestEmptyingFindsAVersionThatWasProlongedMeanwhile(t *testing.T) {
	r := newKept(t)
	r.saveInPlace("/doc")
	r.saveInPlace("/doc")
	planned := []meta.TrashEntry{r.itemsAt("/doc")[0].TrashEntry}
	r.after(time.Hour, "/doc")
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), planned, meta.Emptied, r.time()))
	r.lists(root, "/", "")
}

// A twentieth of the drive is 30 MiB.
func TestVersionsWithinTheirShareGoByAge(t *testing.T) {
	r := newKept(t)
	r.discard(8, "/a")
	r.overwrite("/letter", 8, 1)
	r.discard(8, "/z")
	for _, left := range []string{"/letter /z", "/z"} {
		r.lack(4)
		r.leaves(left)
		r.reap()
	}
}

func TestVersionsBeyondTheirShareGoFromTheLargestFile(t *testing.T) {
	r := newKept(t)
	r.discard(100, "/a")
	r.overwrite("/letter", 1, 2)
	r.overwrite("/busy", 8, 5)
	newest := r.itemsAt("/busy")[4].Key

	for _, left := range []string{"/a " + times(4, "/busy"), "/a " + times(3, "/busy"), times(3, "/busy")} {
		r.tightly(0)
		r.lack(4)
		r.leaves(left + " /letter /letter")
		r.reap()
	}
	if r.itemsAt("/busy")[2].Key != newest {
		t.Error("the newest version is gone")
	}
}

func TestAFileThatARestoreHasReplacedCountsAsRemoved(t *testing.T) {
	for draft, left := range map[string]string{"/new": "/a", "/" + cluster.RestorePrefix + "x": "/film"} {
		r := newKept(t)
		r.discard(8, "/a")
		r.fill("/film", 40)
		r.fill(draft, 1)
		r.move(draft, "/film")
		r.lack(4)
		r.leaves(left)
	}
}

func TestVersionsTakeAtMostHalfOfTheRoom(t *testing.T) {
	r := newKept(t)
	r.discard(4, "/a")
	r.overwrite("/letter", 1, 2)
	r.overwrite("/busy", 10, 12)
	leaves := func(busy int) { r.leaves("/a " + times(busy, "/busy") + " /letter /letter") }

	r.tightly(130)
	leaves(12)
	r.tightly(30) // another program has taken the rest
	r.peer(1).Seen = cluster.Dead
	leaves(12)
	r.peer(1).Seen = cluster.Alive
	leaves(7)
	leaves(7) // the room is not reported yet
}

func TestTheCeilingSparesTheNewestVersionsAndATwentieth(t *testing.T) {
	r := newKept(t)
	r.overwrite("/letter", 1, 2)
	r.overwrite("/film", 70, 2)
	r.tightly(-60)
	r.leaves("/film /letter /letter")
}

func TestVersionsThatSnapshotsHoldTakeNoRoom(t *testing.T) {
	r := newKept(t)
	r.discard(8, "/a")
	r.fill("/doc", 60)
	r.do(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	r.overwrite("/doc", 8, 2)
	r.truncate("/doc") // kept briefly, so it would be the first
	r.write("/doc", 8)
	r.truncate("/doc")
	r.write("/doc", 1)
	r.truncate("/doc")
	r.lack(4)
	r.leaves(times(5, "/doc"))
}

// The other holder of the film's bytes is deleted, but its records stay until they are pruned or reaped.
func TestVersionsCountInFullOnceNothingElseKeepsThem(t *testing.T) {
	for holder, overwrite := range map[string]func(*kept){
		"snapshot": func(r *kept) {
			s := meta.TakeSnapshot{Dir: meta.Root, Name: "s"}
			r.do(s)
			r.overwrite("/film", 1, 1)
			r.do(meta.DropSnapshot{Dir: s.Dir, Name: s.Name})
		},
		"clone": func(r *kept) {
			r.clone("/film", "/copy")
			r.overwrite("/film", 1, 1)
			r.remove("/copy")
			r.must(r.pg.drop(t.Context(), []meta.TrashEntry{{Key: r.itemsAt("/copy")[0].Key}}, meta.GaveWay, r.now))
		},
	} {
		t.Run(holder, func(t *testing.T) {
			r := newKept(t)
			r.discard(8, "/a")
			r.fill("/film", 60)
			overwrite(r)
			r.lists(root, "/", "/a /film")
			r.lack(4)
			r.leaves("/a")
		})
	}
}

// The versions take 120 of 250 MiB. But the last count of the trash still says that snapshots keep their room.
func TestTheCeilingTakesNothingBecauseSnapshotsWereDeleted(t *testing.T) {
	for _, c := range []struct{ renames, counted, pruned bool }{
		{}, {counted: true}, {counted: true, pruned: true}, {renames: true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := newKept(t)
			r.fill("/busy", 10)
			for i := range 12 {
				r.do(meta.TakeSnapshot{Dir: meta.Root, Name: fmt.Sprint(i)})
				if c.renames {
					r.now = r.now.Add(time.Minute)
					r.fill("/new", 10)
					r.move("/new", "/busy")
				} else {
					r.overwrite("/busy", 10, 1)
				}
			}

			r.tightly(130)
			for i := range 12 {
				r.do(meta.DropSnapshot{Dir: meta.Root, Name: fmt.Sprint(i)})
			}
			if c.counted {
				r.tightly(130)
			}

			var pruner meta.HistoryPruner
			for more := c.pruned; more; {
				op, done, err := pruner.Next(r.view())
				r.must(err)
				r.do(op)
				more = !done
			}
			r.leaves(times(12, "/busy"))
		})
	}
}

// garble overwrites old files of 5 MiB twice in quick succession, and returns the entries of their originals.
func (r *kept) garble(files int, rename bool) (originals []meta.TrashKey) {
	for i := range files {
		r.fill(fmt.Sprint("/f", i), 5)
	}
	r.now = r.now.Add(time.Hour)
	for pass := range 2 {
		r.now = r.now.Add(time.Second)
		for i := range files {
			p := fmt.Sprint("/f", i)
			if rename {
				r.fill("/new", 5)
				r.move("/new", p)
			} else {
				r.truncate(p)
				r.write(p, 5)
			}
			if pass == 0 {
				originals = append(originals, r.itemsAt(p)[0].Key)
			}
		}
	}
	return originals
}

// keeps lets the Purger look several times, and checks that so many entries are left, with the given ones among them.
func (r *kept) keeps(entries int, keys []meta.TrashKey) {
	r.t.Helper()
	for range 4 {
		r.now = r.now.Add(peerReportDelay)
		r.running += peerReportDelay
		_, err := r.pg.Step(r.t.Context())
		r.must(err)
	}
	left := r.itemsAt("/")
	if len(left) != entries {
		r.t.Errorf("%d entries are left, want %d", len(left), entries)
	}
	for _, key := range keys {
		if !slices.ContainsFunc(left, func(it PathEntry) bool { return it.Key == key }) {
			r.t.Errorf("the original %v is gone", key)
		}
	}
}

func TestTheCeilingSparesTheContentsThatLastedLongest(t *testing.T) {
	for _, rename := range []bool{false, true} {
		r := newKept(t)
		originals := r.garble(10, rename)
		r.tightly(0)
		r.keeps(20, originals)
	}
}

// The versions of two files are within their share, and those of ten are beyond it.
func TestAWaitingWriteTakesTheLongestContentsOfAFileLast(t *testing.T) {
	for _, files := range []int{2, 10} {
		r := newKept(t)
		originals := r.garble(files, false)
		r.lack(4)
		r.keeps(2*files-1, originals)
	}
}
