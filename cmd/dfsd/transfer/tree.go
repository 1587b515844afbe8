package transfer

import (
	"context"
	"errors"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// linksMax is the maximal number of symbolic links in one path.
const linksMax = 40

// requestScopedVFS is the drive during one request.
type requestScopedVFS struct {
	*vfs.FS
	fsCtx         context.Context // outlasts a client that has gone
	rightsSubject *acl.Subject    // the user whose rights count; nil: the request may do everything
}

// resolvePath returns the inode at the end of path, and follows symbolic links within the drive. Other mounts first
// send their changes of each inode on the way. Unless creator is nil, it makes the missing directories for that user.
func (v requestScopedVFS) resolvePath(ctx context.Context, path string, creator *vfs.Caller) (meta.Inode, error) {
	root, err := v.Getattr(ctx, meta.Root)
	if err != nil {
		return meta.Inode{}, err
	}

	ancestors := []meta.Inode{root.Inode}
	rest := strings.Split(path, "/")
	for links := 0; len(rest) > 0; {
		dir := ancestors[len(ancestors)-1]
		name := rest[0]
		rest = rest[1:]
		switch {
		case dir.Type != meta.Dir:
			return dir, fault.New("path", fault.NotDir, "%q", path)
		case name == "" || name == ".":
			continue
		case name == ".." && len(ancestors) == 1:
			return dir, leavesDriveError(path)
		case name == "..":
			ancestors = ancestors[:len(ancestors)-1]
			continue
		}

		next, err := v.resolveName(ctx, dir.Ino, name, creator)
		switch {
		case err != nil:
			return next, err
		case next.Ino == 0:
			return next, fault.New("path", fault.NotExist, "%q", path)
		case next.Type != meta.Symlink:
			ancestors = append(ancestors, next)
		case links == linksMax || strings.HasPrefix(next.Target, "/"):
			return next, leavesDriveError(path)
		default:
			links++
			rest = append(strings.Split(next.Target, "/"), rest...)
		}
	}
	return ancestors[len(ancestors)-1], nil
}

func leavesDriveError(path string) error {
	return fault.New("path", fault.Other, "%q has a symbolic link that leads out of the drive, or in a circle", path)
}

// resolveName is one step of resolvePath. The inode of a missing name has the number 0.
func (v requestScopedVFS) resolveName(
	ctx context.Context, dir meta.Ino, name string, creator *vfs.Caller,
) (meta.Inode, error) {
	if err := v.checkRights(ctx, dir, mayEnter); err != nil {
		return meta.Inode{}, err
	}
	e, err := v.Lookup(ctx, dir, name, nil)
	if err != nil || e.Inode.Ino != 0 || creator == nil {
		return e.Inode, err
	}
	if err := v.checkRights(ctx, dir, mayWrite|mayEnter); err != nil {
		return meta.Inode{}, err
	}
	e, err = v.Mkdir(ctx, *creator, dir, name, 0o777, nil)

	// Another writer may have created the directory since the lookup.
	if errors.Is(err, fault.Exist) {
		e, err = v.Lookup(ctx, dir, name, nil)
	}
	return e.Inode, err
}

// checkRegularFile returns an error unless inode is a regular file.
func checkRegularFile(path string, inode meta.Inode) error {
	switch inode.Type {
	case meta.File:
		return nil
	case meta.Dir:
		return fault.New("path", fault.IsDir, "%q", path)
	}
	return fault.New("path", fault.Refused, "%q is not a regular file", path)
}
