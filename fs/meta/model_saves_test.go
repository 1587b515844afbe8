package meta

import (
	"cmp"
	"slices"
	"time"
)

// overwrite keeps the bytes of a file with one name.
func (m *model) overwrite(ino Ino, at Time) {
	f := m.files[ino]
	if len(f.data) == 0 {
		f.emptied = at
		return
	}
	young := at-cmp.Or(f.emptied, f.born) < Time(time.Minute)
	m.files[m.next] = &mfile{typ: File, data: slices.Clone(f.data), born: f.born}
	for dir, d := range m.files {
		for name, child := range d.names {
			if child == ino {
				m.enter(NameInDir{dir, name}, m.next, at,
					young && !f.rested && !m.sampled(cmp.Or(f.emptied, f.born), at))
			}
		}
	}

	if !m.inTrash(m.next) {
		delete(m.files, m.next)
	}
	f.emptied = at
	f.rested = !young
}

// sampled reports whether contents have seen a full minute.
func (m *model) sampled(from, to Time) bool { return m.thinsSaves && from < to-to%Time(time.Minute) }

func (f *mfile) succeed(old *mfile, at Time) {
	f.replaces = true
	f.rested = at-old.born >= Time(time.Minute)
}

// refill follows the new name e of an inode.
func (m *model) refill(e NameInDir, ino Ino, at Time) {
	d, f := m.files[e.Dir], m.files[ino]
	if f.typ == File && d.lastOld.NameInDir == e && at-d.lastOld.time < Time(time.Minute) {
		f.replaces = true
	}

	var moved *mfile
	d.vacated = slices.DeleteFunc(d.vacated, func(v removal) bool {
		if v.NameInDir == e && at-v.time <= Time(5*time.Second) {
			moved = m.files[v.ino]
		}
		return v.NameInDir == e
	})
	if moved != nil && moved != f && moved.links > 0 && f.typ == File {
		f.succeed(moved, at)
	}
}

// markRename follows the rename of an inode. target is 0 if the new name is free.
func (m *model) markRename(op Rename, ino, target Ino) {
	f := m.files[ino]
	if !m.marksSaves || f.typ != File {
		return
	}
	m.refill(NameInDir{op.NewDir, op.NewName}, ino, op.Time)
	if t := m.files[target]; t != nil && t.typ == File {
		f.succeed(t, op.Time)
		t.replaces = t.replaces || op.Flags == RenameExchange
	}
	if d := m.files[op.OldDir]; op.Flags != RenameExchange {
		d.vacated = append(d.vacated, removal{NameInDir: NameInDir{op.OldDir, op.OldName}, ino: ino, time: op.Time})
		d.vacated = d.vacated[max(0, len(d.vacated)-4):]
	}
}

// endedSave reports whether the machine has taken op for the end of a save. The model lacks the ctimes to foresee that.
func (w *world) endedSave(op Op) bool {
	if _, is := op.(Unlink); !is {
		return false
	}
	all := w.trashed()
	return len(all) > len(w.m.trash) && all[len(all)-1].SavedAs != ""
}
