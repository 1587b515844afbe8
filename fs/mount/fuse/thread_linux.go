package fuse

import "dfs/fs/vfs"

var _ vfs.Request = (*call)(nil)

// Thread implements vfs.Request.
func (c *call) Thread() uint32 { return c.thread }
