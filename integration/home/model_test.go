//go:build linux

package home

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"
)

// folderModel is the model of a directory. One person uses it, on one machine at a time, so its changes have an order.
type folderModel struct {
	path  string
	files dirContents // after the last change

	// Changes that are not synced.
	earlierStates    []dirContents // the states since the last sync; a mount may show them during trouble
	firstChangePhase int64         // the trouble phase at the first of these changes
	uncertain        bool          // a change has failed, or a machine is lost: earlier states may stay for good
	removed          []trashedFile

	// These say which earlier states may stay.
	confirmed int      // the number of changes that have succeeded, and must survive
	revivable []string // names whose confirmed removals may be lost, in their order
	unordered bool     // a machine may have made changes without knowing the earlier ones

	// These say which confirmed changes a machine can lose with its power, according to docs/files.md.
	createdBy    []*Machine // machines that created it or a subdirectory; no other machine has read it since
	earlyChanges []earlyChange

	trash     []trashedFile
	snapshots map[string]dirContents
}

// earlyChange is a change whose call need not wait for the log.
type earlyChange struct {
	machine *Machine
	state   int    // the index of the state before it
	removed string // its name, if it is a removal in an older directory
}

// dirContents are the contents of a directory, by name. Nil stands for a directory that does not exist.
type dirContents map[string]fileModel

// fileModel is never changed in place.
type fileModel struct {
	id        string // the same for hard links
	data      []byte
	mode      uint32
	createdAt time.Time
}

// trashedFile is a file that the trash must have until some time.
type trashedFile struct {
	fileModel
	name  string
	until time.Time
}

func (f *folderModel) pathOf(name string) string { return f.path + "/" + name }

// pushState keeps the present state as an earlier one, and returns a copy to change.
func (f *folderModel) pushState() dirContents {
	f.earlierStates = append(f.earlierStates, f.files)
	f.files = maps.Clone(f.files)
	return f.files
}

// update changes a file under all its names.
func (f *folderModel) update(name string, change func(*fileModel)) {
	changed := f.files[name]
	change(&changed)
	for name, link := range f.pushState() {
		if link.id == changed.id {
			f.files[name] = changed
		}
	}
}

// markSynced forgets the earlier states.
func (f *folderModel) markSynced() {
	if !f.uncertain {
		f.trash = append(f.trash, f.removed...)
	}
	f.earlierStates = nil
	f.removed = nil
	f.uncertain = false
	f.confirmed = 0
	f.revivable = nil
	f.unordered = false
	f.earlyChanges = nil
}

// markSeenBy notes that a machine has seen the last state of all files. So the log has the changes of the others.
func (f *folderModel) markSeenBy(m *Machine) {
	f.createdBy = slices.DeleteFunc(f.createdBy, func(creator *Machine) bool { return creator != m })
	f.earlyChanges = slices.DeleteFunc(f.earlyChanges, func(c earlyChange) bool { return c.machine != m })
}

// allowLossOfEarlyChanges allows that the early changes of these machines are lost for good.
func (f *folderModel) allowLossOfEarlyChanges(machines ...*Machine) {
	for _, c := range f.earlyChanges {
		if !slices.Contains(machines, c.machine) {
			continue
		}
		f.uncertain = true
		if c.removed == "" {
			f.confirmed = min(f.confirmed, c.state)
		} else if c.state < f.confirmed {
			f.revivable = append(f.revivable, c.removed)
		}
	}
}

func (c dirContents) names() []string { return slices.Sorted(maps.Keys(c)) }

func (c dirContents) linkCount(id string) (n int) {
	for _, f := range c {
		if f.id == id {
			n++
		}
	}
	return n
}

func (f fileModel) String() string {
	return fmt.Sprintf("(%d bytes, sum %08x, mode %o)", len(f.data), crc32.ChecksumIEEE(f.data), f.mode)
}
