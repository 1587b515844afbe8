package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// timeline is a world with snapshots, a trash and quotas. The model of a snapshot is a whole copy of its tree.
type timeline struct {
	*world
	copies  []copied
	pruner  HistoryPruner
	history *SnapshotChangeTracker
	stale   PruneHistory // found a while ago, and not applied yet

	excluded map[Ino]bool

	reopened uint64 // the oldest log index to which a crash can take the store back
}

type copied struct {
	Snapshot
	files   map[Ino]*mfile
	without map[Ino]string // the excluded directories, and their paths
}

// TestSnapshotsAndTrashKeepTheirFiles applies random histories with snapshots, the trash, quotas, restores, rewrites,
// exclusions, pruning, sweeps and crashes. The tree and the trash must equal the model, and every snapshot its copy.
// No block that they need may be freed or swept, and all others must be freed in the end.
func TestSnapshotsAndTrashKeepTheirFiles(t *testing.T) {
	seed := testenv.Seed(t)
	runs := testenv.ByTier[uint64](2, 3, 300)
	for i := range runs {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			w := &timeline{world: newWorld(t, seed, i), excluded: map[Ino]bool{}}
			w.Record()
			w.followHistory()
			w.reopened = w.Index()
			for range 200 * (i % 2) { // these files have no backlinks at first
				w.step()
			}

			w.fact(state.RaiseFormatLevel{Level: level.Newest})
			w.both(SetTrashRetention{Dir: Root, Keep: 7 * 24 * 3600})
			for n := range testenv.ByTier(500, 1500, 1500) {
				if n == 50 {
					for w.do(AddBacklinks{}).More {
					}
					w.limited = map[Ino]bool{}
				}
				w.travel()
				if n%50 == 49 {
					w.sweep()
					w.compare()
					w.compareSnapshots()
					w.compareQuotas()
				}
				if n%500 == 499 {
					w.checkNothingIsKept()
				}
			}

			w.end()
		})
	}
}

func (w *timeline) travel() {
	r := w.kv.At(w.kv.Newest())
	w.m.next = must(readCounters(r)).nextIno // shadows take numbers, too
	r.Close()
	w.clock += w.r.Int64N(int64(3 * time.Second))
	switch n := w.r.IntN(200); {
	case n < 5:
		w.take()
	case n < 8 && len(w.copies) > 2:
		w.drop()
	case n < 14:
		w.pruneStep()
	case n < 19:
		w.restore()
	case n < 31:
		w.rewrite()
	case n < 35:
		w.packSmall()
	case n < 60:
		w.write()
	case n < 90:
		w.trashStep()
	case n < 95 && w.limited != nil:
		w.quotaStep()
	case n == 95:
		w.crash()
	case n < 100 && w.limited != nil:
		w.toggleExclusion()
	default:
		w.step()
	}
	w.track()
}

// end deletes the snapshots, the trash and the quotas, in a random order. Nothing of them may be left.
func (w *timeline) end() {
	for len(w.copies)+len(w.m.trash) > 0 {
		if w.r.IntN(len(w.copies)+len(w.m.trash)) < len(w.copies) {
			w.drop()
		} else {
			w.dropTrash(0)
		}
	}

	for _, q := range w.quotas() {
		w.do(SetQuota{Dir: q.Dir, MaxBytes: NoLimit, MaxFiles: NoLimit})
	}
	w.endWalks()
	w.pruneAll()
	w.settle()

	for k := range w.dump() {
		if strings.IndexByte("HYTQy", k[1]) >= 0 || (k[1] == 'S' && len(k) > 2) || slotOfKey([]byte(k)) != liveSlot ||
			(k[1] == 'R' && w.m.files[Ino(uint64At([]byte(k), 2))] == nil) {
			w.t.Fatalf("%q is left", k)
		}
	}
}

func (w *timeline) quotaStep() {
	dir := w.pick(func(f *mfile) bool { return f.typ == Dir && f.links > 0 })
	switch w.r.IntN(3) {
	case 0:
		w.do(CountQuotaTrees{Dirs: w.uncounted()})
	case 1:
		w.do(SetQuota{Dir: dir, MaxBytes: 512 * w.r.Int64N(400), MaxFiles: w.r.Int64N(40)})
		w.limited[dir] = true
	default:
		dir = max(Root, w.stat(dir).Tree)
		if _, k := w.m.dir(dir); k == 0 { // during a walk, the number may be that of a removed directory
			w.do(SetQuota{Dir: dir, MaxBytes: NoLimit, MaxFiles: NoLimit})
			delete(w.limited, dir)
		}
	}
}

func (w *timeline) compareQuotas() {
	if w.r.IntN(2) == 0 {
		w.endWalks()
	}
	if len(w.uncounted()) == 0 {
		w.recount(w.limited)
	}
}

// must returns a result whose error would be a fault of the test.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (w *timeline) toggleExclusion() {
	dir := w.pick(func(f *mfile) bool { return f.typ == Dir && f.links > 0 && len(f.names) > 0 })
	if dir != Root {
		w.do(ExcludeFromSnapshots{Dir: dir, Undo: w.excluded[dir]})
		w.excluded[dir] = !w.excluded[dir]
	}
}

func (w *timeline) take() {
	dir := w.pick(func(f *mfile) bool { return f.typ == Dir && f.links > 0 && len(f.names) > 1 })
	if w.r.IntN(4) == 0 {
		dir = Root
	}

	op := TakeSnapshot{Dir: dir, Name: w.name(), Path: "/top", Replace: w.r.IntN(2) == 0, Scheduled: w.r.IntN(3) > 0}
	old := slices.IndexFunc(w.copies, func(c copied) bool { return c.Dir == dir && c.Name == op.Name })
	if old >= 0 && !op.Replace {
		w.refuse(fault.Exist, op)
		return
	}
	w.do(op)
	if old >= 0 {
		w.copies = slices.Delete(w.copies, old, old+1)
	}

	v := w.view()
	defer v.Close()
	all := must(v.Snapshots())
	c := copied{all[len(all)-1], map[Ino]*mfile{}, map[Ino]string{}}

	var add func(Ino, string)
	add = func(i Ino, at string) {
		f := *w.m.files[i]
		f.names = maps.Clone(f.names)
		f.xattrs = maps.Clone(f.xattrs)
		f.data = slices.Clone(f.data)
		c.files[i] = &f
		for name, child := range f.names {
			if op.Scheduled && w.excluded[child] {
				c.without[child] = path.Join(at, name)
				delete(f.names, name)
			} else {
				add(child, path.Join(at, name))
			}
		}
	}
	add(dir, "")
	w.copies = append(w.copies, c)
}

func (w *timeline) drop() {
	i := w.r.IntN(len(w.copies))
	w.do(DropSnapshot{Dir: w.copies[i].Dir, Name: w.copies[i].Name})
	w.copies = slices.Delete(w.copies, i, i+1)
}

func (w *timeline) followHistory() {
	w.history = &SnapshotChangeTracker{}
	w.Machine().Subscribe(w.history)
}

// pruneStep applies the op of the last step, and finds the next one.
func (w *timeline) pruneStep() (done bool) {
	for w.do(w.stale).More {
	}
	if w.pruner.resumeKey == nil {
		w.pruner.Follow(w.history)
	}
	v := w.view()
	defer v.Close()
	var err error
	w.stale, done, err = w.pruner.Next(v)
	if err != nil {
		w.t.Fatal(err)
	}
	return done
}

func (w *timeline) pruneAll() {
	for range 3 { // the pass in progress, a whole one, and its last op
		for !w.pruneStep() {
		}
	}
	w.track()
}

// restore clones a file of a snapshot over a live one.
func (w *timeline) restore() {
	dst := w.aFile()
	if len(w.copies) == 0 || dst == Root {
		return
	}
	c := w.copies[w.r.IntN(len(w.copies))]
	inos := slices.Sorted(maps.Keys(c.files))
	src := inos[w.r.IntN(len(inos))]
	if data := c.files[src].data; len(data) > 0 {
		w.both(SetAttr{Ino: dst, Mask: SetSize})
		if w.allowed(CloneRange{Src: c.slot.inoOf(src), Dst: dst, N: int64(len(data))}) {
			w.m.files[dst].data = slices.Clone(data)
		}
	}
}

// maps returns the files and shadows.
func (w *timeline) maps() (list []Ino) {
	v := w.view()
	defer v.Close()
	return slices.Compact(must(v.scanInos(keyPrefix('x'), nil, 2, 1<<20)))
}

// rewrite joins adjacent pieces of a file or a shadow, as one new extent or in a stripe.
func (w *timeline) rewrite() {
	all := w.maps()
	if len(all) == 0 {
		return
	}
	ino := all[w.r.IntN(len(all))]
	m := slices.DeleteFunc(w.extents(ino), func(e extent.Extent) bool { return e.Inline != "" })
	if w.stat(ino).DelegatedTo != 0 {
		return
	}

	m = m[w.r.IntN(len(m)):]
	var data []byte
	var pieces []PackedPiece
	for k, e := range m {
		if k > 0 && (m[k-1].End() != e.Off || m[k-1].Tail != 0) {
			m = m[:k]
			break
		}
		pieces = append(pieces, PackedPiece{ino, e.Off, e.Span, e.Tail, uint32(len(data) / 512)})
		data = append(data, w.blocks[e.Span.Extent][e.Span.First*512:][:e.Span.Bytes()]...)
	}

	next := w.extent(m[0].Off/512, uint32(len(data)/512), 2)
	next.Tail = m[len(m)-1].Tail
	if w.r.IntN(3) > 0 {
		w.do(ReplaceExtents{Ino: ino, Old: m, New: []extent.Extent{next}})
		w.store(ino, next, data)
		return
	}

	s := Stripe{ID: blockstore.ID{0xee, byte(w.ids >> 8), byte(w.ids)}, Data: 2, Parity: 1,
		Blocks: (next.Span.Count + 1) / 2, Peers: w.peers[:3]}
	if _, err := w.Apply(context.Background(), MakeStripe{s, pieces}); errors.Is(err, fault.Conflict) {
		return // the file is unsynced
	} else if err != nil {
		w.t.Fatal(err)
	}

	data = append(data, make([]byte, 512)...)
	for i := range 3 {
		e := s.Shard(i)
		w.blocks[e.Span.Extent] = data[i%2*int(s.Blocks)*512:][:s.Blocks*512]
		each(e.Span, e.Holders(), func(h held) { w.held[h] = true })
	}
}

// packSmall puts pieces of random files and shadows into a pack. The op leaves those that are on other peers.
func (w *timeline) packSmall() {
	all := w.maps()
	copies := 1 + w.r.IntN(3)
	w.r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	var data []byte
	var pieces []PackedPiece
	for _, ino := range all[:min(len(all), 5)] {
		m := w.extents(ino)
		if len(m) == 0 { // all its records are doomed
			continue
		}
		if e := m[w.r.IntN(len(m))]; e.Inline == "" {
			pieces = append(pieces, PackedPiece{ino, e.Off, e.Span, e.Tail, uint32(len(data) / 512)})
			data = append(data, w.blocks[e.Span.Extent][e.Span.First*512:][:e.Span.Bytes()]...)
		}
	}
	if len(pieces) == 0 {
		return
	}

	pack := w.extent(0, uint32(len(data)/512), copies)
	if _, err := w.Apply(context.Background(), PackSmallFiles{pack.Span, pack.Location, pieces}); err == nil {
		w.store(InPack, pack, data)
	} else if !errors.Is(err, fault.Conflict) {
		w.t.Fatal(err)
	}
}

func (w *timeline) compareSnapshots() {
	v := w.view()
	defer v.Close()
	for _, c := range w.copies {
		if top := must(v.Lookup(snapshotDirSlot.inoOf(c.Dir), c.Name)); top.Ino != c.Root() {
			w.t.Fatalf("snapshot %d is at %x", c.Number, top.Ino)
		}
		w.compareExcluded(v, c)
		for i, f := range c.files {
			ino := c.slot.inoOf(i)
			n := must(v.Stat(ino))
			w.compareXattrs(v, ino, f)

			names := map[string]Ino{}
			for _, e := range must(v.Entries(ino, 0, 100)) {
				names[e.Name] = LiveIno(e.Inode.Ino)
				if must(v.Lookup(ino, e.Name)).Ino != e.Inode.Ino {
					w.t.Fatalf("snapshot %d: %q is listed as another inode", c.Number, e.Name)
				}
			}

			if n.Type != f.typ || !maps.Equal(names, f.names) || (f.typ != Dir && int(n.Nlink) != f.links) {
				w.t.Fatalf("snapshot %d: inode %d is %+v with %v, want %+v", c.Number, i, n, names, f)
			}
			if f.typ == Dir && int(n.Size) != len(names) {
				w.t.Fatalf("snapshot %d: directory %d counts %d entries, and has %v", c.Number, i, n.Size, names)
			}
			if f.typ == File && string(w.read(ino, 0, n.Size)) != string(f.data) {
				w.t.Fatalf("snapshot %d: the bytes of inode %d differ", c.Number, i)
			}
			w.comparePath(v, c, i)
		}
	}
}

func (w *timeline) compareExcluded(v *MaintenanceQueryView, c copied) {
	got := map[Ino]string{}
	paths := must(v.ExcludedPaths(c.Snapshot))
	for i, dir := range c.Excluded() {
		got[dir] = paths[i]
	}
	if !maps.Equal(got, c.without) {
		w.t.Fatalf("snapshot %d leaves out %v, want %v", c.Number, got, c.without)
	}
}

func (w *timeline) comparePath(v *MaintenanceQueryView, c copied, i Ino) {
	var want []string
	var find func(Ino, string)
	find = func(at Ino, where string) {
		if at == i {
			want = append(want, where)
		}
		for name, child := range c.files[at].names {
			find(child, path.Join(where, name))
		}
	}
	find(c.Dir, "/top/.snapshots/"+c.Name)
	if got := must(v.Path(c.slot.inoOf(i))); !slices.Contains(want, got) && (got != "" || c.allBacklinked) {
		w.t.Fatalf("snapshot %d: inode %d has the path %q, want one of %q", c.Number, i, got, want)
	}
}

// checkNothingIsKept checks that after pruning each block of a shadow is one that a snapshot shows, and that Held
// foretells what deleting a snapshot frees.
func (w *timeline) checkNothingIsKept() {
	for _, c := range slices.Clone(w.copies) {
		if !c.allBacklinked { // it keeps the files whose names are unknown
			w.do(DropSnapshot{Dir: c.Dir, Name: c.Name})
			w.copies = slices.DeleteFunc(w.copies, func(x copied) bool { return x.Number == c.Number })
		}
	}
	w.pruneAll()

	type place struct {
		file Ino
		off  int64
		span blockstore.Span
	}
	shown := map[place]bool{}
	for _, c := range w.copies {
		for i := range c.files {
			for _, e := range w.extents(c.slot.inoOf(i)) {
				shown[place{i, e.Off, e.Span}] = true
			}
		}
	}
	for _, ino := range slices.DeleteFunc(w.maps(), func(i Ino) bool { return !i.IsShadow() }) {
		for _, e := range w.extents(ino) {
			if file := w.stat(ino).Parent; !shown[place{file, e.Off, e.Span}] {
				w.t.Fatalf("no snapshot shows %+v of inode %d", e, file)
			}
		}
	}

	if len(w.copies) == 0 {
		return
	}
	v := w.view()
	before := w.usage().Blocks
	oldest := w.copies[0]
	held := must(v.BytesHeldBy([]Snapshot{oldest.Snapshot}))
	v.Close()

	w.do(DropSnapshot{Dir: oldest.Dir, Name: oldest.Name})
	w.copies = w.copies[1:]
	w.pruneAll()
	if freed := int64(before-w.usage().Blocks) * 512; freed != held {
		w.t.Fatalf("deleting snapshot %d has freed %d bytes, and not %d", oldest.Number, freed, held)
	}
}
