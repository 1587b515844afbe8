package coherence

import "dfs/fs/meta"

// A local rename can race with another mount's rename of the same inode (Kernel.NoteRenamed). The kernel holds the lock
// of the old directory from its look-up of the old name until that of the new one. So no rename is between these
// look-ups if the notify that dropped the old name got that lock, and no look-up has found the name since. The remote
// rename is then settled, and look-ups of its new name need no special answer.
//
// Only renames of directories are settled. A file may also have been found under another of its names.

// oldName is the name that a directory has lost in a pending change of another mount.
type oldName struct {
	inos        []meta.Ino // the directories that were moved from it
	wasDropped  bool       // the kernel has dropped it under the lock of its parent
	wasAnswered bool       // a look-up may have found it since the change began
}

// addRenames records the old names of the directories that another mount has renamed.
func (p *pendingChange) addRenames(events []meta.FileChangeEvent) {
	for _, e := range events {
		if e.Kind != meta.EventRename || e.Type != meta.Dir {
			continue
		}
		if p.oldNames == nil {
			p.oldNames = map[CachedObject]*oldName{}
		}

		obj := Entry(e.From.Dir, e.From.Name)
		if p.oldNames[obj] == nil {
			p.oldNames[obj] = &oldName{}
		}
		p.oldNames[obj].inos = append(p.oldNames[obj].inos, e.Ino)
	}
}

// NameDropped reports that an InvalEntry has found its name in the kernel's cache, and has therefore locked the
// directory. Call it before NotifyDone.
func (m *Core) NameDropped(id uint64) {
	if n := m.notifies[id]; n != nil {
		if name := n.change.oldNames[Entry(n.Ino, n.Name)]; name != nil {
			name.wasDropped = true
		}
	}
}

// noteOldAnswer records that a request about obj is answered from the state before its pending changes.
func (m *Core) noteOldAnswer(obj CachedObject) {
	for _, i := range m.objects[obj] {
		if name := m.changes[i].oldNames[obj]; name != nil {
			name.wasAnswered = true
		}
	}
}

// settleRenames decides on the renames of a change that is applied and acknowledged.
func (m *Core) settleRenames(pending *pendingChange) {
	for _, name := range pending.oldNames {
		if name.wasDropped && !name.wasAnswered {
			m.settledRenames = append(m.settledRenames, name.inos...)
		}
	}
	pending.oldNames = nil
}

// TakeSettledRenames returns the inode of each rename that was settled since the last call.
func (m *Core) TakeSettledRenames() []meta.Ino {
	settled := m.settledRenames
	m.settledRenames = nil
	return settled
}
