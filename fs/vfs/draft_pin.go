package vfs

import (
	"context"
	"slices"
	"sync"

	"dfs/fs/meta"
)

// unpinnedDrafts tracks the drafts whose creation has begun, but whose inode numbers this mount does not know yet.
type unpinnedDrafts struct {
	mu     sync.Mutex
	floors []uint64 // for each draft, a log index before its creation
}

// add notes a draft that will be created after the given index. The caller calls remove when it has pinned the draft.
func (u *unpinnedDrafts) add(floor uint64) (remove func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.floors = append(u.floors, floor)

	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		i := slices.Index(u.floors, floor)
		u.floors = slices.Delete(u.floors, i, i+1)
	}
}

// limit lowers an index until it lies before the creation of all unpinned drafts.
func (u *unpinnedDrafts) limit(index uint64) uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, floor := range u.floors {
		index = min(index, floor)
	}
	return index
}

// createPinnedDraft creates a file without a name, which is not reaped until the caller unpins its node.
func (f *FS) createPinnedDraft(ctx context.Context, file meta.Create) (meta.Inode, *node, error) {
	var floor uint64
	err := f.awaitNewest(ctx, func(v meta.View) error {
		floor = v.Index()
		return nil
	})
	if err != nil {
		return meta.Inode{}, nil, err
	}
	remove := f.unpinnedDrafts.add(floor)
	defer remove()

	file.Name = meta.Nameless
	file.Type = meta.File
	created, err := f.proposer.ApplyUnreleased(ctx, file)
	if err != nil {
		return meta.Inode{}, nil, err
	}
	return created.Inode, f.files.pin(created.Inode.Ino), nil
}

// ReportOrphans returns OpenOrphans for the leader, and the log index up to which that list is complete. This is acked,
// which the caller has read before the call, unless the list may lack a draft that is just being created.
func (f *FS) ReportOrphans(acked uint64) (open []meta.Ino, completeUpTo uint64) {
	completeUpTo = f.unpinnedDrafts.limit(acked) // first, so that a draft that is pinned meanwhile is in the list
	return f.OpenOrphans(), completeUpTo
}
