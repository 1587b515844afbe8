package disks

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/disk"
)

// setMedium puts one disk of the fixture on a medium. The others have no serial.
func (r *disksFixture) setMedium(path, serial, fileSystem string) {
	r.options.Medium = func(dir string) disk.MediumID {
		switch {
		case filepath.Dir(dir) != path:
			return disk.MediumID{}
		case serial == "":
			return disk.MediumID{FileSystem: fileSystem}
		}
		return disk.MediumID{Devices: []disk.SerialNumbers{{Unit: serial}}, FileSystem: fileSystem}
	}
	r.Store.opts.Medium = r.options.Medium
}

// restartWithSerials starts the store with a disk on each of some devices in turn.
func (r *disksFixture) restartWithSerials(path string, serials ...string) {
	for _, serial := range serials {
		r.setMedium(path, serial, "")
		r.reopen()
	}
}

func (r *disksFixture) whileDiskBIsAway(fn func()) {
	away := r.unmount(r.diskB)
	r.pollAllDisks()
	fn()
	r.moveStoreFolder(away, r.diskB)
}

func (r *disksFixture) whileClosed(fn func() error) {
	must(r.t, errors.Join(r.Close(), fn()))
	r.Store = nil
	r.reopen()
}

func (r *disksFixture) addDiskB() {
	_, err := r.Add(DiskSpec{r.diskB, diskLimit})
	must(r.t, err)
}

func TestScrubIsRequestedOnlyIfDiskMayHaveChanged(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.putExtents()
	stateDirB, firstStateDir := r.stateDir(r.memberAt(r.diskB).id), r.stateDir(r.first.id)
	fail := func() { r.loseDisk(r.openDiskOf(r.memberAt(r.diskB)), Failed, "a test") }

	for _, c := range []struct {
		name    string
		changed bool
		act     func()
	}{
		{"a restart", false, r.reopen},
		{"a new size", false, r.addDiskB},
		{"a short absence", false, func() { r.whileDiskBIsAway(func() {}) }},
		{"a late mount", false, func() { r.whileDiskBIsAway(r.reopen) }},
		{"a long absence", true, func() { r.whileDiskBIsAway(func() { r.clockOffset.Add(int64(time.Hour)) }) }},
		{"a failure", true, func() {
			fail()
			r.whileDiskBIsAway(func() {})
		}},
		{"a failure just before a stop", true, func() {
			fail()
			r.reopen()
		}},
		{"added again", true, func() {
			r.whileDiskBIsAway(func() {})
			r.addDiskB()
		}},
		{"removed and added", true, func() {
			r.whileDiskBIsAway(func() { must(t, r.Remove(r.diskInfo(r.diskB).ID, true)) })
			r.addDiskB()
		}},
		{"another stamp", true, func() {
			r.whileClosed(func() error { return os.Remove(filepath.Join(stateDirB, stampFile)) })
		}},
		{"a short segment", true, func() {
			files, _ := filepath.Glob(filepath.Join(r.diskB, Folder, "*.seg"))
			r.whileClosed(func() error { return os.Truncate(files[0], 50_000) })
		}},
		{"an update", false, func() {
			must(t, os.RemoveAll(filepath.Join(stateDirB, mediumFile)))
			must(t, os.RemoveAll(firstStateDir))
			r.restartWithSerials(r.diskB, "A")
		}},
		{"a hidden serial", false, func() { r.restartWithSerials(r.diskB, "", "A", "") }},
		{"another serial", true, func() { r.restartWithSerials(r.diskB, "B") }},
		{"a cloned data directory", true, func() { r.restartWithSerials(r.options.Data, "C", "D") }},
		{"a restart after all that", false, r.reopen},
	} {
		c.act()
		r.pollAllDisks()
		if !r.AllDisksInUse() || r.MayHaveChanged() != c.changed {
			t.Fatalf("%s: changed is %v: %+v", c.name, r.MayHaveChanged(), r.Disks())
		}

		must(t, r.OrderScrub(func() error { return nil }))
		if r.MayHaveChanged() {
			t.Fatalf("%s: a second scrub is wanted", c.name)
		}
	}
}

func TestEmptyDiskNeedsNoScrub(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.restartWithSerials(r.diskB, "A", "B")
	if r.MayHaveChanged() {
		t.Error("a scrub is wanted")
	}
}

func TestCopiedDiskStaysMissingUntilAdded(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.putExtents()
	r.setMedium(r.diskB, "", "old")
	r.reopen()

	for name, meanwhile := range map[string]func(){"while it runs": func() {}, "after a start": r.reopen} {
		r.whileDiskBIsAway(meanwhile)
		r.setMedium(r.diskB, "", name)
		r.pollAllDisks()
		if i := r.diskInfo(r.diskB); i.State != Missing ||
			!strings.Contains(i.ProblemText(r.diskB), "dfsctl disk add") {
			t.Fatalf("%s: %+v", name, i)
		}
		r.addDiskB()
		r.requireMissing(0)
	}
}
