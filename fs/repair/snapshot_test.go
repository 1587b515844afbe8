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
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/testenv"
)

// snapshotRig is a rig with the expected bytes of each file in its snapshots, its trash and its live drive.
type snapshotRig struct {
	*repairRig
	files map[string]meta.Ino
	want  map[meta.Ino][]byte
}

func newSnapshotRig(r *repairRig) *snapshotRig {
	r.mustApply(meta.AddBacklinks{})
	return &snapshotRig{r, map[string]meta.Ino{}, map[meta.Ino][]byte{}}
}

// writeFile overwrites blocks of a file, which it creates if necessary.
func (s *snapshotRig) writeFile(name string, layout placement.Layout, block int, data []byte) {
	if s.files[name] == 0 {
		s.files[name] = s.createFile(name, layout)
	}
	ino := s.files[name]
	off := block * blockstore.Size
	s.mustWrite(ino, int64(off), data)
	content := append(slices.Clone(s.want[ino]), make([]byte, max(0, off+len(data)-len(s.want[ino])))...)
	copy(content[off:], data)
	s.want[ino] = content
}

func (s *snapshotRig) unlink(name string) {
	s.mustApply(meta.Unlink{Dir: meta.Root, Name: name})
	if st := s.stat(s.files[name]); !st.InTrash() {
		delete(s.want, st.Ino)
	}
	delete(s.files, name)
}

func (s *snapshotRig) emptyTrash() {
	for _, e := range s.trashEntries() {
		delete(s.want, e.Ino)
	}
	s.repairRig.emptyTrash()
}

// undelete restores the oldest entry of the trash whose name is free.
func (s *snapshotRig) undelete() {
	for _, e := range s.trashEntries() {
		if s.files[e.Name] == 0 {
			s.mustApply(meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: e.Key, To: e.NameInDir}}})
			s.files[e.Name] = e.Ino
			return
		}
	}
}

// runPackPass is the leader's walk, which makes stripes and packs.
func (s *snapshotRig) runPackPass() {
	s.t.Helper()
	s.runUntilIdle()
	time.Sleep(2 * time.Millisecond) // IDs have a resolution of milliseconds
	result, err := s.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40})
	if err != nil || result.Left > 0 {
		s.t.Fatalf("%+v %v", result, err)
	}
}

// defragmentWithShadows defragments all shadows and a file, however few pieces they have.
func (s *snapshotRig) defragmentWithShadows(name string) {
	v := s.metaView()
	inos, err := v.AllShadows(0, 1000)
	v.Close()
	if s.files[name] != 0 {
		inos = append(inos, s.files[name])
	}
	for i := 0; i < len(inos) && err == nil; i++ {
		_, err = s.DefragmentWindow(ctx, inos[i], 0)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// takeSnapshot takes a snapshot, and returns the inodes of its files.
func (s *snapshotRig) takeSnapshot(name string) (inos []meta.Ino) {
	snapshotsDir := s.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: name}).Inode.Ino
	v := s.metaView()
	defer v.Close()
	top, err := v.Lookup(snapshotsDir, name)
	for _, file := range slices.Sorted(maps.Keys(s.files)) {
		ino := s.files[file]
		var old meta.Inode
		if err == nil {
			old, err = v.Lookup(top.Ino, file)
		}
		inos = append(inos, old.Ino)
		s.want[old.Ino] = s.want[ino]
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return inos
}

func (s *snapshotRig) dropSnapshot(name string, inos []meta.Ino) {
	s.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: name})
	for _, ino := range inos {
		delete(s.want, ino)
	}
}

// clone replaces the first blocks of a file by those of a file in a snapshot, if both have the same layout.
func (s *snapshotRig) clone(src meta.Ino, name string) {
	dst := s.files[name]
	part := s.want[src][:min(len(s.want[src]), 5*blockstore.Size)]
	if dst != 0 && len(part) > 0 && meta.SameLayout(s.stat(src), s.stat(dst)) {
		s.mustApply(meta.CloneRange{Src: src, Dst: dst, N: int64(len(part))})
		s.want[dst] = slices.Concat(part, s.want[dst][min(len(part), len(s.want[dst])):])
	}
}

// loseAndHeal takes all replicas from a store, and has them healed as if readers and the peer's survey had missed them.
func (s *snapshotRig) loseAndHeal(i int) {
	healer := newHealer(s.repairRig, i)
	for id := range s.storedBlocks(i) {
		s.stores[i].Lose(id)
		healer.Suspect(id, 0)
	}
	healer.advanceUntilIdle(0)
	healer.advanceUntilIdle(time.Minute)

	v := s.metaView()
	defer v.Close()
	list, _, _, err := v.Replicas(s.ids[i], meta.ExtentScanCursor{}, 1<<20)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, k := range list {
		healer.Suspect(k.Extent.Span.Extent, k.Ino)
		healer.advanceUntilIdle(time.Minute)
	}
}

// checkAgainstModel ends the session and lets all background work finish. The files must then match the model, and the
// stores must have only the needed blocks.
func (s *snapshotRig) checkAgainstModel() {
	s.t.Helper()
	s.endSession()
	s.sweepAll()
	s.runUntilIdle()
	if err := s.Prune(ctx, &meta.HistoryPruner{}); err != nil {
		s.t.Fatal(err)
	}
	s.runUntilIdle()
	s.sweepAll()
	s.requireContents(s.want)
	s.checkStoresMatchMaps(slices.Collect(maps.Keys(s.want))...)
}

// Random histories with real stores: each kind of background work meets data that only snapshots or the trash hold.
func TestBackgroundWorkKeepsSnapshotsAndTrash(t *testing.T) {
	s := newSnapshotRig(newRig(t, 5))
	rng := testenv.Rand(t)
	s.startTrash()
	snapshots := map[string][]meta.Ino{}

	for step := range testenv.ByTier(150, 300, 300) {
		i := rng.IntN(6)
		name := fmt.Sprint("f", i)
		switch n := rng.IntN(100); {
		case n < 4:
			s.runUntilIdle()
			s.balanceOnce(1000)
		case n < 8:
			s.checkAgainstModel()
			s.loseAndHeal(rng.IntN(5))
		case n < 12 && len(snapshots[name]) > 1:
			s.clone(snapshots[name][0], fmt.Sprint("f", rng.IntN(6)))
		case n == 12:
			s.emptyTrash()
		case n < 16:
			s.undelete()
		case n < 22:
			s.defragmentWithShadows(name)
			s.requireContents(s.want)
		case n < 60:
			s.writeFile(name, []placement.Layout{twoCopies, twoCopies, twoPlusOneStripe}[i%3],
				rng.IntN(40), testBlocks(1+rng.IntN(20), byte(step)))
		case n < 66 && s.files[name] != 0:
			size := rng.IntN(len(s.want[s.files[name]])/blockstore.Size+1) * blockstore.Size
			s.mustApply(meta.SetAttr{Ino: s.files[name], Mask: meta.SetSize, Size: int64(size)})
			s.want[s.files[name]] = s.want[s.files[name]][:size]
		case n < 72 && s.files[name] != 0:
			s.unlink(name)
		case n < 86 && snapshots[name] == nil:
			snapshots[name] = append(s.takeSnapshot(name), 0)
		case n < 86:
			s.dropSnapshot(name, snapshots[name])
			delete(snapshots, name)
		case n < 92:
			s.runPackPass()
		case n < 95: // a peer is replaced, and repair restores its replicas and shards
			s.runUntilIdle()
			s.addMember()
			s.removeMember(s.ids[1+rng.IntN(4)])
			s.runUntilIdle()
			if s.extentsBelowTarget() > 0 {
				t.Fatalf("%d extents lack copies", s.extentsBelowTarget())
			}
		default:
			s.checkAgainstModel()
		}
	}

	for name, inos := range snapshots {
		s.dropSnapshot(name, inos)
		s.checkAgainstModel()
	}
	s.emptyTrash()
	s.checkAgainstModel()
}

func TestSweepSparesTruncatedBytesOfSnapshot(t *testing.T) {
	s := newSnapshotRig(newRig(t, 2))
	s.writeFile("f", placement.Layout{Copies: 2, UnitBlocks: 1}, 0, testBlocks(meta.DropMax+9, 1))
	s.takeSnapshot("s")
	s.mustApply(meta.SetAttr{Ino: s.files["f"], Mask: meta.SetSize})
	s.want[s.files["f"]] = nil
	s.checkAgainstModel()
}

func TestDefragmentationAddsNoSpaceToASnapshot(t *testing.T) {
	s := newSnapshotRig(newRig(t, 3))
	ino := s.createFile("f", twoCopies)
	s.files["f"], s.want[ino] = ino, s.writeFragmented(ino, 1000, 300)
	s.takeSnapshot("s")
	for i := range 100 {
		s.writeFile("f", twoCopies, 700+3*i, testBlocks(1, 9))
	}
	s.checkAgainstModel()

	before := s.totalBlocks()
	pieces := len(s.extents(ino))
	s.defragment(0)
	s.checkAgainstModel()

	if s.totalBlocks() != before || len(s.extents(ino)) > pieces/2 {
		t.Errorf("%d blocks in %d pieces became %d in %d", before, pieces, s.totalBlocks(), len(s.extents(ino)))
	}
	if bytes, _ := s.defragment(0); bytes != 0 {
		t.Errorf("%d bytes were rewritten again", bytes)
	}
}

func TestDataOfSnapshotsIsEncryptedAndStriped(t *testing.T) {
	var encrypted atomic.Bool
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
		return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[encrypted.Load()], nil
	})
	s := newSnapshotRig(newRigWith(t, 4, ring))
	s.writeFile("changed", twoCopies, 0, testBlocks(64, 1))
	s.writeFile("gone", twoPlusOneStripe, 0, testBlocks(4096, 2))
	snapshotInos := s.takeSnapshot("s")

	s.writeFile("changed", twoCopies, 9, testBlocks(9, 3))
	s.unlink("gone")
	s.checkAgainstModel()
	s.convert()

	encrypted.Store(true)
	ring.Invalidate()
	s.encrypt(func() error { return nil })
	s.convert()
	s.checkAgainstModel()

	for _, ino := range snapshotInos {
		for _, e := range s.extents(ino) {
			if !e.Location.IsSealed() || e.Location.IsStriped() != s.stat(ino).Layout.IsStriped() {
				t.Errorf("inode %x has %+v", ino, e)
			}
		}
	}
}

func TestReplicasOfSnapshotsAreHealed(t *testing.T) {
	s := newSnapshotRig(newRig(t, 2))
	s.writeFile("f", placement.Layout{Copies: 2, UnitBlocks: 8}, 0, testBlocks(32, 1))
	old := s.takeSnapshot("s")[0]
	s.writeFile("f", twoCopies, 0, testBlocks(20, 2))

	healer := newHealer(s.repairRig, 0)
	for _, e := range s.extents(old) {
		if e.Off/(8*blockstore.Size)%2 == 0 {
			s.stores[0].Lose(e.Span.Extent)
		} else {
			s.stores[0].Rot(e.Span.Extent, e.Span.First)
		}
		healer.Suspect(e.Span.Extent, 0)
	}

	healer.advanceUntilIdle(0)
	healer.advanceUntilIdle(time.Minute)
	healer.requireReadable(old)
	s.checkAgainstModel()
}

// A power cut takes unsynced bytes from a peer after their records have moved to a shadow.
func TestUnsyncedDataOfASnapshotIsVerified(t *testing.T) {
	s := newSnapshotRig(newRig(t, 2))
	s.writeFile("f", twoCopies, 0, testBlocks(8, 1))
	s.takeSnapshot("s")
	s.mustApply(meta.SetAttr{Ino: s.files["f"], Mask: meta.SetSize})
	s.stores[0].Crash()
	if lost, damaged := s.runStartupVerifier(0); lost != 1 || damaged != 0 {
		t.Errorf("%d replicas are lost, and %d extents", lost, damaged)
	}
}

// An overwrite leaves an extent partly shared. Its healed replica must stay intact after the sharing ends.
func TestHealedReplicasOutliveTheirSharing(t *testing.T) {
	for _, sharedBy := range []string{"snapshot", "clone"} {
		s := newSnapshotRig(newRig(t, 2))
		s.writeFile("f", twoCopies, 0, testBlocks(32, 1))
		old := s.takeSnapshot("s")
		s.writeFile("f", twoCopies, 8, testBlocks(8, 2))
		if sharedBy == "clone" {
			s.dropSnapshot("s", old)
			s.writeFile("copy", twoCopies, 0, testBlocks(1, 3))
			s.clone(s.files["f"], "copy")
		}

		s.checkAgainstModel()
		s.loseAndHeal(0)
		s.loseAndHeal(1)
		s.checkAgainstModel()

		if sharedBy == "clone" {
			s.unlink("copy")
			s.writeFile("f", twoCopies, 0, testBlocks(8, 4))
		} else {
			s.dropSnapshot("s", old)
		}
		s.checkAgainstModel()
	}
}

// Moving an unencrypted extent copies only its shared part, so the live file's other blocks must stay where they are.
func TestBalanceKeepsLivePartOfExtentSharedWithSnapshot(t *testing.T) {
	noKeys := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return nil, nil })
	s := newSnapshotRig(newRigWith(t, 2, noKeys))
	for _, n := range []int{40, 20} {
		for i := range 8 {
			s.writeFile(fmt.Sprint("f", i), placement.Layout{Copies: 1}, 0, testBlocks(n, byte(n+i)))
		}
		s.takeSnapshot(fmt.Sprint(n))
	}
	s.checkAgainstModel()

	for range 4 {
		s.addMember()
	}
	if s.balanceOnce(1000) == 0 {
		t.Error("nothing has moved")
	}
	s.checkAgainstModel()
}
