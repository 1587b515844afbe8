package drive

import "dfs/fs/mount/fuse"

var _ heritable = (*fuse.Server)(nil)
