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

// small is a rig with small files, and a model of them.
type small struct {
	*rig
	want  map[meta.Ino][]byte
	names map[meta.Ino]string
}

func withSmall(r *rig, n int, w placement.Layout) *small {
	s := &small{rig: r, want: map[meta.Ino][]byte{}, names: map[meta.Ino]string{}}
	for i := range n {
		s.put(s.create(w), 0, blocks(1+i%meta.SmallBlocks, byte(i)))
	}
	return s
}

func (s *small) create(w placement.Layout) meta.Ino {
	name := fmt.Sprint("f", len(s.names))
	ino := s.file(name, w)
	s.want[ino] = nil
	s.names[ino] = name
	return ino
}

func (s *small) inos() []meta.Ino { return slices.Sorted(maps.Keys(s.want)) }

func (s *small) put(ino meta.Ino, off int, data []byte) {
	s.mustWrite(ino, int64(off), data)
	s.resize(ino, max(len(s.want[ino]), off+len(data)))
	copy(s.want[ino][off:], data)
}

func (s *small) resize(ino meta.Ino, size int) {
	b := make([]byte, size)
	copy(b, s.want[ino])
	s.want[ino] = b
}

func (s *small) truncate(ino meta.Ino, size int) {
	s.do(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: int64(size)})
	s.resize(ino, size)
}

func (s *small) clone(ino meta.Ino) meta.Ino {
	to := s.create(s.stat(ino).Layout)
	if n := len(s.want[ino]); n > 0 {
		s.do(meta.CloneRange{Src: ino, Dst: to, N: int64(n)})
	}
	s.want[to] = slices.Clone(s.want[ino])
	return to
}

func (s *small) unlink(ino meta.Ino) {
	s.do(meta.Unlink{Dir: meta.Root, Name: s.names[ino]})
	delete(s.want, ino)
}

// walk is the leader's walk. It returns the number of packed pieces.
func (s *small) walk() int {
	s.t.Helper()
	s.settle()
	time.Sleep(time.Second) // IDs have a resolution of milliseconds
	done, err := s.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Pack: true})
	if err != nil || done.Left > 0 {
		s.t.Fatalf("%+v %v", done, err)
	}
	return done.Packed
}

// check lets all passes finish, and compares files and stores with the model.
func (s *small) check() {
	s.t.Helper()
	s.quiet()
	time.Sleep(time.Minute) // the pool deletes the bytes of failed attempts
	s.sameAll(s.want)
	s.exact(s.inos()...)
}

func withPool(t *testing.T, peers int, fn func(*rig)) {
	clocktest.Run(t, func(t *testing.T) {
		r := newRig(t, peers)
		defer r.run()()
		fn(r)
	})
}

// Files keep their peers, clones keep sharing, and large files and small units are left alone.
func TestSmallFilesArePacked(t *testing.T) {
	withPool(t, 3, func(r *rig) {
		s := withSmall(r, 150, two)
		first := s.inos()[7]
		s.truncate(first, 1000)
		clone := s.clone(first)
		large, single := s.create(two), s.create(placement.Layout{Copies: 2, UnitBlocks: 1})
		s.put(large, 0, blocks(meta.SmallBlocks+1, 1))
		s.put(single, 0, blocks(1, 2))
		s.quiet()

		before := map[meta.Ino]blockstore.ID{}
		peers := map[meta.Ino]string{}
		for ino := range s.want {
			e := s.extents(ino)[0]
			before[ino] = e.Span.Extent
			peers[ino] = fmt.Sprint(e.Location.Peers)
		}

		packed := s.walk()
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
			if (ino == large || ino == single) && e.Span.Extent != before[ino] {
				t.Errorf("inode %d was packed", ino)
			}
		}

		if packed != moved || packed < 120 || len(packs) > 3 { // a pair of peers may have too few files
			t.Errorf("%d pieces are said to be packed, %d are in %d packs", packed, moved, len(packs))
		}
		if s.extents(first)[0].Span != s.extents(clone)[0].Span {
			t.Error("the clone shares nothing any more")
		}

		if n := s.walk(); n != 0 {
			t.Errorf("the next walk packs %d pieces", n)
		}

		s.endSession()
		if n := s.sweepAll(); n != 0 {
			t.Errorf("%d extents were swept", n)
		}
		s.check()

		for _, ino := range s.inos() {
			s.unlink(ino)
		}
		s.check()
	})
}

func TestSparsePacksAreRewritten(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		keys := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil })
		s := withSmall(newRigWith(t, 2, keys), 32, two)
		s.walk()
		inos := s.inos()

		s.put(inos[31], 8*blockstore.Size, blocks(20, 1)) // it is not small any more
		for _, ino := range inos[:16] {
			s.unlink(ino)
		}
		s.check()
		if n := s.walk(); n != 0 {
			t.Errorf("%d pieces of a pack that is half live were packed", n)
		}

		s.unlink(inos[16])
		s.check()
		if n, again := s.walk(), s.walk(); n != 15 || again != 0 {
			t.Errorf("%d and %d pieces were packed, want 15 and 0", n, again)
		}
		s.check()
	})
}

// Files that change between the reading and the op keep their new contents, and their places are freed.
func TestFilesChangeWhileTheyArePacked(t *testing.T) {
	withPool(t, 2, func(r *rig) {
		s := withSmall(r, 24, two)
		inos := s.inos()

		s.before = func(op meta.Op) {
			if _, is := op.(meta.PackSmallFiles); !is {
				return
			}
			s.put(inos[0], 0, blocks(1, 99))
			s.truncate(inos[7], 700)
			s.unlink(inos[3])
			s.do(meta.ReapOrphans{Inos: inos[3:4]})
			s.clone(inos[4])
			old := s.extents(inos[5])
			next := slices.Clone(old)
			next[0].Location.Peers = next[0].Location.Peers[:1]
			s.do(meta.ReplaceExtents{Ino: inos[5], Old: old, New: next})
		}

		if n := s.walk(); n != 20 {
			t.Errorf("%d pieces were packed, want 20", n)
		}
		s.before = nil
		s.check()
	})
}

// A pack that one peer has not stored, or whose writer's session has ended, is named by no file and disappears.
func TestFailedPacksChangeNothing(t *testing.T) {
	withPool(t, 2, func(r *rig) {
		s := withSmall(r, 20, two)
		for name, fail := range map[string]func(){
			"put":     func() { s.faults[1].Set(faulty.Rule{Method: faulty.Put, Err: fault.NoSpace}) },
			"sync":    func() { s.faults[1].Set(faulty.Rule{Method: faulty.Sync, Err: fault.ReadOnly}) },
			"session": func() { s.before = func(op meta.Op) { s.endSessionBefore(op) } },
		} {
			time.Sleep(time.Hour) // the pool forgets the last failure
			s.settle()
			fail()
			done, err := s.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Pack: true})
			if err != nil || done.Packed != 0 || !done.Unripe {
				t.Errorf("%s: %+v, %v", name, done, err)
			}
			s.faults[1].Set()
			s.before = nil
			s.check()
		}
	})
}

func (s *small) endSessionBefore(op meta.Op) {
	if _, is := op.(meta.PackSmallFiles); is {
		s.endSession()
	}
}

// A pack is healed although the suspect's file is gone, and although no other peer has all of its files.
func TestPacksAreHealed(t *testing.T) {
	withPool(t, 3, func(r *rig) {
		s := withSmall(r, 24, placement.Layout{Copies: 3})
		s.walk()
		inos := s.inos()
		pack := s.extents(inos[0])[0].Span.Extent

		for i, ino := range inos {
			old := s.extents(ino)
			next := slices.Clone(old)
			next[0].Location.Peers = append(s.ids[:1:1], s.ids[1+i/12])
			s.do(meta.ReplaceExtents{Ino: ino, Old: old, New: next})
		}
		s.unlink(inos[0])
		s.do(meta.ReapOrphans{Inos: inos[:1]})
		s.settle()

		w := newWard(r, 0)
		for _, harm := range []func(){func() { s.stores[0].Rot(pack, 20) }, func() { s.stores[0].Lose(pack) }} {
			harm()
			w.Suspect(pack, inos[0])
			w.rest(time.Minute)
			w.rest(time.Minute)
			s.exact(s.inos()...)
		}

		w.want(repair.Rotten, repair.Healed, repair.Missing, repair.Healed)
		if w.told[0].Ino != meta.InPack {
			t.Errorf("the rot is said to be in inode %d", w.told[0].Ino)
		}
	})
}

func TestPackedFilesMoveToANewPeer(t *testing.T) {
	withPool(t, 2, func(r *rig) {
		s := withSmall(r, 80, two) // 360 blocks
		s.walk()
		s.join()
		for range 3 {
			s.balanceOnce(1000)
			s.quiet()
		}

		if n := s.spread()[2]; n < 180 {
			t.Errorf("the new peer has %d blocks of 720", n)
		}
		if s.walk() == 0 {
			t.Error("the moved files are not packed again")
		}
		s.check()

		s.drain(s.ids[1])
		s.quiet()
		s.remove(s.ids[1])
		s.check()
	})
}

// Small files change in every way, also during a walk, while members are away, join and leave.
func TestHistoriesOfSmallFiles(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(3, 12, 12)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withPool(t, 2, func(r *rig) { playSmall(withSmall(r, 40, two), rand.New(rand.NewPCG(seed, 2))) })
		})
	}
}

func playSmall(s *small, rng *rand.Rand) {
	change := func() {
		inos := s.inos()
		switch ino := inos[rng.IntN(len(inos))]; rng.IntN(6) {
		case 0:
			s.put(ino, rng.IntN(5)*blockstore.Size, blocks(1+rng.IntN(5), byte(rng.Uint32())))
		case 1:
			s.truncate(ino, rng.IntN(5000))
		case 2:
			s.clone(ino)
		case 3:
			s.put(s.create(two), 0, blocks(1+rng.IntN(8), byte(rng.Uint32())))
		default:
			if len(inos) > 1 {
				s.unlink(ino)
			}
		}
	}

	packed := s.walk()
	for range 12 {
		s.setAway(rng.IntN(4) == 0, s.ids[1+rng.IntN(len(s.ids)-1)])
		for range 12 {
			change()
		}

		var once sync.Once
		s.before = func(op meta.Op) {
			if _, is := op.(meta.PackSmallFiles); is {
				once.Do(func() { change(); change() })
			}
		}
		s.settle()
		time.Sleep(time.Second)
		done, err := s.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Pack: true,
			Files: s.inos()})
		packed += done.Packed
		if err != nil {
			s.t.Fatal(err)
		}

		s.before = nil
		s.setAway(false, s.ids...)
		s.quiet()
		switch last := s.ids[len(s.ids)-1]; {
		case rng.IntN(3) > 0:
		case len(s.ids) == 2:
			s.join()
			s.balanceOnce(500)
		default:
			s.remove(last)
			s.quiet()
		}
		s.sameAll(s.want)
	}

	s.quiet()
	s.endSession()
	s.sweepAll()
	s.check()
	if n := s.below(); n != 0 || packed <= 40 {
		s.t.Errorf("%d extents are below their copies, %d pieces were packed", n, packed)
	}
}
