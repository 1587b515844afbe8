//go:build linux

package home

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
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

// explainedBy returns an error unless each name, mode and byte is as in one of the states. Where the outcome is open,
// an absent machine may have added conflict copies.
func (fs files) explainedBy(states ...files) error {
	if fs == nil && states[0] != nil {
		return fmt.Errorf("the directory is missing")
	}
	for name := range states[0] {
		if _, ok := fs[name]; !ok && len(versions(name, states)) == len(states) {
			return fmt.Errorf("%s is missing", name)
		}
	}
	for name, f := range fs {
		all := versions(name, states)
		if all == nil && len(states) > 1 && strings.Contains(name, ".conflict-") {
			continue // it has only the bytes that came too late
		}
		if !f.mixOf(all) {
			return fmt.Errorf("%s is %v, and should be of %v", name, f, all)
		}
	}
	return nil
}

func versions(name string, states []files) (all []file) {
	for _, state := range states {
		if f, ok := state[name]; ok {
			all = append(all, f)
		}
	}
	return all
}

// mixOf reports whether f is one of the versions, or can come from a write between them that is partly done.
func (f file) mixOf(versions []file) bool {
	some := func(fits func(v file) bool) bool { return slices.ContainsFunc(versions, fits) }
	if !some(func(v file) bool { return v.mode == f.mode }) {
		return false
	}
	if some(func(v file) bool { return bytes.Equal(v.data, f.data) }) {
		return true
	}
	for i, b := range f.data {
		if !some(func(v file) bool { return i < len(v.data) && v.data[i] == b || i >= len(v.data) && b == 0 }) {
			return false
		}
	}
	return some(func(v file) bool { return len(v.data) <= len(f.data) }) &&
		some(func(v file) bool { return len(v.data) >= len(f.data) })
}

func (f file) String() string {
	return fmt.Sprintf("(%d bytes, sum %08x, mode %o)", len(f.data), crc32.ChecksumIEEE(f.data), f.mode)
}
