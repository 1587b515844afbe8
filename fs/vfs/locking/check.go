package locking

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/procstat"
)

// The mount calls these checks for the calls of programs that need no op of their own. Each check may wait while the
// locks are unconfirmed (reclaim.go), and returns fault.Ended if the call depends on a lost lock. Every write is
// checked, so CheckWrite and CheckChange take no mutex and allocate nothing until a program here has asked for an
// exclusive lock.

// CheckOpen returns nil if the caller may open a file for writing. It returns fault.Locked if the caller and another
// mount have both locked one of the file's directories.
func (m *Manager) CheckOpen(ctx context.Context, ino meta.Ino) error {
	err := m.fences.admit(ctx, fencedChange{ino: ino, onlyOpens: true})
	if err != nil || m.openDirs.isEmpty() {
		return err
	}

	dirs, err := m.dirsOf(ino)
	for i := 0; i < len(dirs) && err == nil; i++ {
		err = m.checkDirFlock(ctx, dirs[i])
	}
	return err
}

// CheckChange returns nil if the caller may change an inode.
func (m *Manager) CheckChange(ctx context.Context, ino meta.Ino) error {
	return m.fences.admit(ctx, fencedChange{ino: ino})
}

// SkipsTruncation reports whether an open of st must ignore O_TRUNC. That is so if st is empty, and the caller is
// fenced for a lost lock on this very file. Scripts open their lock file with O_TRUNC before they take the lock anew,
// and the fence would refuse the truncation.
func (m *Manager) SkipsTruncation(ctx context.Context, st meta.Inode) bool {
	return st.Size == 0 && m.fences.inUse.Load() && slices.ContainsFunc(m.fences.list(), func(f *lostLockFence) bool {
		return f.ino == st.Ino && m.fences.covers(f, m.mount.Thread(ctx))
	})
}

// CheckWrite is CheckChange for a change of bytes through h.
func (m *Manager) CheckWrite(ctx context.Context, h *OpenFile) error {
	if m.fences.inUse.Load() && h.writerPID.Load() == 0 {
		h.writerPID.Store(procstat.ProcessOf(m.mount.Thread(ctx)))
	}
	return m.fences.admit(ctx, fencedChange{ino: h.Ino})
}

// CheckMappedWrite is CheckChange for mapped pages. The kernel names no thread for them, so they count as the opener's.
func (m *Manager) CheckMappedWrite(ctx context.Context, id Handle) error {
	h, err := m.mount.OpenFile(id)
	if err != nil || h.IsDir {
		return err
	}
	return m.fences.admitFor(ctx, cmp.Or(h.writerPID.Load(), h.Opener), fencedChange{ino: h.Ino})
}

// CheckRead returns nil if a read through h may return the bytes of st. It fails if h has lost a lock.
func (m *Manager) CheckRead(ctx context.Context, h *OpenFile, st *meta.Inode) error {
	if m.unconfirmed.Load() != nil {
		m.mu.Lock()
		unconfirmed := m.unconfirmed.Load()

		// The read waits if the file is locked here, and its bytes may be those of the lock's next holder. That is
		// possible if a session has ended, or if the lock was granted offline and the file has changed since.
		mustWait := unconfirmed != nil && len(m.ownersByFile[st.Ino]) > 0 &&
			st.DataGen > unconfirmed.lockedOffline[st.Ino] &&
			(len(unconfirmed.endedSessions) > 0 || unconfirmed.lockedOffline[st.Ino] > 0)
		m.mu.Unlock()
		if mustWait {
			if err := m.awaitConfirmed(ctx); err != nil {
				return fault.WrapKind("vfs read", fault.CutOff, err)
			}
		}
	}

	if h.Health.Failed() {
		return RevokedError(st.Ino)
	}
	return nil
}

// CheckAck returns nil if a close or fsync that has waited for the log may report success for the bytes of h's file.
// Reaching the log is not enough: a queued commit also gets there after the end of its session, when the lock's next
// holder has gone on without it.
func (m *Manager) CheckAck(ctx context.Context, h *OpenFile) error {
	wrote := h.Wrote.Load()
	if wrote {
		if err := m.AwaitReclaim(ctx, h.Ino); err != nil {
			return err
		}
	}
	if wrote && h.Health.Failed() {
		return RevokedError(h.Ino)
	}

	return m.fences.admit(ctx, fencedChange{ino: h.Ino, onlyAcknowledges: true})
}

// RevokedError returns the error of a call through a handle that has lost locks or written bytes.
func RevokedError(ino meta.Ino) error {
	return fault.New("vfs lock", fault.Ended, "locks or written bytes of inode %d were lost", ino)
}
