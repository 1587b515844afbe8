package fuse

import "dfs/fs/vfs"

var _ vfs.ThreadContext = (*requestCtx)(nil)

// Thread implements vfs.ThreadContext.
func (c *requestCtx) Thread() uint32 { return c.thread }
