package coherence

import (
	"time"

	"dfs/fs/meta"
)

// A directory is contended if a name notify had to wait there for a request of this mount: two mounts change it at the
// same time. This mount then delays the other mount's change until the cached names of the directory have timed out. To
// pay that only once, the kernel caches no names in a contended directory. Then the notify has nothing to drop, and a
// change need not wait for it.
//
// A directory that this mount only reads is never contended, however often others change it. Its notifies get the lock.

// contendedFor is how long a directory stays contended after its last conflict. It is much longer than a request takes,
// because a request that read a name before a conflict must still find the directory contended when it asks for a
// validity.
const contendedFor = 5 * time.Second

func (d *kernelDir) isContended() bool { return d.conflict || d.contendedUntil != 0 }

// ageContention counts the time since the last conflict.
func (d *kernelDir) ageContention(now time.Duration) {
	switch {
	case d.conflict:
		d.conflict = false
		d.contendedUntil = now + contendedFor
	case now > d.contendedUntil:
		d.contendedUntil = 0
	}
}

// MayCacheNames reports whether a reply may allow the kernel to cache a name in the directory. Ask after the name was
// read, and call RecordCachedName before any other method.
func (m *Core) MayCacheNames(ino meta.Ino) bool {
	// A pending notify may have to wait until the cached names time out. Another name would prolong that wait.
	d := m.dirs[ino]
	return d == nil || (d.pendingNotifies == 0 && !d.isContended() && !d.closed)
}

// isUncached reports whether the kernel has no valid name in the directory, and gets none from a reply on its way.
func (m *Core) isUncached(ino meta.Ino) bool {
	d := m.dirs[ino]
	return d != nil && d.isContended() && d.validUntil == 0 && !d.hasLateNames()
}

// skipUncached marks the directories in which notifies are blocked (see Hold) as contended, and stops waiting for the
// notifies that have nothing to drop. They are still sent, so that the kernel lets go of removed files.
func (m *Core) skipUncached() (skipped bool) {
	var needless []*pendingNotify
	for _, n := range m.notifies {
		if d := m.dirs[n.Ino]; n.Kind.needsDirLock() && !n.obsolete && d.lockHolders > 0 {
			d.conflict = true
			if m.isUncached(n.Ino) {
				needless = append(needless, n)
			}
		}
	}
	for _, n := range sortedByID(needless) {
		m.abandonNotify(n)
	}
	return len(needless) > 0
}
