package driveadmin

import (
	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/fs/trash"
	"dfs/net/cluster"
)

// spaceStatus returns the space of the drive in bytes of files, or nil while the state cannot be read.
func (csr *ClusterStatusReporter) spaceStatus() *admin.SpaceStatus {
	v := csr.Store.FullView(0)
	defer v.Close()
	root, err := v.Stat(meta.Root)
	u, usageErr := v.Usage()
	t, trashErr := trash.SpareTrash(v)
	if err != nil || usageErr != nil || trashErr != nil {
		return nil
	}
	return &admin.SpaceStatus{
		UsedBytes: int64(u.Blocks-min(u.Blocks, t.Blocks)) * blockstore.Size,
		FreeBytes: csr.Store.SpaceWithoutTrash(csr.Pool.View(), root.Layout).Writable,
	}
}

// lowSpaceNote says how to make room if the drive is nearly full.
func (csr *ClusterStatusReporter) lowSpaceNote(members cluster.View) string {
	v := csr.Store.FullView(0)
	defer v.Close()
	return csr.Store.TrashSize.ShortageNote(v, members, csr.Store.Cramped.Load())
}

func (csr *ClusterStatusReporter) isFull(members cluster.View) bool {
	v := csr.Store.FullView(0)
	defer v.Close()
	return csr.Store.TrashSize.IsFull(v, members, csr.Store.Cramped.Load())
}

// storedBytesOn returns the bytes on a member. One that has been away since this daemon started has reported nothing,
// so the maps of the files answer for it.
func (csr *ClusterStatusReporter) storedBytesOn(p cluster.Peer) int64 {
	if p.Stored > 0 || p.Seen == cluster.Alive {
		return p.Stored
	}
	v := csr.Store.FullView(0)
	defer v.Close()
	e, err := v.EffectOfRemoving([]cluster.PeerID{p.ID}, nil)
	if err != nil {
		return 0
	}
	return e.Held.Bytes()
}
