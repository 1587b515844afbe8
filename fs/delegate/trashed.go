package delegate

import (
	"context"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// No ReapOrphans ends the delegation of an inode in the trash. It would use up the room for delegations, and a restore
// would have to recall it. So the removal of an unused inode ends its delegation. This mount ends the others later,
// many in one op: those of replaced files, and of files that were still in use.

// canEndDelegation reports whether a tried op may end the delegation of the inode that it removes. A file in use may
// have confirmed bytes that only a recall would flush. An op whose caller waits may fail, so it ends nothing. The
// caller holds mu until it has marked the delegation, so a program that opens the file later finds it undelegated.
func (m *Manager) canEndDelegation(local *localOp, removed meta.Ino, change *meta.Change) bool {
	switch local.op.(type) {
	case meta.Unlink, meta.Rmdir:
		return !local.callerWaits && slices.Contains(change.Trashed, removed) &&
			(m.opts.InUse == nil || !m.opts.InUse(removed))
	}
	return false
}

func withDelegationEnd(op meta.Op) meta.Op {
	switch o := op.(type) {
	case meta.Unlink:
		o.EndDelegation = true
		return o
	case meta.Rmdir:
		o.EndDelegation = true
		return o
	}
	return op
}

// The later op costs each peer half as much as the removals. So it waits until they pause, or until there are many.
const (
	trashedPause   = 250 * time.Millisecond // the length of such a pause
	trashedMax     = delegatedMax / 8
	trashedWaitMax = 10 * time.Second // the longest wait
)

// awaitTrashed returns the inodes whose delegations must end next. It returns none when ctx ends.
func (m *Manager) awaitTrashed(ctx context.Context) []meta.Ino {
	for waited, before := trashedPause, 0; clock.Sleep(ctx, trashedPause); waited += trashedPause {
		m.lock()
		inos := m.delegationEnds.trashedInodes
		due := len(inos) == before || len(inos) >= trashedMax || waited >= trashedWaitMax
		before = len(inos)
		if due {
			m.delegationEnds.trashedInodes = nil
		}
		m.mu.Unlock()
		if due {
			slices.Sort(inos) // neighbours are read faster
			return inos
		}
	}
	return nil
}

// endTrashed ends the delegations of inodes that have gone into the trash, until ctx ends.
func (m *Manager) endTrashed(ctx context.Context) {
	for clock.Await(ctx, m.delegationEnds.anyTrashed) {
		for part := range slices.Chunk(m.awaitTrashed(ctx), meta.ListMax-1) {
			if claimed := m.claimForEnding(part, false); len(claimed) > 0 {
				_ = m.endDelegations(ctx, claimed) // after an error they end when they are recalled
			}
		}
	}
}
