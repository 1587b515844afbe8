package winfsp

import (
	"errors"
	"slices"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// On Windows, programs delete and rename files and set their times through handles. WinFsp passes no handle then, only
// the path under which the file was opened, even after a rename. That path may name another file by now.

// openFile is an open file or directory.
type openFile struct {
	ino   meta.Ino
	path  string // as in the request that opened it
	shown string

	limits

	dir  meta.Ino // with name, its place after this mount's renames; guarded by tree.mu
	name string
}

// limits are the rights that a handle lacks.
type limits struct {
	readOnly   bool // a file that was opened without the right to write
	unreadable bool // see permitReading
}

// opened records the handle of the file at p, which was asked for as path.
func (t *tree) opened(h vfs.Handle, path string, p place, l limits) uint64 {
	f := &openFile{ino: p.node.Ino, path: path, shown: p.shown, limits: l, dir: p.dir.Ino, name: p.name}
	t.seen.pin(f.ino, f.shown)
	if p.node.Type == meta.File && !l.readOnly {
		t.written.put(f.ino, true)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.opens[uint64(h)] = f
	t.byPath[path] = append(t.byPath[path], f)
	return uint64(h)
}

// release closes a handle of a file or directory.
func (t *tree) release(fh uint64) {
	t.mu.Lock()
	if f := t.opens[fh]; f != nil {
		delete(t.opens, fh)
		t.byPath[f.path] = slices.DeleteFunc(t.byPath[f.path], func(g *openFile) bool { return g == f })
		if len(t.byPath[f.path]) == 0 {
			delete(t.byPath, f.path)
		}
		t.seen.unpin(f.ino)
	}
	t.mu.Unlock()
	t.fs.Release(vfs.Handle(fh))
}

// file returns the file of a handle, or nil.
func (t *tree) file(fh uint64) *openFile {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.opens[fh]
}

// renamed records that the file ino, which was opened as path, is at p now.
func (t *tree) renamed(path string, ino meta.Ino, p place) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.byPath[path] {
		if f.ino == ino {
			f.dir = p.dir.Ino
			f.name = p.name
		}
	}
}

// meant returns the file that a request without a handle is about. If path no longer leads to a file that was opened
// under it, moved is true, and p has only the numbers and the last known name of the open file.
func (t *tree) meant(path string) (p place, moved bool, err error) {
	open := t.openedAs(path)
	isOpen := func(p place) bool {
		return slices.ContainsFunc(open, func(f openFile) bool { return f.ino == p.node.Ino })
	}

	present := t.driverPath()
	if present != "" && len(open) > 0 {
		if p, err = t.existing(present); (err == nil && isOpen(p)) || (err != nil && !errors.Is(err, fault.NotExist)) {
			return p, false, err
		}
	}

	p, err = t.existing(path)
	switch {
	case !t.windows, len(open) == 0, err != nil && !errors.Is(err, fault.NotExist):
		return p, false, err
	case err == nil && p.node.Type != meta.File && p.node.Type != meta.Dir: // WinFsp does not open these
		return p, false, nil
	case present == "" && isOpen(p):
		return p, false, nil
	}

	f := open[0]
	if slices.ContainsFunc(open, func(g openFile) bool { return g.ino != f.ino }) {
		return place{}, false, fault.New("walk", fault.Stale, "several files were opened as %s", path)
	}
	return place{dir: meta.Inode{Ino: f.dir}, name: f.name, node: meta.Inode{Ino: f.ino}}, true, nil
}

// openedAs returns copies of the open files that were asked for as path.
func (t *tree) openedAs(path string) (open []openFile) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.byPath[path] {
		open = append(open, *f)
	}
	return open
}

// inode returns the inode of the request's handle, or without a handle the one that its path means.
func (t *tree) inode(path string, fh uint64) (meta.Ino, error) {
	if f := t.file(fh); f != nil {
		return f.ino, nil
	}
	p, _, err := t.meant(path)
	return p.node.Ino, err
}

// named returns the name that a request to delete or rename is about. If another mount has taken the name from the open
// file, it returns fault.Stale.
func (t *tree) named(path string) (place, error) {
	p, moved, err := t.meant(path)
	if !moved {
		return p, err
	}

	e, err := t.fs.Lookup(t.ctx, p.dir.Ino, p.name, nil)
	if err == nil && e.Inode.Ino != p.node.Ino {
		err = fault.New("walk", fault.Stale, "%s was renamed or replaced while it was open", path)
	}
	if err != nil {
		return p, err
	}

	dir, err := t.fs.Getattr(t.ctx, p.dir.Ino)
	p.dir = dir.Inode
	p.node = e.Inode
	return p, err
}
