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

// setMedium puts one disk of the rig on a medium. The others have no serial.
func (r *rig) setMedium(path, serial, fileSystem string) {
	r.o.Medium = func(dir string) disk.MediumID {
		switch {
		case filepath.Dir(dir) != path:
			return disk.MediumID{}
		case serial == "":
			return disk.MediumID{FileSystem: fileSystem}
		}
		return disk.MediumID{Devices: []disk.SerialNumbers{{Unit: serial}}, FileSystem: fileSystem}
	}
	r.Store.opts.Medium = r.o.Medium
}

// startOn starts the store with a disk on each of some devices in turn.
func (r *rig) startOn(path string, serials ...string) {
	for _, serial := range serials {
		r.setMedium(path, serial, "")
		r.reopen()
	}
}

func (r *rig) whileAway(fn func()) {
	away := r.unmount(r.b)
	r.lookAtAll()
	fn()
	r.move(away, r.b)
}

func (r *rig) whileOff(fn func() error) {
	must(r.t, errors.Join(r.Close(), fn()))
	r.Store = nil
	r.reopen()
}

func (r *rig) addB() {
	_, err := r.Add(DiskSpec{r.b, limit})
	must(r.t, err)
}

func TestWhichDisksMayHaveChanged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.fill()
	home, firstHome := r.stateDir(r.memberAt(r.b).id), r.stateDir(r.first.id)
	fail := func() { r.loseDisk(r.openDiskOf(r.memberAt(r.b)), Failed, "a test") }

	for _, c := range []struct {
		name    string
		changed bool
		play    func()
	}{
		{"a restart", false, r.reopen},
		{"a new size", false, r.addB},
		{"a short absence", false, func() { r.whileAway(func() {}) }},
		{"a late mount", false, func() { r.whileAway(r.reopen) }},
		{"a long absence", true, func() { r.whileAway(func() { r.later.Add(int64(time.Hour)) }) }},
		{"a failure", true, func() {
			fail()
			r.whileAway(func() {})
		}},
		{"a failure just before a stop", true, func() {
			fail()
			r.reopen()
		}},
		{"added again", true, func() {
			r.whileAway(func() {})
			r.addB()
		}},
		{"removed and added", true, func() {
			r.whileAway(func() { must(t, r.Remove(r.info(r.b).ID, true)) })
			r.addB()
		}},
		{"another stamp", true, func() {
			r.whileOff(func() error { return os.Remove(filepath.Join(home, stampFile)) })
		}},
		{"a short segment", true, func() {
			files, _ := filepath.Glob(filepath.Join(r.b, Folder, "*.seg"))
			r.whileOff(func() error { return os.Truncate(files[0], 50_000) })
		}},
		{"an update", false, func() {
			must(t, os.RemoveAll(filepath.Join(home, mediumFile)))
			must(t, os.RemoveAll(firstHome))
			r.startOn(r.b, "A")
		}},
		{"a hidden serial", false, func() { r.startOn(r.b, "", "A", "") }},
		{"another serial", true, func() { r.startOn(r.b, "B") }},
		{"a cloned data directory", true, func() { r.startOn(r.o.Data, "C", "D") }},
		{"a restart after all that", false, r.reopen},
	} {
		c.play()
		r.lookAtAll()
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
	r := newRig(t)
	r.startOn(r.b, "A", "B")
	if r.MayHaveChanged() {
		t.Error("a scrub is wanted")
	}
}

func TestRunningPeerOpensNoCopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.fill()
	r.setMedium(r.b, "", "old")
	r.reopen()

	for name, meanwhile := range map[string]func(){"while it runs": func() {}, "after a start": r.reopen} {
		r.whileAway(meanwhile)
		r.setMedium(r.b, "", name)
		r.lookAtAll()
		if i := r.info(r.b); i.State != Missing || !strings.Contains(i.ProblemText(r.b), "dfsctl disk add") {
			t.Fatalf("%s: %+v", name, i)
		}
		r.addB()
		r.lacks(0)
	}
}
