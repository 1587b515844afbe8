package repair_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// smallFilesRig is a rig with small files, and a model of them.
type smallFilesRig struct {
	*repairRig
	want  map[meta.Ino][]byte
	names map[meta.Ino]string
}

func newSmallFilesRig(r *repairRig, n int, layout placement.Layout) *smallFilesRig {
	s := &smallFilesRig{repairRig: r, want: map[meta.Ino][]byte{}, names: map[meta.Ino]string{}}
	for i := range n {
		s.writeAt(s.create(layout), 0, testBlocks(1+i%meta.SmallBlocks, byte(i)))
	}
	return s
}

func (s *smallFilesRig) create(layout placement.Layout) meta.Ino {
	name := fmt.Sprint("f", len(s.names))
	ino := s.createFile(name, layout)
	s.want[ino] = nil
	s.names[ino] = name
	return ino
}

func (s *smallFilesRig) inos() []meta.Ino { return slices.Sorted(maps.Keys(s.want)) }

func (s *smallFilesRig) writeAt(ino meta.Ino, off int, data []byte) {
	s.mustWrite(ino, int64(off), data)
	s.resize(ino, max(len(s.want[ino]), off+len(data)))
	copy(s.want[ino][off:], data)
}

func (s *smallFilesRig) resize(ino meta.Ino, size int) {
	b := make([]byte, size)
	copy(b, s.want[ino])
	s.want[ino] = b
}

func (s *smallFilesRig) truncate(ino meta.Ino, size int) {
	s.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: int64(size)})
	s.resize(ino, size)
}

func (s *smallFilesRig) clone(ino meta.Ino) meta.Ino {
	to := s.create(s.stat(ino).Layout)
	if n := len(s.want[ino]); n > 0 {
		s.mustApply(meta.CloneRange{Src: ino, Dst: to, N: int64(n)})
	}
	s.want[to] = slices.Clone(s.want[ino])
	return to
}

func (s *smallFilesRig) unlink(ino meta.Ino) {
	s.mustApply(meta.Unlink{Dir: meta.Root, Name: s.names[ino]})
	delete(s.want, ino)
}

// runPackPass is the leader's walk. It returns the number of packed pieces.
func (s *smallFilesRig) runPackPass() int {
	s.t.Helper()
	s.settle()
	time.Sleep(time.Second) // IDs have a resolution of milliseconds
	result, err := s.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40})
	if err != nil || result.Left > 0 {
		s.t.Fatalf("%+v %v", result, err)
	}
	return result.Packed
}

// checkAgainstModel lets all passes finish, and compares files and stores with the model.
func (s *smallFilesRig) checkAgainstModel() {
	s.t.Helper()
	s.runUntilIdle()
	time.Sleep(time.Minute) // the pool deletes the bytes of failed attempts
	s.requireContents(s.want)
	s.checkStoresMatchMaps(s.inos()...)
}

func runWithRig(t *testing.T, peers int, fn func(*repairRig)) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, peers)
		defer r.startPool()()
		fn(r)
	})
}

// Files keep their peers, clones keep sharing, and large files and small units are left alone.
func TestSmallFilesArePacked(t *testing.T) {
	runWithRig(t, 3, func(r *repairRig) {
		s := newSmallFilesRig(r, 150, twoCopies)
		first := s.inos()[7]
		s.truncate(first, 1000)
		clone := s.clone(first)
		large, smallUnitFile := s.create(twoCopies), s.create(placement.Layout{Copies: 2, UnitBlocks: 1})
		s.writeAt(large, 0, testBlocks(meta.SmallBlocks+1, 1))
		s.writeAt(smallUnitFile, 0, testBlocks(1, 2))
		s.runUntilIdle()

		before := map[meta.Ino]blockstore.ID{}
		peers := map[meta.Ino]string{}
		for ino := range s.want {
			e := s.extents(ino)[0]
			before[ino] = e.Span.Extent
			peers[ino] = fmt.Sprint(e.Location.Peers)
		}

		packed := s.runPackPass()
		moved := 0
		packs := map[blockstore.ID]bool{}
		for ino := range s.want {
			e := s.extents(ino)[0]
			if fmt.Sprint(e.Location.Peers) != peers[ino] {
				t.Errorf("inode %d has other peers", ino)
			}
			if e.Span.Extent != before[ino] {
				moved++
				packs[e.Span.Extent] = true
			}
			if (ino == large || ino == smallUnitFile) && e.Span.Extent != before[ino] {
				t.Errorf("inode %d was packed", ino)
			}
		}

		if packed != moved || packed < 120 || len(packs) > 3 { // a pair of peers may have too few files
			t.Errorf("%d pieces are said to be packed, %d are in %d packs", packed, moved, len(packs))
		}
		if s.extents(first)[0].Span != s.extents(clone)[0].Span {
			t.Error("the clone shares nothing any more")
		}

		if n := s.runPackPass(); n != 0 {
			t.Errorf("the next walk packs %d pieces", n)
		}

		s.endSession()
		if n := s.sweepAll(); n != 0 {
			t.Errorf("%d extents were swept", n)
		}
		s.checkAgainstModel()

		for _, ino := range s.inos() {
			s.unlink(ino)
		}
		s.checkAgainstModel()
	})
}

func TestSparsePacksAreRewritten(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		keys := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil })
		s := newSmallFilesRig(newRigWith(t, 2, keys), 32, twoCopies)
		s.runPackPass()
		inos := s.inos()

		s.writeAt(inos[31], 8*blockstore.Size, testBlocks(20, 1)) // it is not small any more
		for _, ino := range inos[:16] {
			s.unlink(ino)
		}
		s.checkAgainstModel()
		if n := s.runPackPass(); n != 0 {
			t.Errorf("%d pieces of a pack that is half live were packed", n)
		}

		s.unlink(inos[16])
		s.checkAgainstModel()
		if n, again := s.runPackPass(), s.runPackPass(); n != 15 || again != 0 {
			t.Errorf("%d and %d pieces were packed, want 15 and 0", n, again)
		}
		s.checkAgainstModel()
	})
}

// Files that change between the read and the commit keep their new contents, and their space in the pack is freed.
func TestPackingSkipsFilesThatChangeMeanwhile(t *testing.T) {
	runWithRig(t, 2, func(r *repairRig) {
		s := newSmallFilesRig(r, 24, twoCopies)
		inos := s.inos()

		s.beforeOp = func(op meta.Op) {
			if _, ok := op.(meta.PackSmallFiles); !ok {
				return
			}
			s.writeAt(inos[0], 0, testBlocks(1, 99))
			s.truncate(inos[7], 700)
			s.unlink(inos[3])
			s.mustApply(meta.ReapOrphans{Inos: inos[3:4]})
			s.clone(inos[4])
			old := s.extents(inos[5])
			next := slices.Clone(old)
			next[0].Location.Peers = next[0].Location.Peers[:1]
			s.mustApply(meta.ReplaceExtents{Ino: inos[5], Old: old, New: next})
		}

		if n := s.runPackPass(); n != 20 {
			t.Errorf("%d pieces were packed, want 20", n)
		}
		s.beforeOp = nil
		s.checkAgainstModel()
	})
}

// A pack is never committed, and is deleted, if a peer failed to store it or its writer's session has ended.
func TestFailedPacksChangeNothing(t *testing.T) {
	runWithRig(t, 2, func(r *repairRig) {
		s := newSmallFilesRig(r, 20, twoCopies)
		for name, injectFailure := range map[string]func(){
			"put":     func() { s.faultyStores[1].Set(faulty.Rule{Method: faulty.Put, Err: fault.NoSpace}) },
			"sync":    func() { s.faultyStores[1].Set(faulty.Rule{Method: faulty.Sync, Err: fault.ReadOnly}) },
			"session": func() { s.beforeOp = func(op meta.Op) { s.endSessionBefore(op) } },
		} {
			time.Sleep(time.Hour) // the pool forgets the last failure
			s.settle()
			injectFailure()
			result, err := s.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40})
			if err != nil || result.Packed != 0 || !result.MayPackLater {
				t.Errorf("%s: %+v, %v", name, result, err)
			}
			s.faultyStores[1].Set()
			s.beforeOp = nil
			s.checkAgainstModel()
		}
	})
}

func (s *smallFilesRig) endSessionBefore(op meta.Op) {
	if _, ok := op.(meta.PackSmallFiles); ok {
		s.endSession()
	}
}

// A pack is healed although the suspect's file is gone, and although no other peer has all of its files.
func TestPacksAreHealed(t *testing.T) {
	runWithRig(t, 3, func(r *repairRig) {
		s := newSmallFilesRig(r, 24, placement.Layout{Copies: 3})
		s.runPackPass()
		inos := s.inos()
		pack := s.extents(inos[0])[0].Span.Extent

		for i, ino := range inos {
			old := s.extents(ino)
			next := slices.Clone(old)
			next[0].Location.Peers = append(s.ids[:1:1], s.ids[1+i/12])
			s.mustApply(meta.ReplaceExtents{Ino: ino, Old: old, New: next})
		}
		s.unlink(inos[0])
		s.mustApply(meta.ReapOrphans{Inos: inos[:1]})
		s.settle()

		healer := newHealer(r, 0)
		for _, damage := range []func(){func() { s.stores[0].Rot(pack, 20) }, func() { s.stores[0].Lose(pack) }} {
			damage()
			healer.Suspect(pack, inos[0])
			healer.advanceUntilIdle(time.Minute)
			healer.advanceUntilIdle(time.Minute)
			s.checkStoresMatchMaps(s.inos()...)
		}

		healer.requireEvents(repair.Rotten, repair.Healed, repair.Missing, repair.Healed)
		if healer.events[0].Ino != meta.InPack {
			t.Errorf("the rot is said to be in inode %d", healer.events[0].Ino)
		}
	})
}

func TestPackedFilesMoveToANewPeer(t *testing.T) {
	runWithRig(t, 2, func(r *repairRig) {
		s := newSmallFilesRig(r, 80, twoCopies) // 360 blocks
		s.runPackPass()
		s.addMember()
		for range 3 {
			s.balanceOnce(1000)
			s.runUntilIdle()
		}

		if n := s.blocksPerMember()[2]; n < 180 {
			t.Errorf("the new peer has %d blocks of 720", n)
		}
		if s.runPackPass() == 0 {
			t.Error("the moved files are not packed again")
		}
		s.checkAgainstModel()

		s.drain(s.ids[1])
		s.runUntilIdle()
		s.removeMember(s.ids[1])
		s.checkAgainstModel()
	})
}

// Small files change in every way, also during a walk, while members are away, join and leave.
func TestPackingMatchesModelUnderRandomOps(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(3, 12, 12)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			runWithRig(t, 2, func(r *repairRig) {
				runRandomPacking(newSmallFilesRig(r, 40, twoCopies), rand.New(rand.NewPCG(seed, 2)))
			})
		})
	}
}

func runRandomPacking(s *smallFilesRig, rng *rand.Rand) {
	applyRandomChange := func() {
		inos := s.inos()
		switch ino := inos[rng.IntN(len(inos))]; rng.IntN(6) {
		case 0:
			s.writeAt(ino, rng.IntN(5)*blockstore.Size, testBlocks(1+rng.IntN(5), byte(rng.Uint32())))
		case 1:
			s.truncate(ino, rng.IntN(5000))
		case 2:
			s.clone(ino)
		case 3:
			s.writeAt(s.create(twoCopies), 0, testBlocks(1+rng.IntN(8), byte(rng.Uint32())))
		default:
			if len(inos) > 1 {
				s.unlink(ino)
			}
		}
	}

	packed := s.runPackPass()
	for range 12 {
		s.setAway(rng.IntN(4) == 0, s.ids[1+rng.IntN(len(s.ids)-1)])
		for range 12 {
			applyRandomChange()
		}

		var once sync.Once
		s.beforeOp = func(op meta.Op) {
			if _, ok := op.(meta.PackSmallFiles); ok {
				once.Do(func() { applyRandomChange(); applyRandomChange() })
			}
		}
		s.settle()
		time.Sleep(time.Second)
		result, err := s.Convert(ctx, rewrite.ConvertOptions{
			Before: time.Now(),
			Rate:   1 << 40,
			Files:  s.inos(),
		})
		packed += result.Packed
		if err != nil {
			s.t.Fatal(err)
		}

		s.beforeOp = nil
		s.setAway(false, s.ids...)
		s.runUntilIdle()
		switch last := s.ids[len(s.ids)-1]; {
		case rng.IntN(3) > 0:
		case len(s.ids) == 2:
			s.addMember()
			s.balanceOnce(500)
		default:
			s.removeMember(last)
			s.runUntilIdle()
		}
		s.requireContents(s.want)
	}

	s.runUntilIdle()
	s.endSession()
	s.sweepAll()
	s.checkAgainstModel()
	if n := s.extentsBelowTarget(); n != 0 || packed <= 40 {
		s.t.Errorf("%d extents are below their copies, %d pieces were packed", n, packed)
	}
}
