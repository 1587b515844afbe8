package driveadmin

import (
	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// spaceStatus returns the space of the drive in bytes of files, or nil while the state cannot be read.
func (r *ClusterStatusReporter) spaceStatus() *admin.SpaceStatus {
	v := r.Store.FullView(0)
	defer v.Close()
	root, err := v.Stat(meta.Root)
	u, usageErr := v.Usage()
	t, trashErr := trash.SpareTrash(v)
	if err != nil || usageErr != nil || trashErr != nil {
		return nil
	}
	return &admin.SpaceStatus{
		UsedBytes: int64(u.Blocks-min(u.Blocks, t.Blocks)) * blockstore.Size,
		FreeBytes: r.Store.SpaceWithoutTrash(r.Pool.View(), root.Layout).Writable,
	}
}

// lowSpaceNote says how to make room if the drive is nearly full.
func (r *ClusterStatusReporter) lowSpaceNote(members cluster.View) string {
	v := r.Store.FullView(0)
	defer v.Close()
	return r.Store.TrashSize.ShortageNote(v, members, r.Store.Cramped.Load())
}

func (r *ClusterStatusReporter) isFull(members cluster.View) bool {
	v := r.Store.FullView(0)
	defer v.Close()
	return r.Store.TrashSize.IsFull(v, members, r.Store.Cramped.Load())
}

// storedBytesOn returns the bytes on a member. One that has been away since this daemon started has reported nothing,
// so the maps of the files answer for it.
func (r *ClusterStatusReporter) storedBytesOn(p cluster.Peer) int64 {
	if p.Stored > 0 || p.Seen == cluster.Alive {
		return p.Stored
	}
	v := r.Store.FullView(0)
	defer v.Close()
	e, err := v.EffectOfRemoving([]cluster.PeerID{p.ID}, nil)
	if err != nil {
		return 0
	}
	return e.Held.Bytes()
}

// copiesWithout returns the most copies that the layouts ask for of the data on p, and how many the other members can
// hold now. The root's layout counts too, because the smallest files are in no store.
func (r *ClusterStatusReporter) copiesWithout(p cluster.Peer) (wanted, possible int, err error) {
	v := r.Store.FullView(0)
	defer v.Close()
	layouts, err := v.RedundanciesOn(p.ID)
	if err != nil {
		return 0, 0, err
	}
	if !p.NoStore {
		root, err := v.Stat(meta.Root)
		if err != nil {
			return 0, 0, err
		}
		layouts = append(layouts, root.Layout)
	}

	members := r.Roster.View()
	for _, layout := range layouts {
		wanted = max(wanted, placement.TargetCopies(layout, len(members.Peers)))
	}
	for _, other := range members.Peers {
		if other.ID != p.ID && other.Counts() && other.Seen != cluster.Dead { // a leave does not wait for absent peers
			possible++
		}
	}
	return wanted, possible, nil
}
