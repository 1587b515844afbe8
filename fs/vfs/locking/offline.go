package locking

import (
	"errors"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A mount that is cut off and read-only grants shared locks by itself ("offline"), because databases take one for every
// query. The log lacks these locks, so they are unconfirmed until the mount is back (reclaim.go).

// grantsOffline reports whether this mount now grants shared locks by itself.
func (m *Manager) grantsOffline() bool { return m.grantsOfflineAfter(m.mount.CutOff()) }

// grantsOfflineAfter reports whether a shared lock is granted offline after its request has failed with err. That
// requires a read-only mount that can later reclaim the lock.
func (m *Manager) grantsOfflineAfter(err error) bool {
	return errors.Is(err, fault.ReadOnly) && m.opts.History != nil && m.opts.History.CanReclaim()
}

// blockersOffline returns the locks that conflict with l: those of programs here, and the last known ones of other
// mounts. It also returns the log index of the state that it has read.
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
	// The requests were restarted meanwhile, so the owner may no longer be registered.
	if req.epoch != m.epoch {
		return errRetryLock
	}

	if u := m.markUnconfirmedLocked(writers); u.lockedOffline[req.ino] == 0 {
		u.lockedOffline[req.ino] = index
	}
	// Record the lock under the same mutex, so that no attempt to reclaim the locks lacks it.
	m.ownersByFile[req.ino][ownerKey{req.lock.Owner.ID, req.lock.Whole}].recordGrant(req.lock)
	return nil
}

// forgetIfAllQueued forgets an owner whose program has given up all its locks, although their unlocks still wait in the
// queue. The caller must have flushed its bytes.
func (reg *lockRegistry) forgetIfAllQueued(ino meta.Ino, owner ownerKey) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if holder := reg.ownersByFile[ino][owner]; holder != nil && holder.table.Empty() {
		holder.holdsLocks = false
		reg.forgetIfIdle(ino, owner)
	}
}
