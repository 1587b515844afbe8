package drive

import (
	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

// Volume tells how the drive stores its files.
type Volume struct{ Store *Store }

// RootCopies returns how many copies the root's layout asks for with this number of members, at least 1.
func (v *Volume) RootCopies(members int) int {
	now := v.Store.Image(0)
	defer now.Close()
	root, _ := now.Stat(meta.Root) // without a state, the layout is the default
	return max(1, placement.Target(root.Layout, members))
}
