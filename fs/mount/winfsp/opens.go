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
	ino       meta.Ino
	path      string // as in the request that opened it
	shownPath string

	handleAccessDenials

	dir  meta.Ino // with name, its place after this mount's renames; guarded by pathFS.mu
	name string
}

// handleAccessDenials are the rights that a handle lacks.
type handleAccessDenials struct {
	readOnly   bool // a file that was opened without the right to write
	unreadable bool // see checkReadOpen
}

// addOpenFile records the handle of the file at p, which was asked for as path.
func (pf *pathFS) addOpenFile(h vfs.Handle, path string, p resolvedPath, denials handleAccessDenials) uint64 {
	f := &openFile{
		ino:                 p.node.Ino,
		path:                path,
		shownPath:           p.shownPath,
		handleAccessDenials: denials,
		dir:                 p.dir.Ino,
		name:                p.name,
	}
	pf.paths.pin(f.ino, f.shownPath)
	if p.node.Type == meta.File && !denials.readOnly {
		pf.writtenFiles.put(f.ino, true)
	}

	pf.mu.Lock()
	defer pf.mu.Unlock()
	pf.openByHandle[uint64(h)] = f
	pf.openByPath[path] = append(pf.openByPath[path], f)
	return uint64(h)
}

// release closes a handle of a file or directory.
func (pf *pathFS) release(fh uint64) {
	pf.mu.Lock()
	if f := pf.openByHandle[fh]; f != nil {
		delete(pf.openByHandle, fh)
		pf.openByPath[f.path] = slices.DeleteFunc(pf.openByPath[f.path], func(g *openFile) bool { return g == f })
		if len(pf.openByPath[f.path]) == 0 {
			delete(pf.openByPath, f.path)
		}
		pf.paths.unpin(f.ino)
	}
	pf.mu.Unlock()
	pf.fs.Release(vfs.Handle(fh))
}

// fileOfHandle returns the file of a handle, or nil.
func (pf *pathFS) fileOfHandle(fh uint64) *openFile {
	pf.mu.Lock()
	defer pf.mu.Unlock()
	return pf.openByHandle[fh]
}

// noteRenamed records that the file ino, which was opened as path, is at p now.
func (pf *pathFS) noteRenamed(path string, ino meta.Ino, p resolvedPath) {
	pf.mu.Lock()
	defer pf.mu.Unlock()
	for _, f := range pf.openByPath[path] {
		if f.ino == ino {
			f.dir = p.dir.Ino
			f.name = p.name
		}
	}
}

// resolveOpenFile returns the file that a request without a handle is about. If path no longer leads to a file that was
// opened under it, moved is true, and p has only the numbers and the last known name of the open file.
func (pf *pathFS) resolveOpenFile(path string) (p resolvedPath, moved bool, err error) {
	openFiles := pf.filesOpenedAs(path)
	isOpen := func(p resolvedPath) bool {
		return slices.ContainsFunc(openFiles, func(f openFile) bool { return f.ino == p.node.Ino })
	}

	currentPath := pf.driverPath()
	if currentPath != "" && len(openFiles) > 0 {
		if p, err = pf.walkExisting(currentPath); (err == nil && isOpen(p)) ||
			(err != nil && !errors.Is(err, fault.NotExist)) {
			return p, false, err
		}
	}

	p, err = pf.walkExisting(path)
	switch {
	case !pf.usesWindowsRules, len(openFiles) == 0, err != nil && !errors.Is(err, fault.NotExist):
		return p, false, err
	case err == nil && p.node.Type != meta.File && p.node.Type != meta.Dir: // WinFsp does not open these
		return p, false, nil
	case currentPath == "" && isOpen(p):
		return p, false, nil
	}

	f := openFiles[0]
	// If several files were opened under this path, nothing tells which one the request means.
	if slices.ContainsFunc(openFiles, func(g openFile) bool { return g.ino != f.ino }) {
		return resolvedPath{}, false, fault.New("walk", fault.Stale, "several files were opened as %s", path)
	}
	return resolvedPath{dir: meta.Inode{Ino: f.dir}, name: f.name, node: meta.Inode{Ino: f.ino}}, true, nil
}

// filesOpenedAs returns copies of the open files that were asked for as path.
func (pf *pathFS) filesOpenedAs(path string) (open []openFile) {
	pf.mu.Lock()
	defer pf.mu.Unlock()
	for _, f := range pf.openByPath[path] {
		open = append(open, *f)
	}
	return open
}

// targetInode returns the inode of the request's handle, or without a handle the one that its path means.
func (pf *pathFS) targetInode(path string, fh uint64) (meta.Ino, error) {
	if f := pf.fileOfHandle(fh); f != nil {
		return f.ino, nil
	}
	p, _, err := pf.resolveOpenFile(path)
	return p.node.Ino, err
}

// resolveOpenName returns the name that a request to delete or rename is about. If another mount has taken the name
// from the open file, it returns fault.Stale.
func (pf *pathFS) resolveOpenName(path string) (resolvedPath, error) {
	p, moved, err := pf.resolveOpenFile(path)
	if !moved {
		return p, err
	}

	e, err := pf.fs.Lookup(pf.ctx, p.dir.Ino, p.name, nil)
	if err == nil && e.Inode.Ino != p.node.Ino {
		err = fault.New("walk", fault.Stale, "%s was renamed or replaced while it was open", path)
	}
	if err != nil {
		return p, err
	}

	dir, err := pf.fs.Getattr(pf.ctx, p.dir.Ino)
	p.dir = dir.Inode
	p.node = e.Inode
	return p, err
}
