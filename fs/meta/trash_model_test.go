package meta

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/testenv"
)

// binFile is an inode in the plain model of a drive with a trash.
type binFile struct {
	dir     bool
	born    Time
	parent  Ino
	names   map[string]Ino
	rule    *Keep
	longest Keep
	blocks  []blockstore.ID // an extent of one block for each block of the file
}

// binEntry is an entry of the model's trash.
type binEntry struct {
	Entry
	ino  Ino
	keep Keep
	time Time
}

// binWorld is a drive with that model.
type binWorld struct {
	*drive
	r       *rand.Rand
	now     Time
	files   map[Ino]*binFile
	trash   []binEntry // the oldest first
	written map[blockstore.ID]bool
	freed   map[blockstore.ID]bool
}

// Random histories agree with the model. No block of the tree or the trash is freed, and all others are in the end.
func TestTrashHistories(t *testing.T) {
	seed := testenv.Seed(t)
	for i := range uint64(4) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			week := Keep(7 * 24 * 3600)
			w := &binWorld{drive: newDrive(t, 2), r: rand.New(rand.NewPCG(seed, i)),
				files:   map[Ino]*binFile{Root: {dir: true, names: map[string]Ino{}, rule: &week}},
				written: map[blockstore.ID]bool{}, freed: map[blockstore.ID]bool{}}
			w.fact(state.SetLevel{Level: level.Newest})
			w.do(SetTrash{Dir: Root, Keep: week})
			for n := range 1200 {
				if w.step(); n%20 == 19 {
					w.compare()
				}
			}
			for len(w.trash) > 0 {
				w.drop(0)
			}
			w.reap()
			w.compare()
			for id := range w.written {
				if !w.freed[id] && !w.needs(id) {
					t.Fatalf("%v is in no file and was never freed", id)
				}
			}
			for k := range w.dump() {
				if strings.IndexByte("To", k[1]) >= 0 || k[1] == 'R' && w.files[Ino(number([]byte(k), 2))] == nil {
					t.Fatalf("%q is left", k)
				}
			}
		})
	}
}

// links returns the number of an inode's names in the tree.
func (w *binWorld) links(ino Ino) (n int) {
	for _, f := range w.files {
		for _, child := range f.names {
			if child == ino {
				n++
			}
		}
	}
	return n
}

func (w *binWorld) live(ino Ino) bool {
	return w.files[ino] != nil && (ino == Root || w.links(ino) > 0)
}

func (w *binWorld) inTrash(ino Ino) bool {
	return !w.live(ino) && slices.ContainsFunc(w.trash, func(e binEntry) bool { return e.ino == ino })
}

func (w *binWorld) needs(id blockstore.ID) bool {
	for _, f := range w.files {
		if slices.Contains(f.blocks, id) {
			return true
		}
	}
	return false
}

// pick returns a random directory of the tree, or a random file with or without a name, or 0.
func (w *binWorld) pick(dir bool) Ino {
	all := slices.Sorted(maps.Keys(w.files))
	for range 20 {
		if ino := all[w.r.IntN(len(all))]; w.files[ino].dir == dir && (!dir || w.live(ino)) {
			return ino
		}
	}
	return map[bool]Ino{true: Root}[dir]
}

func (w *binWorld) place() Entry { return Entry{w.pick(true), string(rune('a' + w.r.IntN(3)))} }

func (w *binWorld) at(e Entry) Ino { return w.files[e.Dir].names[e.Name] }

// send applies an op, half of the time in a batch.
func (w *binWorld) send(op Op) {
	w.t.Helper()
	if w.r.IntN(2) == 0 {
		w.do(op)
	} else if failed, err := w.ApplyBatch(Batch{For: w.Session(), Ops: []Op{op}}); err != nil || len(failed) > 0 {
		w.t.Fatalf("%T%+v: %v, %v", op, op, failed, err)
	}
}

func (w *binWorld) step() {
	w.now += Time(w.r.IntN(8)) * Time(time.Second)
	to, file := w.place(), w.pick(false)
	there := w.files[w.at(to)]
	switch n := w.r.IntN(20); {
	case n < 5 && there == nil:
		op := Create{Dir: to.Dir, Name: to.Name, Type: []Type{File, File, Dir}[w.r.IntN(3)], Time: w.now}
		ino := w.do(op).Inode.Ino
		w.files[ino] = &binFile{dir: op.Type == Dir, born: w.now, parent: to.Dir, names: map[string]Ino{}}
		w.files[to.Dir].names[to.Name] = ino
	case n < 5 && !there.dir:
		w.send(Unlink{Dir: to.Dir, Name: to.Name, Time: w.now})
		w.removed(to)
	case n < 5 && w.r.IntN(3) == 0:
		w.removeAll(to)
	case n < 9 && file != 0: // also through a descriptor of a removed file
		f := w.files[file]
		at := w.r.IntN(len(f.blocks) + 1)
		e := w.extent(int64(at), 1, 2)
		w.write(file, e)
		f.blocks, w.written[e.Span.Extent] = slices.Replace(f.blocks, at, min(at+1, len(f.blocks)), e.Span.Extent), true
	case n == 9 && file != 0:
		f := w.files[file]
		f.blocks = f.blocks[:w.r.IntN(len(f.blocks)+1)]
		w.do(SetAttr{Ino: file, Mask: SetSize, Size: int64(len(f.blocks)) * 512, Time: w.now})
	case n == 10 && there == nil && w.live(file):
		w.send(Link{Ino: file, Dir: to.Dir, Name: to.Name, Time: w.now})
		w.files[to.Dir].names[to.Name] = file
	case n < 13:
		w.rename(w.place(), to)
	case n == 13:
		keep := []Keep{0, 60, 3600, 30 * 24 * 3600}[w.r.IntN(4)]
		op := SetTrash{Dir: to.Dir, Keep: keep, Inherit: to.Dir != Root && w.r.IntN(2) == 0}
		w.do(op)
		w.files[to.Dir].rule = map[bool]*Keep{false: &keep}[op.Inherit]
	case n < 17 && len(w.trash) > 0:
		w.restore(w.r.IntN(len(w.trash)), to)
	case n == 17 && len(w.trash) > 0:
		w.drop(0)
	case n == 18:
		for i := len(w.trash) - 1; i >= 0; i-- {
			if e := w.trash[i]; e.time+Time(e.keep.Duration()) <= w.now {
				w.drop(i)
			}
		}
	default:
		w.reap()
	}
}

func (w *binWorld) removeAll(e Entry) {
	ino := w.at(e)
	for _, name := range slices.Sorted(maps.Keys(w.files[ino].names)) {
		w.removeAll(Entry{ino, name})
	}
	if w.files[ino].dir {
		w.send(Rmdir{Dir: e.Dir, Name: e.Name, Time: w.now})
	} else {
		w.send(Unlink{Dir: e.Dir, Name: e.Name, Time: w.now})
	}
	w.removed(e)
}

// removed takes a name out of the model's tree.
func (w *binWorld) removed(e Entry) {
	ino, dir := w.at(e), w.files[e.Dir]
	delete(dir.names, e.Name)
	ruling := dir
	for ruling.rule == nil {
		ruling = w.files[ruling.parent]
	}
	keep := *ruling.rule
	if w.now-w.files[ino].born < Time(time.Minute) {
		keep = min(keep, 600)
	}
	if keep = max(keep, w.files[ino].longest); keep > 0 {
		dir.longest = max(dir.longest, keep)
		w.trash = append(w.trash, binEntry{e, ino, keep, w.now})
	}
}

func (w *binWorld) rename(from, to Entry) {
	ino, over := w.at(from), w.files[w.at(to)]
	f := w.files[ino]
	if f == nil || f == over || over != nil && (over.dir != f.dir || len(over.names) > 0) {
		return
	}
	for up := to.Dir; up != Root; up = w.files[up].parent {
		if up == ino {
			return
		}
	}
	w.send(Rename{OldDir: from.Dir, OldName: from.Name, NewDir: to.Dir, NewName: to.Name, Time: w.now})
	if over != nil {
		w.removed(to)
	}
	delete(w.files[from.Dir].names, from.Name)
	w.files[to.Dir].names[to.Name], f.parent = ino, to.Dir
}

// restore restores an entry to its old name or to another one. That name may be taken, and its directory removed.
func (w *binWorld) restore(i int, to Entry) {
	e := w.trash[i]
	if w.r.IntN(2) == 0 {
		to = e.Entry
	}
	w.do(Restore{Names: []Restored{{w.trashed()[i].Key, to}}, Time: w.now})
	if w.live(to.Dir) && w.at(to) == 0 {
		w.files[to.Dir].names[to.Name], w.files[e.ino].parent = e.ino, to.Dir
		w.trash = slices.Delete(w.trash, i, i+1)
	}
}

func (w *binWorld) drop(i int) {
	w.do(DropTrash{Keys: []TrashKey{w.trashed()[i].Key}, Cause: Expired, Time: w.now})
	w.trash = slices.Delete(w.trash, i, i+1)
}

// reap asks to reap every inode, of which only the orphans may go. Then it frees all that can be freed.
func (w *binWorld) reap() {
	all := slices.Sorted(maps.Keys(w.files))
	for w.do(Reap{Inos: all}).More {
	}
	for _, ino := range all {
		if !w.live(ino) && !w.inTrash(ino) {
			delete(w.files, ino)
		}
	}
	for w.do(Stable{Marks: w.markAll(w.Index(), w.peers...)}).More {
	}
}

func (w *binWorld) compare() {
	w.t.Helper()
	for _, c := range w.changes {
		for _, f := range c.Freed {
			w.freed[f.Span.Extent] = true
		}
	}
	w.changes = nil
	v := w.view()
	defer v.Close()
	var orphans []Ino
	blocks := 0
	for _, ino := range slices.Sorted(maps.Keys(w.files)) {
		f, st := w.files[ino], w.stat(ino)
		if st.InTrash() != w.inTrash(ino) || !f.dir && int(st.Nlink) != w.links(ino) {
			w.t.Fatalf("inode %d has %d links and %+v", ino, st.Nlink, st.trash)
		}
		if st.InTrash() {
			blocks += len(f.blocks)
		} else if !w.live(ino) {
			orphans = append(orphans, ino)
		}
		w.compareContent(v, st, f)
	}
	if got, err := v.Orphans(0, 1<<20); err != nil || !slices.Equal(got, orphans) {
		w.t.Fatalf("the orphans are %v (%v), want %v", got, err, orphans)
	}
	var entries []binEntry
	for _, e := range w.trashed() {
		entries = append(entries, binEntry{e.Entry, e.Ino, e.Key.Keep, e.Time})
		if !w.live(e.Dir) && !w.inTrash(e.Dir) {
			w.t.Fatalf("%+v has outlived its directory", e)
		}
	}
	t, err := v.Trash()
	if err != nil || !slices.Equal(entries, w.trash) || int(t.Entries) != len(entries) || int(t.Blocks) != blocks {
		w.t.Fatalf("the trash is %+v (%v) with %v, want %d blocks and %v", t, err, entries, blocks, w.trash)
	}
	if n := w.usage().Inodes; int(n) != len(w.files) {
		w.t.Fatalf("%d inodes, want %d", n, len(w.files))
	}
}

func (w *binWorld) compareContent(v *Image, st Inode, f *binFile) {
	w.t.Helper()
	if names, complete, err := v.Names(st.Ino); err != nil || !complete || len(names) != w.links(st.Ino) {
		w.t.Fatalf("inode %d has the names %v (%v)", st.Ino, names, err)
	}
	if !f.dir {
		var blocks []blockstore.ID
		for _, e := range w.extents(st.Ino) {
			if blocks = append(blocks, e.Span.Extent); w.freed[e.Span.Extent] {
				w.t.Fatalf("%v of inode %d was freed", e.Span, st.Ino)
			}
		}
		if !slices.Equal(blocks, f.blocks) {
			w.t.Fatalf("inode %d has %v, want %v", st.Ino, blocks, f.blocks)
		}
		return
	}
	list, err := v.List(st.Ino, 0, 100)
	names, links := map[string]Ino{}, uint32(2)
	for _, e := range list {
		if names[e.Name] = e.Inode.Ino; e.Inode.Type == Dir && e.Inode.Parent == st.Ino {
			links++
		}
	}
	if err != nil || !maps.Equal(names, f.names) || int(st.Size) != len(list) || w.live(st.Ino) && st.Nlink != links {
		w.t.Fatalf("directory %+v has %v (%v), want %v", st, names, err, f.names)
	}
}
