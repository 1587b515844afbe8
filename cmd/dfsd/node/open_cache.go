package node

import (
	"dfs/blockstore/cache"
	"dfs/blockstore/crypt"
	"dfs/cluster/stage"
	"dfs/cmd/dfsd/inspect"
	"dfs/fs/drive"
	"dfs/fs/pin"
)

// openCache opens the cache and its pins, and returns the blocks of the mount. With a size of 0 the cache only deletes
// the files that it had.
func (n *Node) openCache() *drive.MountBlocks {
	p := &inspect.Pinner{Mounted: n.mounted, Cache: cache.Open(cache.Options{Dir: n.data.At("cache"),
		Size: n.cfg.Cache, Key: crypt.CacheKey(n.id.LocalKey()), Spare: n.data.SpareForCache, Log: n.log})}
	blocks := &drive.MountBlocks{Blocks: drive.Blocks{Pool: n.pool, Store: n.store}, Self: n.id.ID(),
		Silent: n.net.Silent, CutOff: func() bool { _, cut := n.mounted.Driver.CutOff(); return cut }}
	if n.cfg.Cache > 0 {
		blocks.Cache = p.Cache
	}
	p.Pins = pin.Open(pin.Options{File: n.data.At("pins"), Cipher: n.data.Cipher, Cache: p.Cache,
		Touched: &n.store.Touched, View: n.store.NewestImage, RightsOf: p.RightsOf, Fetch: blocks.Fetch,
		SaveState: n.store.Group.SaveCommit, Log: n.log})
	n.Pinner = p
	return blocks
}

// runCache starts the cache and its pins. They work before this peer has reached the others.
func (n *Node) runCache(s *stage.Stage) {
	s.Run("disk cache", n.Pinner.Cache.Run)
	s.Run("pins", n.Pinner.Pins.Run)
}
