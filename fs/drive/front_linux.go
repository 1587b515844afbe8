package drive

import "dfs/fs/mount/fuse"

var _ handoverCapableMount = (*fuse.Server)(nil)

// Protocol describes the agreement of this program with the kernel, which lasts as long as a mount.
func Protocol() string { return fuse.Protocol() }
