package delegate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	// When a directory is recalled, its subdirectories keep their delegations if they were changed within idleAfter. A
	// local program is probably still working in them.
	idleAfter    = time.Second
	scanNamesMax = 4 * meta.ListMax // maximum names that GiveUp looks at
	// endFirstCount is the number of further delegations that end in the same op as the recalled one. endLaterCount is
	// the number that each later op ends. Both are small, because every peer writes a record for each inode.
	endFirstCount = 64
	endLaterCount = 256
	// How long GiveUp continues after its caller has stopped waiting.
	endTimeout = 10 * time.Second
)

// GiveUp ends the delegation of ino, because another mount has recalled it. It also ends the delegations of the inodes
// that the other mount will probably look at next. The nearest of them end in the same op, and the others in the
// background. So listing a tree costs a few recalls, and not one for each inode.
func (m *Manager) GiveUp(ctx context.Context, ino meta.Ino) error {
	if err := m.awaitEnd(ctx, ino); err != nil {
		return err
	}
	ours, err := m.markRecalled(ino)
	if err != nil || !ours {
		return err
	}

	// The other mount waits only briefly for an answer, and then repeats its recall. The flush and the op must continue
	// meanwhile. The repeated recall waits for them in awaitEnd.
	defer m.announceEnd(ino)()
	if m.opts.BeforeGiveUp != nil {
		m.opts.BeforeGiveUp(ino)
	}

	next := m.likelyNextRecalls(ino)
	first := min(len(next), endFirstCount)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.opts.Stretch(endTimeout))
	defer cancel()
	err = m.endDelegations(ctx, append([]meta.Ino{ino}, m.claimForEnding(next[:first], false)...))
	if len(next) > first {
		select {
		case m.delegationEnds.backgroundQueue <- next[first:]:
		default: // endInBackground is busy; these inodes can still be recalled one by one
		}
	}
	return err
}

// announceEnd makes awaitEnd wait for ino until the caller calls done.
func (m *Manager) announceEnd(ino meta.Ino) (done func()) {
	inos := []meta.Ino{ino}
	m.lock()
	defer m.mu.Unlock()
	m.delegationEnds.begin(inos)

	return func() {
		m.lock()
		defer m.mu.Unlock()
		m.delegationEnds.end(inos)
	}
}

// endingDelegationTracker tracks the ops in flight that end delegations. Manager.mu guards its maps and signals.
type endingDelegationTracker struct {
	inFlight        map[meta.Ino]int        // number of these ops, by inode
	done            clock.ChangeBroadcaster // one of them has returned
	backgroundQueue chan []meta.Ino         // capacity 1: the delegations that endInBackground will end
	trashedInodes   []meta.Ino              // for endTrashed; all were delegated when they were noted
	anyTrashed      chan struct{}           // capacity 1
}

// begin notes an op that ends delegations. end must follow.
func (e *endingDelegationTracker) begin(inos []meta.Ino) {
	for _, ino := range inos {
		e.inFlight[ino]++
	}
}

func (e *endingDelegationTracker) end(inos []meta.Ino) {
	for _, ino := range inos {
		e.inFlight[ino]--
		if e.inFlight[ino] == 0 {
			delete(e.inFlight, ino)
		}
	}
	e.done.Send()
}

// awaitEnd waits until no op is under way that ends the delegation of ino.
func (m *Manager) awaitEnd(ctx context.Context, ino meta.Ino) error {
	for {
		m.lock()
		inFlight := m.delegationEnds.inFlight[ino] > 0
		done := m.delegationEnds.done.C()
		m.mu.Unlock()
		if !inFlight {
			return nil
		}
		if err := m.metadata.Wait(ctx, done); err != nil {
			return err
		}
	}
}

// endInBackground ends the neighbouring delegations that did not fit into the op of GiveUp. It runs until ctx ends.
func (m *Manager) endInBackground(ctx context.Context) {
	for {
		select {
		case inos := <-m.delegationEnds.backgroundQueue:
			for part := range slices.Chunk(inos, endLaterCount) {
				if claimed := m.claimForEnding(part, false); len(claimed) > 0 {
					_ = m.endDelegations(ctx, claimed) // after an error they end when they are recalled
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// markRecalled marks the delegation of ino as ending, and reports whether there is one.
func (m *Manager) markRecalled(ino meta.Ino) (ours bool, err error) {
	m.lock()
	defer m.mu.Unlock()
	m.acquirePlanner.recordRecall(m.now(), ino, m.delegations[ino])
	if h := m.delegations[ino]; h != nil {
		h.ending = true
		h.recalled = true
		return true, nil
	}

	v := m.view() // the state may have a delegation that Applied has not reported yet
	defer v.Close()
	st, err := v.Stat(ino)
	if errors.Is(err, fault.NotExist) {
		return false, nil
	}
	return st.DelegatedTo == m.session, err
}

// likelyNextRecalls returns the delegated inodes that the recalling mount will probably look at after ino. For a
// directory, these are the inodes below it, nearest first. For a file, they are its siblings. If there was another
// recall a moment ago, the other mount is probably walking through a tree. Then likelyNextRecalls adds inodes that were
// created at about the same time as ino.
func (m *Manager) likelyNextRecalls(ino meta.Ino) []meta.Ino {
	m.lock()
	now := m.now()
	walksTree := m.recalledAt != 0 && now-m.recalledAt < idleAfter
	m.recalledAt = now
	m.mu.Unlock()

	inos := m.neighbours(ino)
	if walksTree && len(inos) < meta.ListMax {
		inos = append(inos, m.inodesWithNearNumbers(ino)...)
	}
	return inos
}

// neighbours returns delegated inodes in and below a directory, or in the directory of a file.
func (m *Manager) neighbours(ino meta.Ino) (inos []meta.Ino) {
	m.lock()
	v := m.view()
	held := m.delegations[ino]
	if held != nil && held.dir != 0 {
		if st, err := v.Stat(ino); err != nil || st.Type != meta.Dir {
			defer m.mu.Unlock()
			defer v.Close()
			return m.siblings(ino, held.dir)
		}
	}
	m.mu.Unlock()
	defer v.Close()

	budget := scanNamesMax
	for dirs := []meta.Ino{ino}; len(dirs) > 0 && budget > 0 && len(inos) < meta.ListMax; dirs = dirs[1:] {
		entries, err := v.List(dirs[0], 0, budget)
		if err != nil {
			continue // it is no directory, or it is gone
		}
		budget -= len(entries)

		for _, e := range entries {
			if busy := e.Inode.Type == meta.Dir && !m.isIdleDir(e.Inode.Ino); e.Inode.DelegatedTo == 0 || busy {
				continue
			}
			inos = append(inos, e.Inode.Ino)
			if e.Inode.Type == meta.Dir {
				dirs = append(dirs, e.Inode.Ino)
			}
		}
	}
	return inos
}

// siblings returns delegated inodes that were created in the directory of ino. The caller holds mu.
func (m *Manager) siblings(ino, dir meta.Ino) (inos []meta.Ino) {
	for i, h := range m.delegations {
		if h.dir == dir && i != ino && !h.ending {
			if inos = append(inos, i); len(inos) == meta.ListMax {
				break
			}
		}
	}
	return inos
}

// inodesWithNearNumbers returns delegated inodes with numbers close to ino, because a copy creates the inodes of a tree
// one after the other. It leaves out those that were touched a moment ago.
func (m *Manager) inodesWithNearNumbers(ino meta.Ino) (inos []meta.Ino) {
	m.lock()
	defer m.mu.Unlock()
	now := m.now()
	for i, h := range m.delegations {
		if near := i-ino+2*meta.ListMax <= 4*meta.ListMax; near && !h.ending && now-h.lastUsed >= idleAfter {
			if inos = append(inos, i); len(inos) == meta.ListMax {
				break
			}
		}
	}
	return inos
}

// isIdleDir reports whether a directory is delegated and no program here seems to work in it.
func (m *Manager) isIdleDir(dir meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	h := m.delegations[dir]
	return h != nil && !h.ending && m.now()-h.lastUsed >= idleAfter
}

// claimForEnding selects those of inos whose delegations can end now, marks them as ending, and returns them. It
// returns fewer than meta.ListMax. It skips inodes that are in use, and checks that only after setting the mark, so
// that no local op can start between the check and the mark.
//
// If skipQueued is true, claimForEnding also skips inodes with queued ops. The goroutine of Run needs this: ending such
// a delegation waits for the queued ops, and only that goroutine sends them.
func (m *Manager) claimForEnding(inos []meta.Ino, skipQueued bool) (claimed []meta.Ino) {
	m.lock()
	for _, ino := range inos {
		h := m.delegations[ino]
		free := h != nil && !h.ending && m.opsViaLog[ino] == 0 && !(skipQueued && m.lastOpOn[ino] != 0)
		if free && len(claimed) < meta.ListMax-1 {
			h.ending = true
			claimed = append(claimed, ino)
		}
	}
	m.mu.Unlock()

	if m.opts.InUse == nil {
		return claimed
	}

	var used []meta.Ino
	claimed = slices.DeleteFunc(claimed, func(ino meta.Ino) bool {
		inUse := m.opts.InUse(ino)
		if inUse {
			used = append(used, ino)
		}
		return inUse
	})

	m.lock()
	defer m.mu.Unlock()
	for _, ino := range used {
		if h := m.delegations[ino]; h != nil {
			h.ending = h.recalled
		}
	}
	return claimed
}

// endDelegations sends the end of delegations to the log. If their inodes are too large for one op, it splits them.
func (m *Manager) endDelegations(ctx context.Context, inos []meta.Ino) error {
	m.lock()
	op := meta.EndDelegation{Session: m.session, Inos: inos}
	m.delegationEnds.begin(inos)
	m.mu.Unlock()

	_, err := m.ApplyUnreleased(ctx, op)
	m.lock()
	m.delegationEnds.end(inos)
	m.mu.Unlock()

	// The ends of all these inodes do not fit into one log entry, so each half goes alone.
	if half := len(inos) / 2; half > 0 && errors.Is(err, fault.TooBig) {
		return errors.Join(m.endDelegations(ctx, inos[:half]), m.endDelegations(ctx, inos[half:]))
	}
	return err
}

// endOldestDelegations ends the delegations of the inodes that were not touched for longest, until a quarter of
// DelegatedMax is free.
func (m *Manager) endOldestDelegations(ctx context.Context) {
	for part := range slices.Chunk(m.leastRecentlyUsed(), meta.ListMax-1) {
		inos := m.claimForEnding(part, true)
		if len(inos) == 0 {
			continue
		}
		if err := m.endDelegations(ctx, inos); err != nil {
			m.opts.Log.Info("delegations did not end; they end when another mount requests the inodes",
				"inodes", len(inos), "err", err)
			return
		}
	}
}

// leastRecentlyUsed returns the inodes whose delegations endOldestDelegations ends.
func (m *Manager) leastRecentlyUsed() []meta.Ino {
	type lastUse struct {
		ino    meta.Ino
		usedAt time.Duration
	}

	var uses []lastUse
	m.lock()
	excess := len(m.delegations) - m.opts.DelegatedMax/4*3
	if excess > 0 {
		for ino, h := range m.delegations {
			if !h.ending {
				uses = append(uses, lastUse{ino, h.lastUsed})
			}
		}
	}
	m.mu.Unlock()
	slices.SortFunc(uses, func(a, b lastUse) int { return cmp.Compare(a.usedAt, b.usedAt) })
	inos := make([]meta.Ino, min(max(0, excess), len(uses)))
	for i := range inos {
		inos[i] = uses[i].ino
	}
	return inos
}
