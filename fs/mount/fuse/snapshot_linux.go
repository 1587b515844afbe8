package fuse

import (
	"errors"
	"slices"
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// The kernel checks the rights that a file has in a snapshot, and the daemon checks that it has not been closed since.
// The kernel shares its caches between users. But every open reaches the daemon, and no listing of a snapshot is
// cached. Symbolic links are read without an open, so they are checked at each look-up.

// checkSnapshotRead returns fault.Permission if the inode of a request has been closed to its user since its snapshot.
func (r *rawFS) checkSnapshotRead(ctx *requestCtx, h *fuse.InHeader) error {
	if !ctx.node.InSnapshot() {
		return nil
	}
	return r.fs.CheckSnapshotRead(ctx, r.subjectOf(h), ctx.node)
}

// isSnapshotLink reports whether n is a symbolic link in a snapshot. The kernel must not cache its name.
func isSnapshotLink(n *meta.Inode) bool { return n.Type == meta.Symlink && n.Ino.InSnapshot() }

// isContentXattr reports whether only those may have an extended attribute who may read its file.
func isContentXattr(name string) bool {
	return strings.HasPrefix(name, "user.") || strings.HasPrefix(name, spellingXattr)
}

// withoutClosedXattrs removes the names that the user of a request may no longer read in a snapshot. An error in their
// place would make ls -l fail.
func (r *rawFS) withoutClosedXattrs(ctx *requestCtx, h *fuse.InHeader, names []string) ([]string, error) {
	if !slices.ContainsFunc(names, isContentXattr) {
		return names, nil
	}
	err := r.checkSnapshotRead(ctx, h)
	if errors.Is(err, fault.Permission) {
		return slices.DeleteFunc(names, isContentXattr), nil
	}
	return names, err
}
