package fuse

import "dfs/fs/vfs"

var _ vfs.CallerThreadIDContext = (*requestCtx)(nil)

// Thread implements vfs.CallerThreadIDContext.
func (c *requestCtx) Thread() uint32 { return c.thread }
