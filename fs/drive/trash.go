package drive

import (
	"context"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Trash returns the state of the trash; zero while it cannot be read.
func (s *MetaStore) Trash() meta.TrashState {
	v := s.FullView(0)
	defer v.Close()
	t, err := v.Trash()
	if err != nil {
		s.Log.Warn("cannot read the size of the trash", "err", err)
	}
	return t
}

// SpaceWithoutTrash returns the space of the members under a layout. The trash counts as free.
func (s *MetaStore) SpaceWithoutTrash(members cluster.View, w placement.Layout) placement.DriveSpace {
	v := s.FullView(0)
	defer v.Close()
	return placement.SpaceOf(s.TrashSize.AsFree(members, v), w)
}

// shownSpace is like SpaceWithoutTrash, but shows a removal at once, before the peers report it.
func (s *MetaStore) shownSpace(ctx context.Context, members cluster.View, w placement.Layout) placement.DriveSpace {
	return placement.SpaceOf(s.WithReclaimableAsFree(ctx, members), w)
}

// WithReclaimableAsFree returns the members as if the trash had given way and all removals had been carried out.
func (s *MetaStore) WithReclaimableAsFree(ctx context.Context, members cluster.View) cluster.View {
	v := s.FullView(0)
	defer v.Close()
	members, _ = s.Forecast.Members(members, v)
	return s.TrashSize.UpToDate(ctx, v).AsFree(members, v)
}

// deletionsWillMakeRoom reports whether deletions are under way, after which the members have room for a write.
func (s *MetaStore) deletionsWillMakeRoom(members cluster.View, w placement.Layout, bytes int64) bool {
	v := s.FullView(0)
	defer v.Close()
	members, freeing := s.Forecast.Members(members, v)
	return freeing && !placement.IsFull(&members, w, func(p *cluster.Peer) bool {
		return placement.LacksRoom(p, bytes)
	})
}

// BeginTrash gives a new drive its rule for the trash. With retention 0 it has none, like a drive that was updated.
func (s *MetaStore) BeginTrash(ctx context.Context, retention meta.TrashRetention) (err error) {
	if retention > 0 {
		_, err = s.Apply(ctx, meta.SetTrashRetention{Dir: meta.Root, Keep: retention})
	}
	return err
}
