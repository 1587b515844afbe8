package vfs

import (
	"context"

	"dfs/fs/meta"
)

// RenameAs is Rename for a known caller. With meta.RenameWhiteout it leaves a whiteout of the caller under the old
// name, or fails with fault.Unsupported while the cluster has older peers.
func (f *FS) RenameAs(
	ctx context.Context, c Caller, oldDir meta.Ino, oldName string, newDir meta.Ino, newName string, flags uint32,
) error {
	op := meta.Rename{OldDir: oldDir, OldName: oldName, NewDir: newDir, NewName: newName, Flags: flags}
	if flags&meta.RenameWhiteout != 0 || f.hasIdentities() {
		op.UID, op.GID = c.UID, c.GID
	}
	return f.rename(ctx, op)
}
