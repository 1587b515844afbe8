package locking

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Programs may count on locks that the log does not have. Their session may have ended while the machine slept, or the
// mount may have granted them while it was cut off (offline.go). Then all locks of the mount are unconfirmed, until
// meta.RegainLocks has entered them in the log or has failed. Meanwhile requests for locks wait, and so do reads and
// commits that may depend on the locks. It is all or none for each group of files (reclaim_groups.go).

// SessionHistory answers what a mount must know to reclaim its locks.
type SessionHistory interface {
	// SessionEnd returns the log index at which a session ended, and whether its silence was the reason. It returns
	// 0 and false for a session that is forgotten.
	SessionEnd(session uint64) (index uint64, silent bool, err error)
	// CanReclaim reports whether the state records who has locked a file last, which meta.RegainLocks checks.
	CanReclaim() bool
}

// unconfirmedLocks says why the locks of a mount are unconfirmed. lockRegistry.mu guards it.
type unconfirmedLocks struct {
	endedSessions []uint64             // sessions that have ended since the log had the locks
	lockedOffline map[meta.Ino]uint64  // files that were locked while cut off, and the index of the state at that time
	writers       map[Handle]*OpenFile // the handles that could write at the beginning; never changed
	writtenFiles  []meta.Ino           // their files
	generation    int                  // counts the additions to endedSessions and lockedOffline
	decided       chan struct{}        // closed when each lock is reclaimed or lost
}

// markUnconfirmedLocked makes the locks unconfirmed, if they are not yet. The caller must add the reason to the result:
// an ended session, or a file that was locked offline.
func (reg *lockRegistry) markUnconfirmedLocked(writers map[Handle]*OpenFile) *unconfirmedLocks {
	u := reg.unconfirmed.Load()
	if u == nil {
		u = &unconfirmedLocks{lockedOffline: map[meta.Ino]uint64{}, writers: writers, decided: make(chan struct{})}
		for _, h := range writers {
			u.writtenFiles = append(u.writtenFiles, h.Ino)
		}
		reg.unconfirmed.Store(u)
	}
	u.generation++
	return u
}

// endUnconfirmedLocked records that each lock is reclaimed or lost, and lets the waiting calls go on.
func (reg *lockRegistry) endUnconfirmedLocked() {
	if u := reg.unconfirmed.Swap(nil); u != nil {
		close(u.decided)
	}
}

// SessionEnded tells the Manager that a session of this mount has ended, and its locks with it. They become
// unconfirmed, or are revoked if they cannot be reclaimed. It does not block, and may be repeated.
func (m *Manager) SessionEnded(session uint64) {
	if m.opts.History == nil {
		m.RevokeAll()
		return
	}
	m.reservations.forgetAll()

	writers := m.mount.Writers()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restartRequestsLocked()
	if len(m.ownersByFile) > 0 {
		u := m.markUnconfirmedLocked(writers)
		u.endedSessions = slices.Compact(append(u.endedSessions, session))
	}
}

// awaitConfirmed returns when the locks are no longer unconfirmed. They may be lost then.
func (m *Manager) awaitConfirmed(ctx context.Context) error {
	u := m.unconfirmed.Load()
	if u == nil {
		return nil
	}

	tick := clock.NewAlignedTicker(ctx, statePollInterval)
	defer tick.Stop()
	for {
		if err := m.mount.CutOff(); err != nil {
			return err
		}
		select {
		case <-u.decided:
			return nil
		case <-tick.C:
		case <-ctx.Done():
			return fault.WrapKind("wait for locks", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// Confirmed reports whether the log has all locks on which programs count.
func (m *Manager) Confirmed() bool { return m.unconfirmed.Load() == nil }

// AwaitReclaim waits while unconfirmed locks may protect the unflushed bytes of a file. The locks may be lost then, and
// the bytes with them.
func (m *Manager) AwaitReclaim(ctx context.Context, ino meta.Ino) error {
	if !m.unconfirmedProtects(ino) {
		return nil
	}
	return m.awaitConfirmed(ctx)
}

// unconfirmedProtects reports whether unconfirmed locks may protect the unflushed bytes of a file.
func (reg *lockRegistry) unconfirmedProtects(ino meta.Ino) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	u := reg.unconfirmed.Load()
	return u != nil && (len(reg.ownersByFile[ino]) > 0 || slices.Contains(u.writtenFiles, ino))
}

// reclaimAttempt is one try to reclaim the locks. It has the op that asks for all of them, and a copy of
// unconfirmedLocks from its beginning.
type reclaimAttempt struct {
	meta.RegainLocks
	endedSessions []uint64
	generation    int
	writers       map[Handle]*OpenFile
	owners        []reclaimOwner
	revocation    Revocation // the locks that it has given up so far
}

// reclaimOwner describes an ownerState at the beginning of an attempt.
type reclaimOwner struct {
	ino        meta.Ino
	handles    []Handle
	lockerPIDs []uint32 // the processes that have taken its locks
}

// Revocation names the files whose locks a mount could not reclaim.
type Revocation struct {
	Files []meta.Ino
	Why   error // the first reason; nil if no lock was lost
}

// newReclaimAttempt returns an attempt for all unconfirmed locks, or false if there are none. Its op also lists the
// files that were open for writing, because a lock may have protected them.
func (reg *lockRegistry) newReclaimAttempt() (attempt reclaimAttempt, ok bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	u := reg.unconfirmed.Load()
	if u == nil {
		return attempt, false
	}
	if len(reg.ownersByFile) == 0 || len(u.endedSessions)+len(u.lockedOffline) == 0 {
		reg.endUnconfirmedLocked()
		return attempt, false
	}

	attempt.Since = math.MaxUint64
	attempt.endedSessions = slices.Clone(u.endedSessions)
	attempt.generation = u.generation
	attempt.writers = u.writers
	for _, index := range u.lockedOffline {
		attempt.Since = min(attempt.Since, index)
	}

	inos := slices.AppendSeq(slices.Clone(u.writtenFiles), maps.Keys(reg.ownersByFile))
	slices.Sort(inos)
	for _, ino := range slices.Compact(inos) {
		file := meta.FileLocks{Ino: ino}
		for _, state := range reg.ownersByFile[ino] {
			file.Held = append(file.Held, state.table.Held...)
			state.inLog = true
			owner := reclaimOwner{ino: ino, handles: slices.Collect(maps.Keys(state.handles))}
			for _, l := range state.table.Held {
				owner.lockerPIDs = append(owner.lockerPIDs, l.PID)
			}
			attempt.owners = append(attempt.owners, owner)
		}
		attempt.Files = append(attempt.Files, file)
	}

	return attempt, true
}

// Reclaim tries to enter the unconfirmed locks in the log, and revokes and returns those that the log refuses. Call it
// regularly, from one goroutine, while the session is open. If the log does not answer, the remaining locks stay
// unconfirmed.
func (m *Manager) Reclaim(ctx context.Context) Revocation {
	if m.unconfirmed.Load() == nil || m.mount.CutOff() != nil {
		return Revocation{}
	}

	attempt, ok := m.newReclaimAttempt()
	if !ok {
		return Revocation{}
	}

	if err := m.runReclaim(ctx, &attempt); err != nil {
		m.mount.Log.Info("cannot regain the locks yet", "err", err)
		return attempt.revocation
	}
	if attempt.revocation.Why == nil {
		m.mount.Log.Info("regained the locks of this machine's programs", "files", len(attempt.Files))
	}

	// If a session has ended or a file was locked offline meanwhile, this attempt has not covered that.
	m.mu.Lock()
	defer m.mu.Unlock()
	if u := m.unconfirmed.Load(); u != nil && u.generation == attempt.generation {
		m.endUnconfirmedLocked()
	}
	return attempt.revocation
}

// runReclaim carries out an attempt, after it has found the index since which the log has lacked the locks. If it
// returns nil, each lock is reclaimed or lost.
func (m *Manager) runReclaim(ctx context.Context, attempt *reclaimAttempt) error {
	evicted := false
	for i, session := range attempt.endedSessions {
		index, silent, err := m.opts.History.SessionEnd(session)
		if err != nil {
			return err
		}
		if i > 0 && index == 0 {
			continue // it was never opened
		}
		// A waiting request gets its lock in the very entry that ends the session.
		attempt.Since = min(attempt.Since, max(index, 1)-1)
		evicted = evicted || !silent
	}

	if evicted {
		reason := fault.New("regain locks", fault.Locked,
			"the session was evicted, or ended long ago or before an update")
		m.revokeGroup(attempt, attempt.Files, reason)
		return nil
	}

	for _, k := range m.reservations.keys() {
		if err := m.reservations.handOver(ctx, k); err != nil {
			return err
		}
	}
	if err := m.sendUnlocks(ctx); err != nil {
		return err
	}

	if err := m.proposeReclaim(ctx, attempt.Since, attempt.Files); !cannotReclaim(err) {
		return err
	}

	// The log refused the locks as a whole, so each group gets its own chance.
	groups, unprotected := m.groupFiles(attempt)
	m.failStaleWriters(unprotected, attempt.Since)
	return m.reclaimGroups(ctx, attempt, groups)
}

// reclaimGroups reclaims or revokes each group. It finds the lost ones by bisection, so that many intact ones need few
// ops.
func (m *Manager) reclaimGroups(ctx context.Context, attempt *reclaimAttempt, groups [][]meta.FileLocks) error {
	err := m.proposeReclaim(ctx, attempt.Since, groups...)
	if !cannotReclaim(err) {
		return err
	}
	if len(groups) <= 1 {
		m.revokeGroup(attempt, slices.Concat(groups...), err)
		return nil
	}

	half := len(groups) / 2
	if err := m.reclaimGroups(ctx, attempt, groups[:half]); err != nil {
		return err
	}
	return m.reclaimGroups(ctx, attempt, groups[half:])
}

// proposeReclaim asks the log for the locks of the given groups: for all of them or none. The log refuses if another
// mount has used one of their files after the index since.
func (m *Manager) proposeReclaim(ctx context.Context, since uint64, groups ...[]meta.FileLocks) error {
	files := slices.DeleteFunc(slices.Concat(groups...), func(f meta.FileLocks) bool { return m.wasTemporary(f.Ino) })
	if len(files) > meta.RegainMax {
		return fault.New("regain locks", fault.TooManyLocks, "%d files are locked or open for writing", len(files))
	}
	_, err := m.mount.ApplyUnder(ctx, m.mount.Session(), meta.RegainLocks{Since: since, Files: files})
	return err
}

// cannotReclaim reports whether an error of proposeReclaim is final.
func cannotReclaim(err error) bool {
	return isRefusal(err) || errors.Is(err, fault.TooBig) || errors.Is(err, fault.Permission)
}

// revokeGroup revokes the locks on files, fails the writers of those that others have changed, and records the loss in
// the attempt.
func (m *Manager) revokeGroup(attempt *reclaimAttempt, files []meta.FileLocks, reason error) {
	attempt.revocation.Why = cmp.Or(attempt.revocation.Why, reason)
	for _, file := range files {
		if len(file.Held) > 0 {
			attempt.revocation.Files = append(attempt.revocation.Files, file.Ino)
		}
	}
	m.revoke(inFiles(files), attempt.Since)
	m.failStaleWriters(files, attempt.Since)
}

// inFiles returns a function that reports whether an inode is one of files.
func inFiles(files []meta.FileLocks) func(meta.Ino) bool {
	listed := map[meta.Ino]bool{}
	for _, file := range files {
		listed[file.Ino] = true
	}
	return func(ino meta.Ino) bool { return listed[ino] }
}

// wasTemporary reports whether a file had no name before the absence, and was deleted because the session ended.
func (m *Manager) wasTemporary(ino meta.Ino) bool {
	return m.mount.Status(ino).Unlinked && m.mount.Gone(ino)
}

// failStaleWriters fails the handles through which programs would overwrite bytes that another mount has written to one
// of files after the index since. A lock may have protected such a file, as those of SQLite protect its write-ahead
// log. But it may also be a document, so its unflushed bytes go into a conflict copy.
func (m *Manager) failStaleWriters(files []meta.FileLocks, since uint64) {
	listed := inFiles(files)
	for id, h := range m.mount.Writers() {
		var st meta.Inode
		err := m.mount.Newest(func(v meta.View) (err error) {
			st, err = v.Stat(h.Ino)
			return err
		})

		own := m.mount.OwnSession(st.Writer)
		// A handle that only appends overwrites nothing, and so keeps working.
		if err == nil && !own && st.DataGen > since && listed(st.Ino) && h.Overwrites.Load() {
			m.mount.Log.Warn("an open file fails: another machine has changed it during an absence", "ino", st.Ino)
			m.buffers.FailHandles([]Handle{id})
			m.buffers.DivertUnflushed(st.Ino)
		}
	}
}

// RevokeAll gives up all locks. Their handles fail from now on, and their files lose their unclosed bytes.
func (m *Manager) RevokeAll() {
	m.revoke(func(meta.Ino) bool { return true }, m.fences.now().index)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endUnconfirmedLocked()
}

// revoke is RevokeAll for the selected files, whose locks have lasted until the index since. It also fences their
// holders, and queues unlocks in case the log still has some of the locks.
func (m *Manager) revoke(selected func(meta.Ino) bool, since uint64) {
	for _, k := range m.reservations.keys() {
		if selected(k.ino) {
			m.queueUnlock(unreserveOp(k))
			m.reservations.forget(k)
		}
	}

	handlesToFail := m.invalidateMaps(selected)
	filesToDrop := slices.Collect(maps.Keys(handlesToFail))
	var newFences []*lostLockFence
	m.mu.Lock()
	for _, req := range m.requests { // first, or an unlock below could grant one
		m.queuedUnlocks = append(m.queuedUnlocks, meta.Unlock{Ino: req.ino, Owner: req.lock.Owner.ID, Cancel: req.id})
	}
	m.restartRequestsLocked()
	for ino, owners := range m.ownersByFile {
		if !selected(ino) {
			continue
		}
		for key, owner := range owners {
			handlesToFail[ino] = slices.AppendSeq(handlesToFail[ino], maps.Keys(owner.handles))
			newFences = append(newFences, m.fences.addFences(ino, owner, since)...)
			// An owner that has locked only offline has written nothing under its locks.
			if owner.lockedWhileWritable {
				filesToDrop = append(filesToDrop, ino)
			}
			// The session may live, and have some of the locks.
			m.queuedUnlocks = append(m.queuedUnlocks,
				meta.Unlock{Ino: ino, Owner: key.id, Whole: key.whole, End: lock.EndOfAll})
		}
	}
	m.mu.Unlock()

	// FailHandles and DropUnclosed must be called without the mutex; see BufferControl.
	for _, handles := range handlesToFail {
		m.buffers.FailHandles(handles)
	}
	for _, ino := range filesToDrop {
		m.buffers.DropUnclosed(ino)
	}
	m.fences.stopWriters(newFences)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.restartRequestsLocked()
	for ino := range handlesToFail {
		for _, owner := range m.ownersByFile[ino] {
			m.unrecordOwner(owner)
		}
		delete(m.ownersByFile, ino)
		delete(m.dataFiles, ino)
		m.lockedDirs.setLocked(ino, false)
	}
}
