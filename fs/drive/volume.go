package drive

import (
	"dfs/blockstore/placement"
	"dfs/blockstore/segment"
	"dfs/cluster/datadir"
	"dfs/fs/meta"
)

// Volume computes how much this peer can store.
type Volume struct {
	Given  int64 // the capacity that this peer was given; 0: it follows the disk
	Data   *datadir.Dir
	Blocks *segment.Store
	Store  *Store
}

// Measure returns how many bytes this peer stores, how many it offers, and how many of these can never hold blocks.
// It offers less than its capacity if other files have filled its disk, and no more if the disk has failed. A default
// capacity is adjusted to the disk first.
func (v *Volume) Measure() (stored, capacity, reserve int64) {
	if free, err := v.Data.Free("blocks"); v.Given == 0 && err == nil {
		v.Blocks.SetCapacity(datadir.DefaultOffer(free, v.Blocks.Usage().Disk))
	}
	u := v.Blocks.Usage()
	capacity = u.Capacity
	if left, err := v.Blocks.Left(); err == nil {
		capacity = min(capacity, u.Disk+max(0, left))
	}
	room, err := v.Blocks.Room()
	if err != nil || v.Blocks.Failed() != nil {
		capacity, room = u.Live, 0
	}
	capacity = max(capacity, u.Live, 1) // the others take 0 for unknown
	return u.Live, capacity, max(0, capacity-u.Live-room)
}

// RootCopies returns how many copies the root's layout asks for with this number of members, at least 1.
func (v *Volume) RootCopies(members int) int {
	now := v.Store.Image(0)
	defer now.Close()
	root, _ := now.Stat(meta.Root) // without a state, the layout is the default
	return max(1, placement.Target(root.Layout, members))
}
