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
func (fx *disksFixture) setMedium(path, serial, fileSystem string) {
	fx.options.Medium = func(dir string) disk.MediumID {
		switch {
		case filepath.Dir(dir) != path:
			return disk.MediumID{}
		case serial == "":
			return disk.MediumID{FileSystem: fileSystem}
		}
		return disk.MediumID{Devices: []disk.SerialNumbers{{Unit: serial}}, FileSystem: fileSystem}
	}
	fx.Store.opts.Medium = fx.options.Medium
}

// restartWithSerials starts the store with a disk on each of some devices in turn.
func (fx *disksFixture) restartWithSerials(path string, serials ...string) {
	for _, serial := range serials {
		fx.setMedium(path, serial, "")
		fx.reopen()
	}
}

func (fx *disksFixture) whileDiskBIsAway(fn func()) {
	unmountedDir := fx.unmount(fx.diskB)
	fx.pollAllDisks()
	fn()
	fx.moveStoreFolder(unmountedDir, fx.diskB)
}

func (fx *disksFixture) whileClosed(fn func() error) {
	must(fx.t, errors.Join(fx.Close(), fn()))
	fx.Store = nil
	fx.reopen()
}

func (fx *disksFixture) addDiskB() {
	_, err := fx.Add(DiskSpec{fx.diskB, diskLimit})
	must(fx.t, err)
}

func TestScrubIsRequestedOnlyIfDiskMayHaveChanged(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()
	stateDirB, firstStateDir := fx.stateDir(fx.memberAt(fx.diskB).id), fx.stateDir(fx.first.id)
	failDiskB := func() { fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskB)), Failed, "a test") }

	for _, tc := range []struct {
		name      string
		wantScrub bool
		act       func()
	}{
		{"a restart", false, fx.reopen},
		{"a new size", false, fx.addDiskB},
		{"a short absence", false, func() { fx.whileDiskBIsAway(func() {}) }},
		{"a late mount", false, func() { fx.whileDiskBIsAway(fx.reopen) }},
		{"a long absence", true, func() { fx.whileDiskBIsAway(func() { fx.clockOffset.Add(int64(time.Hour)) }) }},
		{"a failure", true, func() {
			failDiskB()
			fx.whileDiskBIsAway(func() {})
		}},
		{"a failure just before a stop", true, func() {
			failDiskB()
			fx.reopen()
		}},
		{"added again", true, func() {
			fx.whileDiskBIsAway(func() {})
			fx.addDiskB()
		}},
		{"removed and added", true, func() {
			fx.whileDiskBIsAway(func() { must(t, fx.Remove(fx.diskInfo(fx.diskB).ID, true)) })
			fx.addDiskB()
		}},
		{"another stamp", true, func() {
			fx.whileClosed(func() error { return os.Remove(filepath.Join(stateDirB, stampFile)) })
		}},
		{"a short segment", true, func() {
			files, _ := filepath.Glob(filepath.Join(fx.diskB, Folder, "*.seg"))
			fx.whileClosed(func() error { return os.Truncate(files[0], 50_000) })
		}},
		{"an update", false, func() {
			must(t, os.RemoveAll(filepath.Join(stateDirB, mediumFile)))
			must(t, os.RemoveAll(firstStateDir))
			fx.restartWithSerials(fx.diskB, "A")
		}},
		{"a hidden serial", false, func() { fx.restartWithSerials(fx.diskB, "", "A", "") }},
		{"another serial", true, func() { fx.restartWithSerials(fx.diskB, "B") }},
		{"a cloned data directory", true, func() { fx.restartWithSerials(fx.options.Data, "C", "D") }},
		{"a restart after all that", false, fx.reopen},
	} {
		tc.act()
		fx.pollAllDisks()
		if !fx.AllDisksInUse() || fx.MayHaveChanged() != tc.wantScrub {
			t.Fatalf("%s: changed is %v: %+v", tc.name, fx.MayHaveChanged(), fx.Disks())
		}

		must(t, fx.OrderScrub(func() error { return nil }))
		if fx.MayHaveChanged() {
			t.Fatalf("%s: a second scrub is wanted", tc.name)
		}
	}
}

func TestEmptyDiskNeedsNoScrub(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.restartWithSerials(fx.diskB, "A", "B")
	if fx.MayHaveChanged() {
		t.Error("a scrub is wanted")
	}
}

func TestCopiedDiskStaysMissingUntilAdded(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()
	fx.setMedium(fx.diskB, "", "old")
	fx.reopen()

	for name, meanwhile := range map[string]func(){"while it runs": func() {}, "after a start": fx.reopen} {
		fx.whileDiskBIsAway(meanwhile)
		fx.setMedium(fx.diskB, "", name)
		fx.pollAllDisks()
		if info := fx.diskInfo(fx.diskB); info.State != Missing ||
			!strings.Contains(info.ProblemText(fx.diskB), "dfsctl disk add") {
			t.Fatalf("%s: %+v", name, info)
		}
		fx.addDiskB()
		fx.requireMissing(0)
	}
}
