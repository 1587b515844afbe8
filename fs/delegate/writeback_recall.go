package delegate

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// treeRecallsMax limits the files in use that GiveUpTree flushes at once.
const treeRecallsMax = 16

// TreeRecaller makes all mounts flush and give up the acquired inodes of a tree whose rule for write-back caching
// changes. Every proposer of such an op needs it, also on a peer without a mount.
type TreeRecaller struct {
	View func() (*meta.StateView, error) // of the newest state
	// Recall makes the mount of a session call Manager.GiveUpTree. It has a time limit of its own.
	Recall func(ctx context.Context, session uint64, dir meta.Ino) error
}

// Before recalls the trees whose rule op changes. The caller must call again when op has returned, because a mount may
// have acquired inodes meanwhile. That second recall reports no error: mounts notice the end of a rule by themselves.
func (r TreeRecaller) Before(ctx context.Context, op meta.Op) (again func(), err error) {
	dirs, err := r.treesChangedBy(op)
	if err != nil || len(dirs) == 0 {
		return func() {}, err
	}
	return func() { _ = r.recallTrees(ctx, dirs) }, r.recallTrees(ctx, dirs)
}

func (r TreeRecaller) treesChangedBy(op meta.Op) ([]meta.Ino, error) {
	if !meta.MayChangeTrees(op) {
		return nil, nil
	}
	v, err := r.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return v.TreesChangedBy(op)
}

// recallTrees returns when each session has answered, or has no delegation left. The leader ends those of a silent one.
func (r TreeRecaller) recallTrees(ctx context.Context, dirs []meta.Ino) error {
	for _, dir := range dirs {
		answered := map[uint64]bool{}
		for {
			holders, err := r.holders()
			if err != nil {
				return err
			}
			holders = slices.DeleteFunc(holders, func(session uint64) bool { return answered[session] })
			if len(holders) == 0 {
				break
			}

			err = r.Recall(ctx, holders[0], dir)
			answered[holders[0]] = err == nil
			if err != nil && !clock.Sleep(ctx, recallPoll) {
				return fault.WrapKind("recall", fault.KindOfContext(ctx), err)
			}
		}
	}
	return nil
}

func (r TreeRecaller) holders() ([]uint64, error) {
	v, err := r.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return v.DelegationHolders()
}

// GiveUpTree brings the closed files of write-back trees into the log, and ends the delegations in and below dir that
// do not belong to a new directory. It calls recall for those that are in use, which must flush and end them.
func (m *Manager) GiveUpTree(ctx context.Context, dir meta.Ino, recall func(context.Context, meta.Ino) error) error {
	inos, err := m.markTreeEnding(dir)
	if err != nil {
		return err
	}

	// As in GiveUp, the work outlasts a request that times out.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.opts.Stretch(endTimeout))
	defer cancel()
	if m.opts.LogClosedIn != nil {
		if err := m.opts.LogClosedIn(ctx, m.InWriteBackTree); err != nil {
			return err
		}
	}

	var recalls errgroup.Group
	recalls.SetLimit(treeRecallsMax)
	var unused []meta.Ino
	for _, ino := range inos {
		if m.isInUse(ino) {
			recalls.Go(func() error { return recall(ctx, ino) })
		} else {
			unused = append(unused, ino)
		}
	}
	if err := recalls.Wait(); err != nil {
		return err
	}

	for part := range slices.Chunk(unused, meta.ListMax-1) {
		if err := m.endDelegations(ctx, part); err != nil {
			return err
		}
	}
	return m.waitQueue(ctx)
}

// markTreeEnding marks the delegations that GiveUpTree ends, and returns them. The search runs without mu, so it is
// repeated for the files that programs have created meanwhile.
func (m *Manager) markTreeEnding(dir meta.Ino) (marked []meta.Ino, err error) {
	seen := map[meta.Ino]bool{}
	for {
		m.lock()
		v := m.view()
		var unseen []meta.Ino
		for ino, held := range m.delegations {
			if (held.byRule || held.inOldDir) && !seen[ino] {
				seen[ino] = true
				unseen = append(unseen, ino)
			}
		}
		m.mu.Unlock()

		below, err := v.SelectBelow(dir, unseen)
		v.Close()
		if err != nil || len(below) == 0 {
			slices.Sort(marked)
			return marked, err
		}

		m.lock()
		for _, ino := range below {
			if held := m.delegations[ino]; held != nil {
				held.ending = true
				held.recalled = true
			}
		}
		m.mu.Unlock()
		marked = append(marked, below...)
	}
}
