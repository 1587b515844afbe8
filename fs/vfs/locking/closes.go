package locking

import (
	"context"

	"dfs/fs/lock"
	"dfs/fs/meta"
)

// The lock of an open file ends with its last close, but the kernel reports that close only after it has returned. So
// before a lock counts as an obstacle, its holder's mount carries out the closes that have already returned there.

// SetCloseDrain sets a function that waits until Release was called for each close of ino that has returned.
func (m *Manager) SetCloseDrain(drain func(ctx context.Context, ino meta.Ino)) {
	m.closeDrain.Store(&drain)
}

// DrainCloses waits until the closes of ino that have returned on this mount have ended their locks.
func (m *Manager) DrainCloses(ctx context.Context, ino meta.Ino) {
	ctx, cancel := context.WithTimeout(ctx, m.mount.Stretch(lockRecallTimeout))
	defer cancel()
	if drain := m.closeDrain.Load(); drain != nil {
		(*drain)(ctx, ino)
	}
	for _, done := range m.pendingUnlocksOf(ino) {
		_ = awaitSignal(ctx, done) // after a time-out the lock still counts
	}
}

// pendingUnlocksOf returns the done channels of a file's pendingUnlocks.
func (reg *lockRegistry) pendingUnlocksOf(ino meta.Ino) (signals []chan struct{}) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for h, u := range reg.unlocksInFlight {
		if h.ino == ino {
			signals = append(signals, u.done)
		}
	}
	return signals
}

// blockersAfterCloses is blockers, but the first lock of the result has outlasted DrainCloses, or its mount does not
// answer.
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

func (m *Manager) drainClosesOf(ctx context.Context, session uint64, ino meta.Ino) (answered bool) {
	if session == m.mount.Session() {
		m.DrainCloses(ctx, ino)
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, m.mount.Stretch(lockRecallTimeout))
	defer cancel()
	return m.opts.DrainCloses != nil && m.opts.DrainCloses(ctx, session, ino) == nil
}
