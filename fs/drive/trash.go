package drive

import (
	"context"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Trash returns the state of the trash; zero while it cannot be read.
func (s *Store) Trash() meta.Trash {
	v := s.Image(0)
	defer v.Close()
	t, err := v.Trash()
	if err != nil {
		s.Log.Warn("cannot read the size of the trash", "err", err)
	}
	return t
}

// SpaceWithoutTrash returns the space of the members under a layout. The trash counts as free.
func (s *Store) SpaceWithoutTrash(members cluster.View, w placement.Layout) placement.Space {
	v := s.Image(0)
	defer v.Close()
	return placement.SpaceOf(s.TrashSize.AsFree(members, v), w)
}

// BeginTrash gives a new drive its rule for the trash. With keep 0 it has none, like a drive that was updated.
func (s *Store) BeginTrash(ctx context.Context, keep meta.Keep) (err error) {
	if keep > 0 {
		_, err = s.Apply(ctx, meta.SetTrash{Dir: meta.Root, Keep: keep})
	}
	return err
}
