package meta

import (
	"cmp"
	"slices"
	"time"
)

// overwrite saves the old bytes of a file with one name in the trash.
func (m *treeModel) overwrite(ino Ino, at Time) {
	f := m.files[ino]
	if len(f.data) == 0 {
		f.emptiedAt = at
		return
	}
	isRecent := at-cmp.Or(f.emptiedAt, f.createdAt) < Time(time.Minute)
	m.files[m.nextIno] = &modelInode{typ: File, data: slices.Clone(f.data), createdAt: f.createdAt}
	for dir, d := range m.files {
		for name, child := range d.names {
			if child == ino {
				m.addToTrash(NameInDir{dir, name}, m.nextIno, at,
					isRecent && !f.replacedOldFile && !m.spansFullMinute(cmp.Or(f.emptiedAt, f.createdAt), at))
			}
		}
	}

	if !m.inTrash(m.nextIno) {
		delete(m.files, m.nextIno)
	}
	f.emptiedAt = at
	f.replacedOldFile = !isRecent
}

// spansFullMinute reports whether saves are thinned and a new minute of the clock began between from and to.
func (m *treeModel) spansFullMinute(from, to Time) bool {
	return m.thinsSaves && from < to-to%Time(time.Minute)
}

func (f *modelInode) markAsReplacing(old *modelInode, at Time) {
	f.isReplacement = true
	f.replacedOldFile = at-old.createdAt >= Time(time.Minute)
}

// trackReusedName marks an inode as a replacement if its new name e belonged to another file a moment ago.
func (m *treeModel) trackReusedName(e NameInDir, ino Ino, at Time) {
	d, f := m.files[e.Dir], m.files[ino]
	if f.typ == File && d.lastOldUnlink.NameInDir == e && at-d.lastOldUnlink.time < Time(time.Minute) {
		f.isReplacement = true
	}

	var moved *modelInode
	d.vacatedNames = slices.DeleteFunc(d.vacatedNames, func(v modelTrashEntry) bool {
		if v.NameInDir == e && at-v.time <= Time(5*time.Second) {
			moved = m.files[v.ino]
		}
		return v.NameInDir == e
	})
	if moved != nil && moved != f && moved.links > 0 && f.typ == File {
		f.markAsReplacing(moved, at)
	}
}

// markRename follows the rename of an inode. target is 0 if the new name is free.
func (m *treeModel) markRename(op Rename, ino, target Ino) {
	f := m.files[ino]
	if !m.marksSaves || f.typ != File {
		return
	}
	m.trackReusedName(NameInDir{op.NewDir, op.NewName}, ino, op.Time)
	if t := m.files[target]; t != nil && t.typ == File {
		f.markAsReplacing(t, op.Time)
		t.isReplacement = t.isReplacement || op.Flags == RenameExchange
	}
	if d := m.files[op.OldDir]; op.Flags != RenameExchange {
		d.vacatedNames = append(d.vacatedNames,
			modelTrashEntry{NameInDir: NameInDir{op.OldDir, op.OldName}, ino: ino, time: op.Time})
		d.vacatedNames = d.vacatedNames[max(0, len(d.vacatedNames)-4):]
	}
}

// endedSave reports whether the machine has taken op for the end of a save. The model lacks the ctimes to foresee that.
func (w *randomWorkload) endedSave(op Op) bool {
	if _, ok := op.(Unlink); !ok {
		return false
	}
	entries := w.trashEntries()
	return len(entries) > len(w.model.trash) && entries[len(entries)-1].SavedAs != ""
}
