package repair_test

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/testenv"
)

// yesterday is a rig with snapshots, and the bytes that each file in them, in the trash and in the live drive has.
type yesterday struct {
	*rig
	files map[string]meta.Ino
	want  map[meta.Ino][]byte
}

func newYesterday(r *rig) *yesterday {
	r.fact(state.RaiseFormatLevel{Level: level.Newest})
	r.do(meta.AddBacklinks{})
	return &yesterday{r, map[string]meta.Ino{}, map[meta.Ino][]byte{}}
}

// set overwrites blocks of a file, which it creates if necessary.
func (y *yesterday) set(name string, w placement.Layout, block int, data []byte) {
	if y.files[name] == 0 {
		y.files[name] = y.file(name, w)
	}
	ino := y.files[name]
	off := block * blockstore.Size
	y.mustWrite(ino, int64(off), data)
	all := append(slices.Clone(y.want[ino]), make([]byte, max(0, off+len(data)-len(y.want[ino])))...)
	copy(all[off:], data)
	y.want[ino] = all
}

func (y *yesterday) unlink(name string) {
	y.do(meta.Unlink{Dir: meta.Root, Name: name})
	if st := y.stat(y.files[name]); !st.InTrash() {
		delete(y.want, st.Ino)
	}
	delete(y.files, name)
}

func (y *yesterday) emptyTrash() {
	for _, e := range y.trashed() {
		delete(y.want, e.Ino)
	}
	y.rig.emptyTrash()
}

// undelete restores the oldest entry of the trash whose name is free.
func (y *yesterday) undelete() {
	for _, e := range y.trashed() {
		if y.files[e.Name] == 0 {
			y.do(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: e.Key, To: e.NameInDir}}})
			y.files[e.Name] = e.Ino
			return
		}
	}
}

// pack is the leader's walk, which makes stripes and packs.
func (y *yesterday) pack() {
	y.t.Helper()
	y.quiet()
	time.Sleep(2 * time.Millisecond) // IDs have a resolution of milliseconds
	done, err := y.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Pack: true})
	if err != nil || done.Left > 0 {
		y.t.Fatalf("%+v %v", done, err)
	}
}

// gather defragments all shadows and a file, however few pieces they have.
func (y *yesterday) gather(name string) {
	v := y.image()
	inos, err := v.AllShadows(0, 1000)
	v.Close()
	if y.files[name] != 0 {
		inos = append(inos, y.files[name])
	}
	for i := 0; i < len(inos) && err == nil; i++ {
		_, err = y.DefragmentWindow(ctx, inos[i], 0)
	}
	if err != nil {
		y.t.Fatal(err)
	}
}

// take takes a snapshot, and returns the inodes of its files.
func (y *yesterday) take(name string) (inos []meta.Ino) {
	shelf := y.do(meta.TakeSnapshot{Dir: meta.Root, Name: name}).Inode.Ino
	v := y.image()
	defer v.Close()
	top, err := v.Lookup(shelf, name)
	for _, file := range slices.Sorted(maps.Keys(y.files)) {
		ino := y.files[file]
		var old meta.Inode
		if err == nil {
			old, err = v.Lookup(top.Ino, file)
		}
		inos = append(inos, old.Ino)
		y.want[old.Ino] = y.want[ino]
	}
	if err != nil {
		y.t.Fatal(err)
	}
	return inos
}

func (y *yesterday) drop(name string, inos []meta.Ino) {
	y.do(meta.DropSnapshot{Dir: meta.Root, Name: name})
	for _, ino := range inos {
		delete(y.want, ino)
	}
}

// clone replaces the first blocks of a file by those of a file in a snapshot, if both have the same layout.
func (y *yesterday) clone(src meta.Ino, name string) {
	dst := y.files[name]
	part := y.want[src][:min(len(y.want[src]), 5*blockstore.Size)]
	if dst != 0 && len(part) > 0 && meta.SameLayout(y.stat(src), y.stat(dst)) {
		y.do(meta.CloneRange{Src: src, Dst: dst, N: int64(len(part))})
		y.want[dst] = slices.Concat(part, y.want[dst][min(len(part), len(y.want[dst])):])
	}
}

// loseAndHeal takes all replicas from a store, and has them healed as if readers and the peer's survey had missed them.
func (y *yesterday) loseAndHeal(i int) {
	w := newWard(y.rig, i)
	for id := range y.held(i) {
		y.stores[i].Lose(id)
		w.Suspect(id, 0)
	}
	w.rest(0)
	w.rest(time.Minute)

	v := y.image()
	defer v.Close()
	list, _, _, err := v.Replicas(y.ids[i], meta.ExtentScanCursor{}, 1<<20)
	if err != nil {
		y.t.Fatal(err)
	}
	for _, k := range list {
		w.Suspect(k.Extent.Span.Extent, k.Ino)
		w.rest(time.Minute)
	}
}

// check ends the session, and lets all background work finish. Then the stores must have just the needed blocks.
func (y *yesterday) check() {
	y.t.Helper()
	y.endSession()
	y.sweepAll()
	y.quiet()
	if err := y.Prune(ctx, &meta.HistoryPruner{}); err != nil {
		y.t.Fatal(err)
	}
	y.quiet()
	y.sweepAll()
	y.sameAll(y.want)
	y.exact(slices.Collect(maps.Keys(y.want))...)
}

// Random histories with real stores: each kind of background work meets data that only snapshots or the trash hold.
func TestBackgroundWorkKeepsSnapshotsAndTrash(t *testing.T) {
	y := newYesterday(newRig(t, 5))
	rng := testenv.Rand(t)
	y.startTrash()
	snapshots := map[string][]meta.Ino{}

	for step := range testenv.ByTier(150, 300, 300) {
		i := rng.IntN(6)
		name := fmt.Sprint("f", i)
		switch n := rng.IntN(100); {
		case n < 4:
			y.quiet()
			y.balanceOnce(1000)
		case n < 8:
			y.check()
			y.loseAndHeal(rng.IntN(5))
		case n < 12 && len(snapshots[name]) > 1:
			y.clone(snapshots[name][0], fmt.Sprint("f", rng.IntN(6)))
		case n == 12:
			y.emptyTrash()
		case n < 16:
			y.undelete()
		case n < 22:
			y.gather(name)
			y.sameAll(y.want)
		case n < 60:
			y.set(name, []placement.Layout{two, two, twoAndOne}[i%3], rng.IntN(40), blocks(1+rng.IntN(20), byte(step)))
		case n < 66 && y.files[name] != 0:
			size := rng.IntN(len(y.want[y.files[name]])/blockstore.Size+1) * blockstore.Size
			y.do(meta.SetAttr{Ino: y.files[name], Mask: meta.SetSize, Size: int64(size)})
			y.want[y.files[name]] = y.want[y.files[name]][:size]
		case n < 72 && y.files[name] != 0:
			y.unlink(name)
		case n < 86 && snapshots[name] == nil:
			snapshots[name] = append(y.take(name), 0)
		case n < 86:
			y.drop(name, snapshots[name])
			delete(snapshots, name)
		case n < 92:
			y.pack()
		case n < 95: // a peer is replaced, and repair restores its replicas and shards
			y.quiet()
			y.join()
			y.remove(y.ids[1+rng.IntN(4)])
			y.quiet()
			if y.below() > 0 {
				t.Fatalf("%d extents lack copies", y.below())
			}
		default:
			y.check()
		}
	}

	for name, inos := range snapshots {
		y.drop(name, inos)
		y.check()
	}
	y.emptyTrash()
	y.check()
}

func TestTheSweepSparesTruncatedBytesOfASnapshot(t *testing.T) {
	y := newYesterday(newRig(t, 2))
	y.set("f", placement.Layout{Copies: 2, UnitBlocks: 1}, 0, blocks(meta.DropMax+9, 1))
	y.take("s")
	y.do(meta.SetAttr{Ino: y.files["f"], Mask: meta.SetSize})
	y.want[y.files["f"]] = nil
	y.check()
}

func TestDefragmentationAddsNoSpaceToASnapshot(t *testing.T) {
	y := newYesterday(newRig(t, 3))
	ino := y.file("f", two)
	y.files["f"], y.want[ino] = ino, y.scatter(ino, 1000, 300)
	y.take("s")
	for i := range 100 {
		y.set("f", two, 700+3*i, blocks(1, 9))
	}
	y.check()

	before := y.total()
	pieces := len(y.extents(ino))
	y.defragment(0)
	y.check()

	if y.total() != before || len(y.extents(ino)) > pieces/2 {
		t.Errorf("%d blocks in %d pieces became %d in %d", before, pieces, y.total(), len(y.extents(ino)))
	}
	if bytes, _ := y.defragment(0); bytes != 0 {
		t.Errorf("%d bytes were rewritten again", bytes)
	}
}

func TestDataOfSnapshotsIsEncryptedAndStriped(t *testing.T) {
	var sealed atomic.Bool
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
		return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[sealed.Load()], nil
	})
	y := newYesterday(newRigWith(t, 4, ring))
	y.set("changed", two, 0, blocks(64, 1))
	y.set("gone", twoAndOne, 0, blocks(4096, 2))
	old := y.take("s")

	y.set("changed", two, 9, blocks(9, 3))
	y.unlink("gone")
	y.check()
	y.convert()

	sealed.Store(true)
	ring.Invalidate()
	y.encrypt(func() error { return nil })
	y.convert()
	y.check()

	for _, ino := range old {
		for _, e := range y.extents(ino) {
			if !e.Location.IsSealed() || e.Location.IsStriped() != y.stat(ino).Layout.IsStriped() {
				t.Errorf("inode %x has %+v", ino, e)
			}
		}
	}
}

func TestReplicasOfSnapshotsAreHealed(t *testing.T) {
	y := newYesterday(newRig(t, 2))
	y.set("f", placement.Layout{Copies: 2, UnitBlocks: 8}, 0, blocks(32, 1))
	old := y.take("s")[0]
	y.set("f", two, 0, blocks(20, 2))

	w := newWard(y.rig, 0)
	for _, e := range y.extents(old) {
		if e.Off/(8*blockstore.Size)%2 == 0 {
			y.stores[0].Lose(e.Span.Extent)
		} else {
			y.stores[0].Rot(e.Span.Extent, e.Span.First)
		}
		w.Suspect(e.Span.Extent, 0)
	}

	w.rest(0)
	w.rest(time.Minute)
	w.good(old)
	y.check()
}

// A power cut takes unsynced bytes from a peer after their records have moved to a shadow.
func TestUnsyncedDataOfASnapshotIsVerified(t *testing.T) {
	y := newYesterday(newRig(t, 2))
	y.set("f", two, 0, blocks(8, 1))
	y.take("s")
	y.do(meta.SetAttr{Ino: y.files["f"], Mask: meta.SetSize})
	y.stores[0].Crash()
	if lost, damaged := y.verify(0); lost != 1 || damaged != 0 {
		t.Errorf("%d replicas are lost, and %d extents", lost, damaged)
	}
}

// An overwrite leaves an extent that is shared in part. A healed replica of it must outlive the sharing.
func TestHealedReplicasOutliveTheirSharing(t *testing.T) {
	for _, how := range []string{"snapshot", "clone"} {
		y := newYesterday(newRig(t, 2))
		y.set("f", two, 0, blocks(32, 1))
		old := y.take("s")
		y.set("f", two, 8, blocks(8, 2))
		if how == "clone" {
			y.drop("s", old)
			y.set("copy", two, 0, blocks(1, 3))
			y.clone(y.files["f"], "copy")
		}

		y.check()
		y.loseAndHeal(0)
		y.loseAndHeal(1)
		y.check()

		if how == "clone" {
			y.unlink("copy")
			y.set("f", two, 0, blocks(8, 4))
		} else {
			y.drop("s", old)
		}
		y.check()
	}
}

// A move copies only the shared part of a plain extent, so the live rest must not follow it.
func TestTheLiveRestOfAnExtentDoesNotFollowItsShadow(t *testing.T) {
	plain := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return nil, nil })
	y := newYesterday(newRigWith(t, 2, plain))
	for _, n := range []int{40, 20} {
		for i := range 8 {
			y.set(fmt.Sprint("f", i), placement.Layout{Copies: 1}, 0, blocks(n, byte(n+i)))
		}
		y.take(fmt.Sprint(n))
	}
	y.check()

	for range 4 {
		y.join()
	}
	if y.balanceOnce(1000) == 0 {
		t.Error("nothing has moved")
	}
	y.check()
}
