package vfs

import (
	"context"
	"errors"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Access returns the newest attributes of an inode and its ACL, which is nil if it has none. Unlike Getattr it never
// waits for other mounts, so a mount can check rights with it while the kernel holds locks for the request. It may fail
// with fault.Stale.
func (f *FS) Access(ctx context.Context, ino meta.Ino) (st meta.Inode, list acl.ACL, err error) {
	n := f.files.pin(ino)
	defer f.files.unpin(n)
	if st, err = f.localAttrs(ctx, n); err != nil || st.Special&meta.HasAccessACL == 0 {
		return st, nil, asStale(err)
	}

	var value []byte
	err = f.awaitNewest(ctx, func(v meta.View) (err error) {
		value, err = v.Xattr(ino, meta.AccessACL)
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return st, nil, nil // it was removed just now
	}
	if err == nil {
		list, err = acl.Parse(value)
	}
	if err != nil {
		return st, nil, err
	}
	return st, list.Chmod(st.Mode), nil // with the uncommitted mode
}

// NewestEntry returns the newest inode of a name, or a zero one if there is none. Like Access, it never waits for other
// mounts.
func (f *FS) NewestEntry(ctx context.Context, dir meta.Ino, name string) (st meta.Inode, err error) {
	err = f.awaitNewest(ctx, func(v meta.View) (err error) {
		st, err = v.Lookup(dir, name)
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return meta.Inode{}, nil
	}
	return st, err
}
