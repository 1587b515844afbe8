package inspect

import (
	"path"

	"dfs/fs/meta"
)

// descendPage is the number of entries that a descent reads at once.
const descendPage = 256

// descent walks a tree, depth first. Users can build trees of any depth, so it does not recurse, and keeps only a name
// and a cursor for each level.
type descent struct {
	list   func(dir meta.Ino, after meta.Cursor, limit int) ([]meta.Dentry, error)
	levels []descentLevel
}

type descentLevel struct {
	name  string
	dir   meta.Ino
	after meta.Cursor
	read  []meta.Dentry // the entries after that cursor that are read already
}

// descendKept is the number of levels, from the deepest one up, that keep the entries that they have read.
const descendKept = 16

// run calls fn for top and everything below it, until fn returns false or an error. It reports whether it got through.
func (d *descent) run(top meta.Dentry, fn func(meta.Dentry) (bool, error)) (bool, error) {
	for e := top; ; {
		if more, err := fn(e); err != nil || !more {
			return false, err
		}
		if e.Inode.Type == meta.Dir {
			if n := len(d.levels) - descendKept; n >= 0 {
				d.levels[n].read = nil
			}
			d.levels = append(d.levels, descentLevel{name: e.Name, dir: e.Inode.Ino})
		}
		var err error
		if e, err = d.next(); err != nil || len(d.levels) == 0 {
			return err == nil, err
		}
	}
}

// next returns the next entry, and leaves the directories that have no more.
func (d *descent) next() (e meta.Dentry, err error) {
	for ; len(d.levels) > 0; d.levels = d.levels[:len(d.levels)-1] {
		l := &d.levels[len(d.levels)-1]
		if len(l.read) == 0 {
			if l.read, err = d.list(l.dir, l.after, descendPage); err != nil {
				return e, err
			}
		}
		if len(l.read) > 0 {
			e, l.after, l.read = l.read[0], l.read[0].Cursor, l.read[1:]
			break
		}
		l.read = nil
	}
	return e, nil
}

// path returns the path of the entry with this name, while fn runs for it. It begins with the name of the top.
func (d *descent) path(name string) string {
	names := make([]string, 0, len(d.levels)+1)
	for _, l := range d.levels {
		names = append(names, l.name)
	}
	return path.Join(append(names, name)...)
}
