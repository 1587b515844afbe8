package locking

import (
	"errors"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A mount that is cut off and read-only grants shared locks by itself, because databases take one for every query. They
// are unconfirmed until the mount is back (reclaim.go).

// grantsOffline reports whether this mount now grants shared locks by itself.
func (m *Manager) grantsOffline() bool { return m.grantsOfflineAfter(m.mount.CutOff()) }

// grantsOfflineAfter is grantsOffline for a request that the log cannot get because of err.
func (m *Manager) grantsOfflineAfter(err error) bool {
	return errors.Is(err, fault.ReadOnly) && m.opts.History != nil && m.opts.History.CanReclaim()
}

// blockersOffline returns the locks that conflict with l: those of programs here, and the last known ones of other
// mounts. It also returns the index of that knowledge.
func (m *Manager) blockersOffline(ino meta.Ino, l lock.Lock) (list []lock.Lock, index uint64, err error) {
	var table lock.Table
	err = m.mount.Newest(func(v meta.View) (err error) {
		index = v.Index()
		table, err = v.Locks(ino)
		return err
	})

	// The log may lack or still have locks of this mount, so the registry's take their place.
	table.Held = slices.DeleteFunc(table.Held, func(l lock.Lock) bool {
		return m.mount.OwnSession(l.Owner.Session)
	})

	// A process number means nothing on another machine.
	for i := range table.Held {
		table.Held[i].PID = 0
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, owner := range m.ownersByFile[ino] {
		table.Held = append(table.Held, owner.table.Held...)
	}
	l.Owner.Session = 0
	return table.Blockers(l), index, err
}

// lockOffline grants a shared lock without the log. It never waits, because the holder of a lock may be out of reach.
func (m *Manager) lockOffline(req *lockRequest) error {
	blockers, index, err := m.blockersOffline(req.ino, req.lock)
	if err != nil {
		return err
	}
	if len(blockers) > 0 {
		return fault.New("vfs lock", fault.Locked, "inode %d", req.ino)
	}

	writers := m.mount.Writers()
	m.mu.Lock()
	defer m.mu.Unlock()
	if req.epoch != m.epoch {
		return errRetryLock
	}

	if u := m.markUnconfirmedLocked(writers); u.lockedOffline[req.ino] == 0 {
		u.lockedOffline[req.ino] = index
	}
	// now, so that no attempt lacks it
	m.ownersByFile[req.ino][ownerKey{req.lock.Owner.ID, req.lock.Whole}].recordGrant(req.lock)
	return nil
}

// forgetIfAllQueued forgets an owner if all its locks have an unlock in the queue. Its bytes must be flushed.
func (reg *lockRegistry) forgetIfAllQueued(ino meta.Ino, owner ownerKey) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if holder := reg.ownersByFile[ino][owner]; holder != nil && holder.table.Empty() {
		holder.holdsLocks = false
		reg.forgetIfIdle(ino, owner)
	}
}
