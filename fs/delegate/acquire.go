package delegate

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Acquiring an existing directory pays off only if no other mount will look at it, and that cannot be known in advance.
// So a mount acquires a directory after a few changes in it. If another mount then recalls the directory, this mount
// does not acquire it again for a while. Each recall makes that pause longer.

const (
	acquireAfter  = 4           // a directory is acquired after this number of changes within acquireWindow
	acquireWindow = time.Second //
	acquireFirst  = 32          // most inodes in the first op of a series; each further one doubles it
	// an AcquireDelegations op continues a series if it follows the last one within this time
	acquireSeriesGap = 10 * time.Second
	acquireTimeout   = 5 * time.Second  // time limit for the release of an AcquireDelegations
	backoffFirst     = 10 * time.Second // pause after the first recall of a directory
	backoffMax       = 10 * time.Minute
	trackedMax       = 4096        // maximum directories in each map of dirAcquisitionPlanner
	depthMax         = 16          // ancestors of a directory that are checked for recent recalls
	acquireRetry     = time.Minute // pause after a failure
	// perDirMax limits the acquired inodes of one directory, because another mount's ls -l must recall them all.
	perDirMax = 16384
)

// dirAcquisitionPlanner decides which directories to acquire. Manager.mu guards it.
type dirAcquisitionPlanner struct {
	inFlight       bool // an AcquireDelegations is in flight, so the inodes of every op must be inspected
	uninspectedOps int  // ops in flight whose inodes were not inspected
	wantedDir      meta.Ino
	// also acquire the files below wantedDir, because they are being changed, removed or renamed
	includeFiles      bool
	nextAt            time.Duration // earliest time of the next op
	lastSize          int           // inodes in the last op
	lastAt            time.Duration // its time
	changes           map[meta.Ino]recentDirChangeCount
	backoff           map[meta.Ino]recallBackoff
	dirOf             map[meta.Ino]meta.Ino // directories of the inodes in the op under way
	lastAcquireFailed bool                  // an AcquireDelegations has failed, but may still have delegated its inodes

	// searchedUntil says where the next search of a large directory continues. Only acquireLoop uses it, without mu.
	searchedUntil map[meta.Ino]meta.DirCursor
}

// recentDirChangeCount is the recent changes of one directory.
type recentDirChangeCount struct {
	since   time.Duration
	changes int
	files   [acquireAfter]meta.Ino // the inodes of the latest changes of data or attributes
}

// recallBackoff says how long a directory is not acquired, because another mount has recalled it.
type recallBackoff struct{ until, pause time.Duration }

// newDelegation returns the state of an inode that was just acquired. The kernel may have cached its attributes.
func (p *dirAcquisitionPlanner) newDelegation(inode meta.AcquiredInode, now time.Duration) *delegation {
	return &delegation{
		inOldDir:    true,
		unreleased:  true,
		confirmed:   true,
		attrsCached: true,
		lastUsed:    now,
		dir:         p.dirOf[inode.Ino],
	}
}

// recordChange notes a change of a directory's names that went through the log. It reports whether to acquire the
// directory.
func (p *dirAcquisitionPlanner) recordChange(dir meta.Ino, now time.Duration) bool {
	count := p.changes[dir]
	if count.changes == 0 || now-count.since > acquireWindow {
		count = recentDirChangeCount{since: now}
	}
	count.changes++
	if p.changes == nil || len(p.changes) >= trackedMax {
		p.changes = map[meta.Ino]recentDirChangeCount{}
	}
	p.changes[dir] = count
	return count.changes >= acquireAfter && !p.inFlight && now >= p.nextAt && p.mayAcquire(dir, now)
}

// mayAcquire reports whether no other mount has recalled dir lately.
func (p *dirAcquisitionPlanner) mayAcquire(dir meta.Ino, now time.Duration) bool {
	return dir != meta.Root && now >= p.backoff[dir].until
}

// recordRecall records a recall of ino, whose delegation is held. Neither ino nor its directory is acquired again for a
// while. Each recall makes this pause four times as long.
func (p *dirAcquisitionPlanner) recordRecall(now time.Duration, ino meta.Ino, held *delegation) {
	if held == nil {
		return
	}
	for _, dir := range []meta.Ino{ino, held.dir} {
		backoff := p.backoff[dir]
		if dir == 0 || now < backoff.until {
			continue
		}
		if now-backoff.until > backoffMax {
			backoff.pause = 0
		}
		backoff.pause = min(max(backoffFirst, 4*backoff.pause), backoffMax)
		backoff.until = now + backoff.pause
		if p.backoff == nil || len(p.backoff) >= trackedMax {
			p.backoff = map[meta.Ino]recallBackoff{}
		}
		p.backoff[dir] = backoff
	}
}

// nextSize returns the number of inodes for the next op.
func (p *dirAcquisitionPlanner) nextSize(now time.Duration) int {
	if p.lastSize == 0 || now-p.lastAt > acquireSeriesGap {
		p.lastSize = acquireFirst / 2
	}
	p.lastSize = min(2*p.lastSize, meta.ListMax)
	p.lastAt = now
	return p.lastSize
}

// proposeUninspected proposes an op without inspecting its inodes, because this mount has no delegations. The caller
// holds mu, which proposeUninspected unlocks.
func (m *Manager) proposeUninspected(ctx context.Context, op meta.Op, submit submitOpFunc) (meta.Result, error) {
	m.recordDirChanges(op)
	m.acquirePlanner.uninspectedOps++
	m.mu.Unlock()
	defer func() {
		m.lock()
		defer m.mu.Unlock()
		m.acquirePlanner.uninspectedOps--
		if m.acquirePlanner.uninspectedOps == 0 && m.acquirePlanner.inFlight {
			m.progress.Send()
		}
	}()
	return submit(ctx, op)
}

// recordDirChanges notes the directories whose names op changes through the log. The caller holds mu.
func (m *Manager) recordDirChanges(op meta.Op) {
	if !meta.TraitsOf(op).Effect.ChangesNames() {
		m.recordFileChange(meta.Touches(op).Overwrites)
		return
	}
	uses := meta.Touches(op)
	for _, e := range append(uses.Old, uses.New) {
		if e.Dir != 0 && m.acquirePlanner.recordChange(e.Dir, m.now()) {
			m.acquirePlanner.wantedDir = e.Dir
			m.acquirePlanner.includeFiles = len(uses.Old) > 0
			clock.Wake(m.acquireWanted)
		}
	}
}

// recordFileChange notes a change of data or attributes through the log, if ino is in a write-back tree. Repeated
// changes of a few files count once, because acquiring gains nothing for files in use. The caller holds mu.
func (m *Manager) recordFileChange(ino meta.Ino) {
	if ino == 0 || m.delegations[ino] != nil {
		return
	}
	v := m.view()
	defer v.Close()
	if !isInWriteBackTree(v, ino) {
		return
	}
	st, err := v.Stat(ino)
	if err != nil {
		return
	}

	planner := &m.acquirePlanner
	dir := st.HomeDir()
	if recent := planner.changes[dir]; slices.Contains(recent.files[:], ino) && m.now()-recent.since <= acquireWindow {
		return
	}

	wanted := planner.recordChange(dir, m.now())
	count := planner.changes[dir]
	count.files[count.changes%acquireAfter] = ino
	planner.changes[dir] = count
	if wanted {
		planner.wantedDir = dir
		planner.includeFiles = true
		clock.Wake(m.acquireWanted)
	}
}

// mustLog reports whether the caller of a local op must wait until the op is in the log. That is the case in acquired
// directories, except for removals and changes of the atime.
func (m *Manager) mustLog(op meta.Op, touched touchedInodes) bool {
	if e := meta.TraitsOf(op).Effect; e == meta.Removal || e == meta.AccessTime {
		return false
	}
	return slices.ContainsFunc(touched.inos, func(i meta.Ino) bool { return m.checkRule(i).inOldDir })
}

// acquireLoop gets the wanted directories until ctx ends.
func (m *Manager) acquireLoop(ctx context.Context) {
	for {
		select {
		case <-m.acquireWanted:
		case <-ctx.Done():
			return
		}

		m.endFailedAcquire(ctx)
		m.lock()
		now := m.now()
		wantedDir := m.acquirePlanner.wantedDir
		includeFiles := m.acquirePlanner.includeFiles
		m.acquirePlanner.inFlight = true
		m.mu.Unlock()

		candidates := m.findCandidates(wantedDir, includeFiles, now)
		var err error
		if len(candidates) > 0 {
			err = m.acquireAll(ctx, candidates)
		}

		m.lock()
		m.acquirePlanner.inFlight = false
		m.acquirePlanner.dirOf = nil
		switch {
		case err != nil:
			m.acquirePlanner.nextAt = m.now() + acquireRetry
			m.acquirePlanner.lastAcquireFailed = true
		case len(candidates) == 0:
			m.acquirePlanner.nextAt = m.now() + acquireWindow
		}
		m.mu.Unlock()

		if err != nil && ctx.Err() == nil && !isAcquireRefused(err) {
			m.opts.Log.Info("a directory was not delegated", "ino", wantedDir, "err", err)
		}
	}
}

// isAcquireRefused reports whether err means that the role of this machine does not permit the op.
func isAcquireRefused(err error) bool {
	return errors.Is(err, fault.Permission) || errors.Is(err, fault.ReadOnly)
}

// endFailedAcquire cleans up after a failed AcquireDelegations op. The log may have applied the op, although this mount
// never saw its release. This mount cannot use such delegations, so endFailedAcquire ends them.
func (m *Manager) endFailedAcquire(ctx context.Context) {
	var inos []meta.Ino
	m.lock()
	if m.acquirePlanner.lastAcquireFailed {
		for ino, held := range m.delegations {
			if held.unreleased {
				inos = append(inos, ino)
			}
		}
	}
	m.acquirePlanner.lastAcquireFailed = false
	m.mu.Unlock()

	for part := range slices.Chunk(inos, meta.ListMax) {
		if err := m.endDelegations(ctx, part); err != nil {
			return // they end when another mount wants them
		}
	}
}

// acquireAll acquires inodes. It returns when they can be changed here.
func (m *Manager) acquireAll(ctx context.Context, candidates []acquireCandidate) error {
	ctx, cancel := context.WithTimeout(ctx, m.opts.Stretch(acquireTimeout))
	defer cancel()

	var op meta.AcquireDelegations
	dirOf := make(map[meta.Ino]meta.Ino, len(candidates))
	for _, c := range candidates {
		op.Inos = append(op.Inos, c.ino)
		dirOf[c.ino] = c.dir
	}

	m.lock()
	m.acquirePlanner.dirOf = dirOf
	m.mu.Unlock()
	_, err := m.metadata.Apply(ctx, op) // returns when no other kernel has any of them in its caches

	// An uninspected op in flight may change these inodes, so no local op may begin before all of them have returned.
	for err == nil {
		m.lock()
		uninspected := m.acquirePlanner.uninspectedOps
		progress := m.progress.C()
		if uninspected == 0 {
			for _, c := range candidates {
				if h := m.delegations[c.ino]; h != nil {
					h.unreleased = false
				}
			}
			m.promote(candidates)
			m.mu.Unlock()
			return nil
		}
		m.mu.Unlock()
		err = m.metadata.Wait(ctx, progress)
	}
	return err // if the op was applied anyway, its delegations last until a recall or endFailedAcquire
}

// recentlyRecalled reports whether another mount has lately recalled a directory or one above it.
func (m *Manager) recentlyRecalled(v *meta.StateView, dir meta.Ino, now time.Duration) bool {
	for range depthMax {
		if dir == meta.Root || dir == 0 {
			return false
		}
		m.lock()
		free := m.acquirePlanner.mayAcquire(dir, now)
		m.mu.Unlock()
		if !free {
			return true
		}
		up, err := v.Stat(dir)
		if err != nil {
			return true
		}
		dir = up.Parent
	}
	return false
}

// acquireCandidate is an inode to acquire, and its directory.
type acquireCandidate struct{ ino, dir meta.Ino }

// findCandidates returns the inodes to acquire after changes in dir. That is dir itself and, if includeFiles is true,
// everything below it. If a program seems to be walking through a tree, findCandidates adds the parent and the siblings
// of dir. In a write-back tree it adds these directories even without their files.
func (m *Manager) findCandidates(dir meta.Ino, includeFiles bool, now time.Duration) (candidates []acquireCandidate) {
	m.lock()
	v := m.view()
	m.mu.Unlock()
	defer v.Close()

	top, err := v.Stat(dir)
	if err != nil || top.Layout.CommitClose || m.recentlyRecalled(v, top.Parent, now) {
		return nil
	}

	inTree := isInWriteBackTree(v, dir)
	m.lock()
	if !includeFiles && !inTree {
		defer m.mu.Unlock()
		m.addCandidates(nil, &candidates, now, 1, top.Parent, top)
		return candidates
	}

	limit := m.acquirePlanner.nextSize(now)
	walksTree := limit > acquireFirst || m.delegations[top.Parent] != nil
	dirs := m.addCandidates(nil, &candidates, now, limit, top.Parent, top)
	m.mu.Unlock()

	// Work in a write-back tree is no reason to acquire anything outside.
	walksTree = walksTree && (!inTree || isInWriteBackTree(v, top.Parent))
	if up, err := v.Stat(top.Parent); err == nil && walksTree {
		m.lock()
		dirs = m.addCandidates(dirs, &candidates, now, limit, up.Parent, up)
		m.mu.Unlock()
	}

	for budget := scanNamesMax; len(dirs) > 0 && budget > 0 && len(candidates) < limit; dirs = dirs[1:] {
		list, err := m.nextEntries(v, dirs[0], budget, limit-len(candidates))
		if err != nil {
			continue // it is gone
		}
		budget -= len(list)

		children := make([]meta.Inode, 0, len(list))
		for _, e := range list {
			// A file in use would not get write-back caching, so it is left for a later op.
			wanted := e.Inode.Type == meta.Dir || (includeFiles && !(inTree && m.isInUse(e.Inode.Ino)))
			if wanted && e.Inode.Ino != dir {
				children = append(children, e.Inode)
			}
		}

		m.lock()
		dirs = m.addCandidates(dirs, &candidates, now, limit, dirs[0], children...)
		m.mu.Unlock()
	}
	return candidates
}

// nextEntries returns the entries of dir, if it has fewer than budget. Otherwise it returns the next few that are
// wanted. Programs remove files in the order of their names or inodes, and not in that of the listing, so each part of
// a large directory is equally useful.
func (m *Manager) nextEntries(v *meta.StateView, dir meta.Ino, budget, wanted int) ([]meta.Dentry, error) {
	planner := &m.acquirePlanner
	cursor, continues := planner.searchedUntil[dir]
	if continues {
		if m.countDelegatedIn(dir) >= min(perDirMax, m.opts.DelegatedMax/2) {
			return nil, nil
		}
		budget = min(budget, wanted)
	}

	list, err := v.List(dir, cursor, budget)
	if err != nil || len(list) < budget {
		delete(planner.searchedUntil, dir)
		return list, err
	}

	list = list[:min(len(list), wanted)]
	if planner.searchedUntil == nil || len(planner.searchedUntil) >= trackedMax {
		planner.searchedUntil = map[meta.Ino]meta.DirCursor{}
	}
	planner.searchedUntil[dir] = list[len(list)-1].Cursor
	return list, nil
}

// countDelegatedIn returns how many inodes of dir are delegated to this mount.
func (m *Manager) countDelegatedIn(dir meta.Ino) (count int) {
	m.lock()
	defer m.mu.Unlock()
	for _, held := range m.delegations {
		if held.dir == dir {
			count++
		}
	}
	return count
}

// addCandidates adds to candidates those of the inodes that are not delegated, up to limit. dir is their
// directory. It appends their subdirectories to dirs, for the caller to search next. It skips subdirectories that were
// recalled recently, or that are delegated to another mount.
func (m *Manager) addCandidates(
	dirs []meta.Ino, candidates *[]acquireCandidate, now time.Duration, limit int, dir meta.Ino, inodes ...meta.Inode,
) []meta.Ino {
	for _, st := range inodes {
		if st.Type == meta.Dir {
			ours := st.DelegatedTo == 0 || m.delegations[st.Ino] != nil
			if st.Layout.CommitClose || !ours || !m.acquirePlanner.mayAcquire(st.Ino, now) {
				continue
			}
			dirs = append(dirs, st.Ino)
		}
		// A new delegation would hide from the log that queued ops are late.
		if st.DelegatedTo == 0 && m.lastOpOn[st.Ino] == 0 && len(*candidates) < limit {
			*candidates = append(*candidates, acquireCandidate{st.Ino, dir})
		}
	}
	return dirs
}
