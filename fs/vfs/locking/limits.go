package locking

import (
	"errors"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// splitLocksMax is the most by which one request increases the number of locks: it may split a range in three.
const splitLocksMax = 2

// ReachedLimit describes a limit on locks that has refused a request.
type ReachedLimit struct {
	File meta.Ino // the file that has meta.FileLocksMax locks; 0: the mount has meta.SessionLocksMax

	// The process with the most locks under that limit, which is often not the one that was refused.
	Session uint64
	PID     uint32
	Locks   int // including its waiting requests
}

// reportLimit calls Options.LimitReached if err says that a change of the locks on ino has exceeded a limit.
func (m *Manager) reportLimit(ino meta.Ino, err error) {
	if !errors.Is(err, fault.TooManyLocks) || m.opts.LimitReached == nil {
		return
	}

	var largest ReachedLimit
	counts := map[ReachedLimit]int{}
	count := func(file meta.Ino, session uint64, l lock.Lock) {
		holder := ReachedLimit{File: file, Session: session, PID: l.PID}
		counts[holder]++
		if counts[holder] > largest.Locks {
			largest = holder
			largest.Locks = counts[holder]
		}
	}

	if t, err := m.Table(ino); err == nil && t.Len()+splitLocksMax > meta.FileLocksMax {
		for _, l := range t.Held {
			count(ino, l.Owner.Session, l)
		}
		for _, w := range t.Waits {
			count(ino, w.Owner.Session, w.Lock)
		}
	} else {
		session := m.mount.Session()
		for _, l := range m.heldAndRequested() {
			count(0, session, l)
		}
	}
	m.opts.LimitReached(largest)
}

// heldAndRequested returns all locks that programs of this mount hold or wait for.
func (reg *lockRegistry) heldAndRequested() (locks []lock.Lock) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, owners := range reg.ownersByFile {
		for _, owner := range owners {
			locks = append(locks, owner.table.Held...)
		}
	}
	for _, req := range reg.requests {
		locks = append(locks, req.lock)
	}
	return locks
}
