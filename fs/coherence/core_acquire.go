package coherence

import "dfs/fs/meta"

// When another mount acquires a directory (fs/delegate), its later changes there cause no notifies. So this
// mount's kernel must first drop all cached names of the directory, including names that are cached as absent. The
// daemon has no list of these names, so it uses two steps:
//
// First it invalidates a name that cannot exist (InvalNames). That notify waits for the directory's lock, so afterwards
// no reply with a name is on its way.
//
// Then it waits until the names time out. This step is skipped if no name of the directory was answered recently, which
// is the usual case.
//
// Long names stay. The kernel asks for the directory's attributes before it uses one, and that recalls the delegation.
// The holder's changes of these names do cause notifies (outdatesLongName), for which the recall waits.

// allNames is the object that stands for all names of a directory. It changes when another mount acquires the
// directory. Only IsClean uses it.
func allNames(dir meta.Ino) CachedObject { return CachedObject{kind: kindAllNames, ino: dir} }

// addAcquired records that a mount has got the delegation of existing inodes (meta.AcquireDelegations). It marks the
// inodes as changed, so that the delegation is released only after all earlier changes of them.
func (m *Core) addAcquired(pending *pendingChange, acquired []meta.AcquiredInode, own bool) {
	pending.acquires = true
	for _, inode := range acquired {
		pending.objects = append(pending.objects, Attr(inode.Ino))
		if inode.Dir {
			pending.objects = append(pending.objects, List(inode.Ino), allNames(inode.Ino))
		} else {
			pending.objects = append(pending.objects, Bytes(inode.Ino))
		}
		if own {
			continue
		}
		m.queueNotify(pending, Notify{Kind: InvalBytes, Ino: inode.Ino})
		if inode.Dir {
			m.queueNotify(pending, Notify{Kind: InvalNames, Ino: inode.Ino})
		} else {
			pending.staleFiles = append(pending.staleFiles, inode.Ino)
		}
	}
}

// isBeingAcquired reports whether the log entry that acquired one of the inodes is not released yet. Some kernel may
// then still have the inode cached, so the holder's changes of it need notifies like any others.
func (m *Core) isBeingAcquired(inos []meta.Ino) bool {
	for _, ino := range inos {
		for _, i := range m.objects[Attr(ino)] {
			if m.changes[i].acquires {
				return true
			}
		}
	}
	return false
}

// namesBarrierDone handles an InvalNames notify that has returned. It returns true if the kernel has no cached name of
// the directory. Otherwise n is done when Tick finds that the names have timed out.
func (m *Core) namesBarrierDone(n *pendingNotify) (done bool) {
	d := m.dirs[n.Ino]
	n.returned = !n.obsolete && (d.validUntil != 0 || d.lateUntil != 0)
	return !n.returned
}
