// Package descent walks a tree of the drive with little memory.
package descent

import (
	"path"

	"dfs/fs/meta"
)

// pageSize is the number of entries that a Walker reads at once.
const pageSize = 256

// Walker walks a tree, depth first. Users can build trees of any depth, so it does not recurse, and keeps only a name
// and a cursor for each level.
type Walker struct {
	List   func(dir meta.Ino, after meta.DirCursor, limit int) ([]meta.Dentry, error)
	levels []dirLevel
}

type dirLevel struct {
	name     string
	dir      meta.Ino
	after    meta.DirCursor
	buffered []meta.Dentry // the entries after that cursor that are read already
}

// bufferedLevels is the number of levels, from the deepest one up, that keep the entries that they have read.
const bufferedLevels = 16

// Run calls fn for top and everything below it, until fn returns false or an error. It reports whether it got through.
func (d *Walker) Run(top meta.Dentry, fn func(meta.Dentry) (bool, error)) (bool, error) {
	for e := top; ; {
		if more, err := fn(e); err != nil || !more {
			return false, err
		}
		if e.Inode.Type == meta.Dir {
			if n := len(d.levels) - bufferedLevels; n >= 0 {
				d.levels[n].buffered = nil
			}
			d.levels = append(d.levels, dirLevel{name: e.Name, dir: e.Inode.Ino})
		}
		var err error
		if e, err = d.nextEntry(); err != nil || len(d.levels) == 0 {
			return err == nil, err
		}
	}
}

// nextEntry returns the next entry, and leaves the directories that have no more.
func (d *Walker) nextEntry() (e meta.Dentry, err error) {
	for ; len(d.levels) > 0; d.levels = d.levels[:len(d.levels)-1] {
		l := &d.levels[len(d.levels)-1]
		if len(l.buffered) == 0 {
			l.buffered, err = d.List(l.dir, l.after, pageSize)
			if err != nil {
				return e, err
			}
		}
		if len(l.buffered) > 0 {
			e = l.buffered[0]
			l.after = l.buffered[0].Cursor
			l.buffered = l.buffered[1:]
			break
		}
		l.buffered = nil
	}
	return e, nil
}

// Path returns the path of the entry with this name, while fn runs for it. It begins with the name of the top.
func (d *Walker) Path(name string) string {
	names := make([]string, 0, len(d.levels)+1)
	for _, l := range d.levels {
		names = append(names, l.name)
	}
	return path.Join(append(names, name)...)
}

// Depth returns the number of directories above an entry, while fn runs for it.
func (d *Walker) Depth() int { return len(d.levels) }

// Dir returns the directory of an entry below the top, while fn runs for it.
func (d *Walker) Dir() meta.Ino { return d.levels[len(d.levels)-1].dir }
