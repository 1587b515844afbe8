package disktest

import (
	"os"
	"path/filepath"
	"slices"
)

// nameChange has the entries that one call has changed. A power cut undoes all of them or none.
type nameChange []changedEntry

type changedEntry struct {
	entryKey
	parent *os.File
	old    *os.File // nil: the name was free
}

type entryKey struct {
	dir  inodeID
	name string
}

func (c nameChange) close() {
	for _, e := range c {
		e.parent.Close()
		e.old.Close()
	}
}

func (d *Driver) recordNameChange(paths ...string) {
	var c nameChange
	for _, path := range paths {
		if parent, err := os.Open(filepath.Dir(path)); err == nil {
			old, _ := os.Open(path)
			c = append(c, changedEntry{entryKey{idOf(parent.Stat()), filepath.Base(path)}, parent, old})
		}
	}
	d.names = append(d.names, c)
}

func (d *Driver) dropNamesFrom(i int) {
	for _, c := range d.names[i:] {
		c.close()
	}
	d.names = d.names[:i]
}

// syncNames makes the changes in a directory durable. For a rename between two directories, either one will do.
func (d *Driver) syncNames(dir string) {
	id := idOf(os.Stat(dir))
	synced, rest := d.splitNames(func(c nameChange) bool {
		return slices.ContainsFunc(c, func(e changedEntry) bool { return e.dir == id })
	})
	for _, c := range synced {
		c.close()
	}
	slices.Reverse(rest)
	d.names = rest
}

// splitNames returns the changes that reach the disk, and the rest, the newest first. A chosen change takes the earlier
// changes of its names with it.
func (d *Driver) splitNames(chosen func(nameChange) bool) (durable, rest []nameChange) {
	durableNames := map[entryKey]bool{}
	for _, c := range slices.Backward(d.names) {
		if !chosen(c) && !slices.ContainsFunc(c, func(e changedEntry) bool { return durableNames[e.entryKey] }) {
			rest = append(rest, c)
			continue
		}
		durable = append(durable, c)
		for _, e := range c {
			durableNames[e.entryKey] = true
		}
	}
	return durable, rest
}
