package locking

import (
	"context"

	"dfs/fs/lock"
	"dfs/fs/meta"
)

// The lock of an open file ends with its last close, but the kernel reports that close only after it has returned to
// the program. So before a lock counts as an obstacle, its holder's mount drains the closes: it carries out those that
// have already returned there.

// SetCloseDrain sets the function with which DrainCloses waits for the kernel. It must return when Release has been
// called for each close of ino that has returned to its program.
func (m *Manager) SetCloseDrain(drain func(ctx context.Context, ino meta.Ino)) {
	m.closeDrain.Store(&drain)
}

// DrainCloses waits until the closes of ino that have returned on this mount have ended their locks. It also
// carries out the unlock of a directory, which the kernel never reports.
func (m *Manager) DrainCloses(ctx context.Context, ino meta.Ino) {
	ctx, cancel := context.WithTimeout(ctx, m.mount.Stretch(lockRecallTimeout))
	defer cancel()
	if drain := m.closeDrain.Load(); drain != nil {
		(*drain)(ctx, ino)
	}
	m.endUnusedClusterLock(ino)
	for _, done := range m.pendingUnlocksOf(func(file meta.Ino) bool { return file == ino }) {
		_ = awaitSignal(ctx, done) // after a time-out the lock still counts
	}
}

// AwaitUnlocks waits for the unlocks that are running in the background. The next daemon would give their locks up
// before it has the mapped pages that they protect.
func (m *Manager) AwaitUnlocks(ctx context.Context) error {
	for _, done := range m.pendingUnlocksOf(func(meta.Ino) bool { return true }) {
		if err := awaitSignal(ctx, done); err != nil {
			return err
		}
	}
	return nil
}

// pendingUnlocksOf returns a channel for each owner with running unlocks of a selected file. It is closed when they
// have ended.
func (reg *lockRegistry) pendingUnlocksOf(selected func(meta.Ino) bool) (signals []chan struct{}) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for h, u := range reg.unlocksInFlight {
		if selected(h.ino) {
			signals = append(signals, u.done)
		}
	}
	return signals
}

// blockersAfterCloses returns the locks that conflict with l, like blockers. It first drains the closes on the mount of
// the first lock in the result, so that this lock is really held. There are two exceptions: the lock is a reservation,
// or its mount does not answer.
func (m *Manager) blockersAfterCloses(ctx context.Context, ino meta.Ino, l lock.Lock) ([]lock.Lock, error) {
	for drainedSessions := map[uint64]bool{}; ; {
		blockers, err := m.blockers(ctx, ino, l)
		if err != nil || len(blockers) == 0 {
			return blockers, err
		}

		owner := blockers[0].Owner
		if drainedSessions[owner.Session] || owner.ID == lock.Reservation || !m.drainClosesOf(ctx, owner.Session, ino) {
			return blockers, nil
		}
		drainedSessions[owner.Session] = true
	}
}

// drainClosesOf runs DrainCloses on the mount with the given session, and reports whether that mount has answered.
func (m *Manager) drainClosesOf(ctx context.Context, session uint64, ino meta.Ino) (answered bool) {
	if session == m.mount.Session() {
		m.DrainCloses(ctx, ino)
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, m.mount.Stretch(lockRecallTimeout))
	defer cancel()
	return m.opts.DrainCloses != nil && m.opts.DrainCloses(ctx, session, ino) == nil
}
