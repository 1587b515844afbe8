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

// snapshotWorkload adds snapshots, a trash and quotas to randomWorkload. The model of a snapshot is a copy of its tree.
type snapshotWorkload struct {
	*randomWorkload
	snapshots    []modelSnapshot
	pruner       HistoryPruner
	history      *SnapshotChangeTracker
	pendingPrune PruneHistory // found a while ago, and not applied yet

	excluded map[Ino]bool

	oldestCrashIndex uint64 // the oldest log index to which a crash can take the store back
}

type modelSnapshot struct {
	Snapshot
	files         map[Ino]*modelInode
	excludedPaths map[Ino]string // the excluded directories, and their paths
}

// TestSnapshotsAndTrashMatchModelUnderRandomOps applies random histories with snapshots, the trash, quotas, restores,
// rewrites, exclusions, pruning, sweeps and crashes. The tree and the trash must equal the model, and every snapshot
// its copy. No block that they need may be freed or swept, and all others must be freed in the end.
func TestSnapshotsAndTrashMatchModelUnderRandomOps(t *testing.T) {
	seed := testenv.Seed(t)
	runs := testenv.ByTier[uint64](2, 3, 300)
	for i := range runs {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			w := &snapshotWorkload{randomWorkload: newRandomWorkload(t, seed, i), excluded: map[Ino]bool{}}
			w.Record()
			w.followHistory()
			w.oldestCrashIndex = w.Index()
			for range 200 * (i % 2) { // these files have no backlinks at first
				w.applyRandomOp()
			}

			w.applyFact(state.RaiseFormatLevel{Level: level.Newest})
			w.applyToBoth(SetTrashRetention{Dir: Root, Keep: 7 * 24 * 3600})
			for n := range testenv.ByTier(500, 1500, 1500) {
				if n == 50 {
					for w.mustApply(AddBacklinks{}).More {
					}
					w.quotaDirs = map[Ino]bool{}
				}
				w.applyRandomStep()
				if n%50 == 49 {
					w.sweep()
					w.compareWithModel()
					w.compareSnapshots()
					w.compareQuotas()
				}
				if n%500 == 499 {
					w.checkShadowsAreMinimal()
				}
			}

			w.dropAllAndCheckLeaks()
		})
	}
}

func (w *snapshotWorkload) applyRandomStep() {
	r := w.kv.At(w.kv.Newest())
	w.model.nextIno = must(readCounters(r)).nextIno // shadows take numbers, too
	r.Close()
	w.clock += w.rng.Int64N(int64(3 * time.Second))
	switch n := w.rng.IntN(200); {
	case n < 5:
		w.takeRandomSnapshot()
	case n < 8 && len(w.snapshots) > 2:
		w.dropRandomSnapshot()
	case n < 14:
		w.pruneStep()
	case n < 19:
		w.restoreFromSnapshot()
	case n < 31:
		w.rewriteRandomFile()
	case n < 35:
		w.packSmallFiles()
	case n < 60:
		w.writeRandomRange()
	case n < 90:
		w.trashStep()
	case n < 95 && w.quotaDirs != nil:
		w.quotaStep()
	case n == 95:
		w.crashAndReplay()
	case n < 100 && w.quotaDirs != nil:
		w.toggleExclusion()
	default:
		w.applyRandomOp()
	}
	w.recordFreedBlocks()
}

// dropAllAndCheckLeaks deletes the snapshots, the trash and the quotas, in a random order. Nothing of them may be left.
func (w *snapshotWorkload) dropAllAndCheckLeaks() {
	for len(w.snapshots)+len(w.model.trash) > 0 {
		if w.rng.IntN(len(w.snapshots)+len(w.model.trash)) < len(w.snapshots) {
			w.dropRandomSnapshot()
		} else {
			w.dropTrash(0)
		}
	}

	for _, q := range w.quotas() {
		w.mustApply(SetQuota{Dir: q.Dir, MaxBytes: NoLimit, MaxFiles: NoLimit})
	}
	w.finishQuotaWalks()
	w.pruneAll()
	w.settleAndCheckLeaks()

	for k := range w.dumpKeys() {
		if strings.IndexByte("HYTQy", k[1]) >= 0 || (k[1] == 'S' && len(k) > 2) || slotOfKey([]byte(k)) != liveSlot ||
			(k[1] == 'R' && w.model.files[Ino(uint64At([]byte(k), 2))] == nil) {
			w.t.Fatalf("%q is left", k)
		}
	}
}

func (w *snapshotWorkload) quotaStep() {
	dir := w.pickInode(func(f *modelInode) bool { return f.typ == Dir && f.links > 0 })
	switch w.rng.IntN(3) {
	case 0:
		w.mustApply(CountQuotaTrees{Dirs: w.dirsAwaitingCount()})
	case 1:
		w.mustApply(SetQuota{Dir: dir, MaxBytes: 512 * w.rng.Int64N(400), MaxFiles: w.rng.Int64N(40)})
		w.quotaDirs[dir] = true
	default:
		dir = max(Root, w.stat(dir).Tree)
		// During a walk, the number may be that of a removed directory.
		if _, errKind := w.model.dir(dir); errKind == 0 {
			w.mustApply(SetQuota{Dir: dir, MaxBytes: NoLimit, MaxFiles: NoLimit})
			delete(w.quotaDirs, dir)
		}
	}
}

func (w *snapshotWorkload) compareQuotas() {
	if w.rng.IntN(2) == 0 {
		w.finishQuotaWalks()
	}
	if len(w.dirsAwaitingCount()) == 0 {
		w.requireQuotasMatchRecount(w.quotaDirs)
	}
}

// must returns a result whose error would be a fault of the test.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (w *snapshotWorkload) toggleExclusion() {
	dir := w.pickInode(func(f *modelInode) bool { return f.typ == Dir && f.links > 0 && len(f.names) > 0 })
	if dir != Root {
		w.mustApply(ExcludeFromSnapshots{Dir: dir, Undo: w.excluded[dir]})
		w.excluded[dir] = !w.excluded[dir]
	}
}

func (w *snapshotWorkload) takeRandomSnapshot() {
	dir := w.pickInode(func(f *modelInode) bool { return f.typ == Dir && f.links > 0 && len(f.names) > 1 })
	if w.rng.IntN(4) == 0 {
		dir = Root
	}

	op := TakeSnapshot{
		Dir:       dir,
		Name:      w.randomName(),
		Path:      "/top",
		Replace:   w.rng.IntN(2) == 0,
		Scheduled: w.rng.IntN(3) > 0,
	}
	oldIndex := slices.IndexFunc(w.snapshots, func(snap modelSnapshot) bool {
		return snap.Dir == dir && snap.Name == op.Name
	})
	if oldIndex >= 0 && !op.Replace {
		w.requireRefused(fault.Exist, op)
		return
	}
	w.mustApply(op)
	if oldIndex >= 0 {
		w.snapshots = slices.Delete(w.snapshots, oldIndex, oldIndex+1)
	}

	v := w.view()
	defer v.Close()
	all := must(v.Snapshots())
	snap := modelSnapshot{all[len(all)-1], map[Ino]*modelInode{}, map[Ino]string{}}

	var copySubtree func(Ino, string)
	copySubtree = func(i Ino, dirPath string) {
		f := *w.model.files[i]
		f.names = maps.Clone(f.names)
		f.xattrs = maps.Clone(f.xattrs)
		f.data = slices.Clone(f.data)
		snap.files[i] = &f
		for name, child := range f.names {
			if op.Scheduled && w.excluded[child] {
				snap.excludedPaths[child] = path.Join(dirPath, name)
				delete(f.names, name)
			} else {
				copySubtree(child, path.Join(dirPath, name))
			}
		}
	}
	copySubtree(dir, "")
	w.snapshots = append(w.snapshots, snap)
}

func (w *snapshotWorkload) dropRandomSnapshot() {
	i := w.rng.IntN(len(w.snapshots))
	w.mustApply(DropSnapshot{Dir: w.snapshots[i].Dir, Name: w.snapshots[i].Name})
	w.snapshots = slices.Delete(w.snapshots, i, i+1)
}

func (w *snapshotWorkload) followHistory() {
	w.history = &SnapshotChangeTracker{}
	w.Machine().Subscribe(w.history)
}

// pruneStep applies the op of the last step, and finds the next one.
func (w *snapshotWorkload) pruneStep() (done bool) {
	for w.mustApply(w.pendingPrune).More {
	}
	if w.pruner.resumeKey == nil {
		w.pruner.Follow(w.history)
	}
	v := w.view()
	defer v.Close()
	var err error
	w.pendingPrune, done, err = w.pruner.Next(v)
	if err != nil {
		w.t.Fatal(err)
	}
	return done
}

func (w *snapshotWorkload) pruneAll() {
	for range 3 { // the pass in progress, a whole one, and its last op
		for !w.pruneStep() {
		}
	}
	w.recordFreedBlocks()
}

// restoreFromSnapshot clones a file of a snapshot over a live one.
func (w *snapshotWorkload) restoreFromSnapshot() {
	dst := w.randomFile()
	if len(w.snapshots) == 0 || dst == Root {
		return
	}
	snap := w.snapshots[w.rng.IntN(len(w.snapshots))]
	inos := slices.Sorted(maps.Keys(snap.files))
	src := inos[w.rng.IntN(len(inos))]
	if data := snap.files[src].data; len(data) > 0 {
		w.applyToBoth(SetAttr{Ino: dst, Mask: SetSize})
		if w.applyUnlessQuota(CloneRange{Src: snap.slot.inoOf(src), Dst: dst, N: int64(len(data))}) {
			w.model.files[dst].data = slices.Clone(data)
		}
	}
}

// inodesWithExtents returns the files and shadows that have extents.
func (w *snapshotWorkload) inodesWithExtents() (list []Ino) {
	v := w.view()
	defer v.Close()
	return slices.Compact(must(v.scanInos(keyPrefix('x'), nil, 2, 1<<20)))
}

// rewriteRandomFile joins adjacent pieces of a file or a shadow, as one new extent or in a stripe.
func (w *snapshotWorkload) rewriteRandomFile() {
	inos := w.inodesWithExtents()
	if len(inos) == 0 {
		return
	}
	ino := inos[w.rng.IntN(len(inos))]
	m := slices.DeleteFunc(w.extents(ino), func(e extent.Extent) bool { return e.Inline != "" })
	if w.stat(ino).DelegatedTo != 0 {
		return
	}

	m = m[w.rng.IntN(len(m)):]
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

	next := w.newExtent(m[0].Off/512, uint32(len(data)/512), 2)
	next.Tail = m[len(m)-1].Tail
	if w.rng.IntN(3) > 0 {
		w.mustApply(ReplaceExtents{Ino: ino, Old: m, New: []extent.Extent{next}})
		w.storeExtent(ino, next, data)
		return
	}

	s := Stripe{
		ID:     blockstore.ID{0xee, byte(w.lastExtentID >> 8), byte(w.lastExtentID)},
		Data:   2,
		Parity: 1,
		Blocks: (next.Span.Count + 1) / 2,
		Peers:  w.peers[:3],
	}
	if _, err := w.Apply(context.Background(), MakeStripe{s, pieces}); errors.Is(err, fault.Conflict) {
		return // the file is unsynced
	} else if err != nil {
		w.t.Fatal(err)
	}

	data = append(data, make([]byte, 512)...)
	for i := range 3 {
		e := s.Shard(i)
		w.blocks[e.Span.Extent] = data[i%2*int(s.Blocks)*512:][:s.Blocks*512]
		forEachPeerBlock(e.Span, e.Holders(), func(h peerBlock) { w.received[h] = true })
	}
}

// packSmallFiles puts pieces of random files and shadows into a pack. The op leaves those that are on other peers.
func (w *snapshotWorkload) packSmallFiles() {
	inos := w.inodesWithExtents()
	copies := 1 + w.rng.IntN(3)
	w.rng.Shuffle(len(inos), func(i, j int) { inos[i], inos[j] = inos[j], inos[i] })
	var data []byte
	var pieces []PackedPiece
	for _, ino := range inos[:min(len(inos), 5)] {
		m := w.extents(ino)
		if len(m) == 0 { // all its records are doomed
			continue
		}
		if e := m[w.rng.IntN(len(m))]; e.Inline == "" {
			pieces = append(pieces, PackedPiece{ino, e.Off, e.Span, e.Tail, uint32(len(data) / 512)})
			data = append(data, w.blocks[e.Span.Extent][e.Span.First*512:][:e.Span.Bytes()]...)
		}
	}
	if len(pieces) == 0 {
		return
	}

	pack := w.newExtent(0, uint32(len(data)/512), copies)
	if _, err := w.Apply(context.Background(), PackSmallFiles{pack.Span, pack.Location, pieces}); err == nil {
		w.storeExtent(InPack, pack, data)
	} else if !errors.Is(err, fault.Conflict) {
		w.t.Fatal(err)
	}
}

func (w *snapshotWorkload) compareSnapshots() {
	v := w.view()
	defer v.Close()
	for _, snap := range w.snapshots {
		if top := must(v.Lookup(snapshotDirSlot.inoOf(snap.Dir), snap.Name)); top.Ino != snap.Root() {
			w.t.Fatalf("snapshot %d is at %x", snap.Number, top.Ino)
		}
		w.compareExcluded(v, snap)
		for i, f := range snap.files {
			ino := snap.slot.inoOf(i)
			n := must(v.Stat(ino))
			w.compareXattrs(v, ino, f)

			names := map[string]Ino{}
			for _, e := range must(v.Entries(ino, 0, 100)) {
				names[e.Name] = LiveIno(e.Inode.Ino)
				if must(v.Lookup(ino, e.Name)).Ino != e.Inode.Ino {
					w.t.Fatalf("snapshot %d: %q is listed as another inode", snap.Number, e.Name)
				}
			}

			if n.Type != f.typ || !maps.Equal(names, f.names) || (f.typ != Dir && int(n.Nlink) != f.links) {
				w.t.Fatalf("snapshot %d: inode %d is %+v with %v, want %+v", snap.Number, i, n, names, f)
			}
			if f.typ == Dir && int(n.Size) != len(names) {
				w.t.Fatalf("snapshot %d: directory %d counts %d entries, and has %v", snap.Number, i, n.Size, names)
			}
			if f.typ == File && string(w.read(ino, 0, n.Size)) != string(f.data) {
				w.t.Fatalf("snapshot %d: the bytes of inode %d differ", snap.Number, i)
			}
			w.comparePath(v, snap, i)
		}
	}
}

func (w *snapshotWorkload) compareExcluded(v *StateView, snap modelSnapshot) {
	got := map[Ino]string{}
	paths := must(v.ExcludedPaths(snap.Snapshot))
	for i, dir := range snap.Excluded() {
		got[dir] = paths[i]
	}
	if !maps.Equal(got, snap.excludedPaths) {
		w.t.Fatalf("snapshot %d leaves out %v, want %v", snap.Number, got, snap.excludedPaths)
	}
}

func (w *snapshotWorkload) comparePath(v *StateView, snap modelSnapshot, target Ino) {
	var want []string
	var collectPaths func(Ino, string)
	collectPaths = func(ino Ino, inoPath string) {
		if ino == target {
			want = append(want, inoPath)
		}
		for name, child := range snap.files[ino].names {
			collectPaths(child, path.Join(inoPath, name))
		}
	}
	collectPaths(snap.Dir, "/top/.snapshots/"+snap.Name)
	if got := must(v.Path(snap.slot.inoOf(target))); !slices.Contains(want, got) && (got != "" || snap.allBacklinked) {
		w.t.Fatalf("snapshot %d: inode %d has the path %q, want one of %q", snap.Number, target, got, want)
	}
}

// checkShadowsAreMinimal checks that after pruning each block of a shadow is one that a snapshot shows, and that
// BytesHeldBy predicts the bytes that deleting a snapshot frees.
func (w *snapshotWorkload) checkShadowsAreMinimal() {
	for _, snap := range slices.Clone(w.snapshots) {
		if !snap.allBacklinked { // it keeps the files whose names are unknown
			w.mustApply(DropSnapshot{Dir: snap.Dir, Name: snap.Name})
			w.snapshots = slices.DeleteFunc(w.snapshots, func(other modelSnapshot) bool {
				return other.Number == snap.Number
			})
		}
	}
	w.pruneAll()

	type filePiece struct {
		file Ino
		off  int64
		span blockstore.Span
	}
	visible := map[filePiece]bool{}
	for _, snap := range w.snapshots {
		for i := range snap.files {
			for _, e := range w.extents(snap.slot.inoOf(i)) {
				visible[filePiece{i, e.Off, e.Span}] = true
			}
		}
	}
	for _, ino := range slices.DeleteFunc(w.inodesWithExtents(), func(i Ino) bool { return !i.IsShadow() }) {
		for _, e := range w.extents(ino) {
			if file := w.stat(ino).Parent; !visible[filePiece{file, e.Off, e.Span}] {
				w.t.Fatalf("no snapshot shows %+v of inode %d", e, file)
			}
		}
	}

	if len(w.snapshots) == 0 {
		return
	}
	v := w.view()
	before := w.usage().Blocks
	oldest := w.snapshots[0]
	held := must(v.BytesHeldBy([]Snapshot{oldest.Snapshot}))
	v.Close()

	w.mustApply(DropSnapshot{Dir: oldest.Dir, Name: oldest.Name})
	w.snapshots = w.snapshots[1:]
	w.pruneAll()
	if freed := int64(before-w.usage().Blocks) * 512; freed != held {
		w.t.Fatalf("deleting snapshot %d has freed %d bytes, and not %d", oldest.Number, freed, held)
	}
}
