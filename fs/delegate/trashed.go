package delegate

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/clock"
)

// No ReapOrphans ends the delegation of an inode in the trash. It would use up the room for delegations, and a restore
// would have to recall it. So the removal of an unused inode ends its delegation. This mount ends the others later,
// many in one op: those of replaced files, of files that were still in use, and all below level.WayBack.

// unusedInode is a delegated inode that was neither open nor had unflushed changes. The zero value is none.
type unusedInode struct {
	ino        meta.Ino
	delegation *delegation
	queries    uint32 // delegation.queries before that check
}

// findUnusedTarget returns the inode that op removes, if it is delegated and unused. The caller must not hold mu.
func (m *Manager) findUnusedTarget(op meta.Op) unusedInode {
	var name meta.NameInDir
	switch o := op.(type) {
	case meta.Unlink:
		name = meta.NameInDir{Dir: o.Dir, Name: o.Name}
	case meta.Rmdir:
		name = meta.NameInDir{Dir: o.Dir, Name: o.Name}
	default:
		return unusedInode{}
	}

	target := m.lookupDelegated(name)
	if target.delegation == nil || m.Level() < level.WayBack || (m.opts.InUse != nil && m.opts.InUse(target.ino)) {
		return unusedInode{}
	}
	return target
}

func (m *Manager) lookupDelegated(name meta.NameInDir) unusedInode {
	m.lock()
	defer m.mu.Unlock()
	if !m.isDelegatedLocked(name.Dir) {
		return unusedInode{}
	}

	found, _ := m.lookupNames([]meta.NameInDir{name}) // the op meets the same error
	held := m.delegations[found[0]]
	if held == nil {
		return unusedInode{}
	}
	return unusedInode{found[0], held, held.queries}
}

// canEndDelegation reports whether a tried op may end the delegation of the inode that it puts into the trash. A
// program may have opened the file since it was found unused. That is harmless unless fs/vfs has asked for the
// delegation meanwhile: it may then have confirmed bytes that only a recall would flush. An op whose caller waits may
// fail, so it ends nothing. The caller holds mu.
func (m *Manager) canEndDelegation(local *localOp, change *meta.Change) bool {
	unused := local.unused
	return unused.delegation != nil && !local.callerWaits && slices.Contains(change.Trashed, unused.ino) &&
		m.delegations[unused.ino] == unused.delegation && unused.delegation.queries == unused.queries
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
