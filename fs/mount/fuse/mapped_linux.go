package fuse

import (
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/net/procstat"
)

// pageCache lets the lock manager have the kernel's dirty pages written back.
type pageCache struct{ server *Server }

var _ locking.PageCache = pageCache{}

// MayMapForWriting implements locking.PageCache.
func (pageCache) MayMapForWriting(process uint32, ino meta.Ino) bool {
	return procstat.MayMapForWriting(process, uint64(ino))
}

// WriteBack implements locking.PageCache. No notify only writes pages back, so it drops them all. The kernel then
// writes each dirty one, and waits for the reply. Before Linux 6.16 it does not wait for pages that it had already
// begun to write.
func (c pageCache) WriteBack(ino meta.Ino) {
	loop := c.server.loop
	loop.startAsNeeded(loop.workers.ensureReader(), false) // the caller may be the only worker

	_ = c.server.notifier.invalInode(ino, 0, 0) // fails if the kernel has forgotten the file, or the mount has ended
}
