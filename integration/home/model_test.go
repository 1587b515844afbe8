//go:build linux

package home

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"
)

// folder is the model of a directory. One person uses it, on one machine at a time, so its changes have an order.
type folder struct {
	path  string
	files files // after the last change

	// Changes that are not synced.
	earlier []files // the states since the last sync; a mount may show them during trouble
	since   int64   // the weather at the first of these changes
	unsure  bool    // a change has failed, or a machine is lost: earlier states may stay for good
	removed []trashed

	// These say which earlier states may stay.
	confirmed int  // so many changes have succeeded, and survive a crash
	lost      bool // a machine has lost power or died, perhaps with confirmed changes
	crossed   bool // a machine may have made changes without knowing the earlier ones

	trash     []trashed
	snapshots map[string]files
}

// files are the contents of a directory, by name. Nil stands for a directory that does not exist.
type files map[string]file

// file is never changed in place.
type file struct {
	id   string // the same for hard links
	data []byte
	mode uint32
	born time.Time
}

// trashed is a file that the trash must have until some time.
type trashed struct {
	file
	name  string
	until time.Time
}

func (f *folder) at(name string) string { return f.path + "/" + name }

// next keeps the present state as an earlier one, and returns a copy to change.
func (f *folder) next() files {
	f.earlier = append(f.earlier, f.files)
	f.files = maps.Clone(f.files)
	return f.files
}

// update changes a file under all its names.
func (f *folder) update(name string, change func(*file)) {
	changed := f.files[name]
	change(&changed)
	for name, link := range f.next() {
		if link.id == changed.id {
			f.files[name] = changed
		}
	}
}

// synced forgets the earlier states.
func (f *folder) synced() {
	if !f.unsure {
		f.trash = append(f.trash, f.removed...)
	}
	f.earlier, f.removed, f.unsure = nil, nil, false
	f.confirmed, f.lost, f.crossed = 0, false, false
}

func (fs files) names() []string { return slices.Sorted(maps.Keys(fs)) }

func (fs files) links(id string) (n int) {
	for _, f := range fs {
		if f.id == id {
			n++
		}
	}
	return n
}

func (f file) String() string {
	return fmt.Sprintf("(%d bytes, sum %08x, mode %o)", len(f.data), crc32.ChecksumIEEE(f.data), f.mode)
}
