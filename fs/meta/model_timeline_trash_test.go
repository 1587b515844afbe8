package meta

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/net/fault"
)

func (w *snapshotWorkload) trashStep() {
	now := Time(w.clock)
	switch n := w.rng.IntN(36); {
	case n >= 30:
		ino := w.pickInode(func(f *modelInode) bool { return f.links == 1 && len(f.data) > 0 })
		if f := w.model.files[ino]; f.typ == File && f.links == 1 && w.quotaDirs != nil { // by then all have backlinks
			w.applyToBoth(SetAttr{Ino: ino, Mask: SetSize | KeepOld, Time: now})
		}
	case n < 8:
		dir := w.pickInode(func(f *modelInode) bool { return len(f.names) > 0 })
		if names := slices.Sorted(maps.Keys(w.model.files[dir].names)); len(names) > 0 {
			w.removeAll(NameInDir{dir, names[w.rng.IntN(len(names))]})
		}
	case n < 10:
		dir := w.randomDir()
		w.applyToBoth(SetTrashRetention{
			Dir:     dir,
			Keep:    []TrashRetention{0, 60, 3600, 30 * 24 * 3600}[w.rng.IntN(4)],
			Inherit: dir != Root && w.rng.IntN(2) == 0,
		})
	case n < 13: // only the orphans may go
		w.applyToBoth(ReapOrphans{Inos: slices.Sorted(maps.Keys(w.model.files))})
	case len(w.model.trash) == 0:
	case n < 25:
		w.restoreTrash()
	case n < 29:
		w.dropTrash(0)
	default:
		for i, e := range slices.Backward(slices.Clone(w.model.trash)) {
			if e.time+Time(e.keep.Duration()) <= now {
				w.dropTrash(i)
			}
		}
	}
}

func (w *snapshotWorkload) removeAll(e NameInDir) {
	ino := w.model.files[e.Dir].names[e.Name]
	for _, name := range slices.Sorted(maps.Keys(w.model.files[ino].names)) {
		w.removeAll(NameInDir{ino, name})
	}
	if w.model.files[ino].typ == Dir {
		w.applyToBoth(Rmdir{Dir: e.Dir, Name: e.Name, Time: Time(w.clock), EndDelegation: w.randomEndDelegation()})
	} else {
		w.applyToBoth(Unlink{Dir: e.Dir, Name: e.Name, Time: Time(w.clock), EndDelegation: w.randomEndDelegation()})
	}
}

// restoreTrash restores an entry with its tree, under its old name or another one. That name may be taken, and its
// directory removed.
func (w *snapshotWorkload) restoreTrash() {
	if w.rng.IntN(4) > 0 {
		w.mustApply(EndDelegation{Session: w.Session()})
	}
	entries := w.trashEntries()
	top := w.rng.IntN(len(w.model.trash))
	op := RestoreFromTrash{Time: Time(w.clock)}

	var trashIndexes []int // in the trash, the newest first
	dirs := map[Ino]bool{}
	delegated := false
	for i, e := range slices.Backward(entries[:top+1]) {
		if i < top && !dirs[e.Dir] {
			continue
		}
		if i == top && w.rng.IntN(2) == 0 {
			e.NameInDir = NameInDir{
				w.pickInode(func(f *modelInode) bool { return f.typ == Dir && f.links > 0 }),
				w.randomName(),
			}
		}
		op.Names = append(op.Names, RestoreTarget{e.Key, e.NameInDir})
		trashIndexes = append(trashIndexes, i)
		dirs[e.Ino] = true
		delegated = delegated || w.stat(e.Ino).DelegatedTo != 0 || w.stat(e.Dir).DelegatedTo != 0
	}

	r, err := w.Apply(context.Background(), op)
	if w.refusedByQuota(err) || (delegated && errors.Is(err, fault.Delegated)) {
		return
	} else if err != nil || r.More {
		w.t.Fatalf("%+v: %+v, %v", op, r, err)
	}
	for k, i := range trashIndexes {
		w.model.restore(i, op.Names[k].To)
	}
}

func (w *snapshotWorkload) dropTrash(i int) {
	w.mustApply(DropTrash{Keys: []TrashKey{w.trashEntries()[i].Key}, Cause: Expired, Time: Time(w.clock)})
	w.model.trash = slices.Delete(w.model.trash, i, i+1)
}

// compareTrash compares the entries and the size of the trash, and the orphans, with the model.
func (w *randomWorkload) compareTrash(v *StateView) {
	w.t.Helper()
	var orphans []Ino
	blocks := uint64(0)
	for _, ino := range slices.Sorted(maps.Keys(w.model.files)) {
		switch n := must(v.Stat(ino)); {
		case n.InTrash() != w.model.inTrash(ino):
			w.t.Fatalf("inode %d has %d links and %+v", ino, n.Nlink, n.trash)
		case n.InTrash():
			blocks += n.Blocks
		case w.model.isOrphan(ino):
			orphans = append(orphans, ino)
		}
	}
	if got := must(v.Orphans(0, 1<<20)); !slices.Equal(got, orphans) {
		w.t.Fatalf("the orphans are %v, want %v", got, orphans)
	}

	var entries []modelTrashEntry
	for _, e := range w.trashEntries() {
		entries = append(entries, modelTrashEntry{e.NameInDir, e.Ino, e.Key.Keep, e.Time})
		if w.model.files[e.Dir] == nil || w.model.isOrphan(e.Dir) {
			w.t.Fatalf("%+v has outlived its directory", e)
		}
	}
	if t := must(v.Trash()); !slices.Equal(entries, w.model.trash) || int(t.Entries) != len(entries) ||
		t.Blocks != blocks {
		w.t.Fatalf("the trash is %+v with %v, want %d blocks and %v", t, entries, blocks, w.model.trash)
	}
}
