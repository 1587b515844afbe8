package meta

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/net/fault"
)

func (w *timeline) trashStep() {
	now := Time(w.clock)
	switch n := w.r.IntN(36); {
	case n >= 30:
		ino := w.pick(func(f *mfile) bool { return f.links == 1 && len(f.data) > 0 })
		if f := w.m.files[ino]; f.typ == File && f.links == 1 && w.limited != nil { // by then all have backlinks
			w.both(SetAttr{Ino: ino, Mask: SetSize | KeepOld, Time: now})
		}
	case n < 8:
		dir := w.pick(func(f *mfile) bool { return len(f.names) > 0 })
		if names := slices.Sorted(maps.Keys(w.m.files[dir].names)); len(names) > 0 {
			w.removeAll(NameInDir{dir, names[w.r.IntN(len(names))]})
		}
	case n < 10:
		dir := w.aDir()
		w.both(SetTrashRetention{Dir: dir, Keep: []TrashRetention{0, 60, 3600, 30 * 24 * 3600}[w.r.IntN(4)],
			Inherit: dir != Root && w.r.IntN(2) == 0})
	case n < 13: // only the orphans may go
		w.both(ReapOrphans{Inos: slices.Sorted(maps.Keys(w.m.files))})
	case len(w.m.trash) == 0:
	case n < 25:
		w.restoreTrash()
	case n < 29:
		w.dropTrash(0)
	default:
		for i, e := range slices.Backward(slices.Clone(w.m.trash)) {
			if e.time+Time(e.keep.Duration()) <= now {
				w.dropTrash(i)
			}
		}
	}
}

func (w *timeline) removeAll(e NameInDir) {
	ino := w.m.files[e.Dir].names[e.Name]
	for _, name := range slices.Sorted(maps.Keys(w.m.files[ino].names)) {
		w.removeAll(NameInDir{ino, name})
	}
	if w.m.files[ino].typ == Dir {
		w.both(Rmdir{Dir: e.Dir, Name: e.Name, Time: Time(w.clock), EndDelegation: w.endsDelegation()})
	} else {
		w.both(Unlink{Dir: e.Dir, Name: e.Name, Time: Time(w.clock), EndDelegation: w.endsDelegation()})
	}
}

// restoreTrash restores an entry with its tree, under its old name or another one. That name may be taken, and its
// directory removed.
func (w *timeline) restoreTrash() {
	if w.r.IntN(4) > 0 {
		w.do(EndDelegation{Session: w.Session()})
	}
	all := w.trashed()
	top := w.r.IntN(len(w.m.trash))
	op := RestoreFromTrash{Time: Time(w.clock)}

	var places []int // in the trash, the newest first
	dirs := map[Ino]bool{}
	delegated := false
	for i, e := range slices.Backward(all[:top+1]) {
		if i < top && !dirs[e.Dir] {
			continue
		}
		if i == top && w.r.IntN(2) == 0 {
			e.NameInDir = NameInDir{w.pick(func(f *mfile) bool { return f.typ == Dir && f.links > 0 }), w.name()}
		}
		op.Names = append(op.Names, RestoreTarget{e.Key, e.NameInDir})
		places = append(places, i)
		dirs[e.Ino] = true
		delegated = delegated || w.stat(e.Ino).DelegatedTo != 0 || w.stat(e.Dir).DelegatedTo != 0
	}

	r, err := w.Apply(context.Background(), op)
	if w.byQuota(err) || (delegated && errors.Is(err, fault.Delegated)) {
		return
	} else if err != nil || r.More {
		w.t.Fatalf("%+v: %+v, %v", op, r, err)
	}
	for k, i := range places {
		w.m.restore(i, op.Names[k].To)
	}
}

func (w *timeline) dropTrash(i int) {
	w.do(DropTrash{Keys: []TrashKey{w.trashed()[i].Key}, Cause: Expired, Time: Time(w.clock)})
	w.m.trash = slices.Delete(w.m.trash, i, i+1)
}

// compareTrash compares the entries and the size of the trash, and the orphans, with the model.
func (w *world) compareTrash(v *MaintenanceQueryView) {
	w.t.Helper()
	var orphans []Ino
	blocks := uint64(0)
	for _, ino := range slices.Sorted(maps.Keys(w.m.files)) {
		switch n := must(v.Stat(ino)); {
		case n.InTrash() != w.m.inTrash(ino):
			w.t.Fatalf("inode %d has %d links and %+v", ino, n.Nlink, n.trash)
		case n.InTrash():
			blocks += n.Blocks
		case w.m.orphan(ino):
			orphans = append(orphans, ino)
		}
	}
	if got := must(v.Orphans(0, 1<<20)); !slices.Equal(got, orphans) {
		w.t.Fatalf("the orphans are %v, want %v", got, orphans)
	}

	var entries []removal
	for _, e := range w.trashed() {
		entries = append(entries, removal{e.NameInDir, e.Ino, e.Key.Keep, e.Time})
		if w.m.files[e.Dir] == nil || w.m.orphan(e.Dir) {
			w.t.Fatalf("%+v has outlived its directory", e)
		}
	}
	if t := must(v.Trash()); !slices.Equal(entries, w.m.trash) || int(t.Entries) != len(entries) || t.Blocks != blocks {
		w.t.Fatalf("the trash is %+v with %v, want %d blocks and %v", t, entries, blocks, w.m.trash)
	}
}
