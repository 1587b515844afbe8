package repair_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

const imagePages = 128

// newImageRig returns an encrypted drive with the file "image".
func newImageRig(t *testing.T) (*snapshotRig, meta.Ino) {
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil })
	s := newSnapshotRig(newRigWith(t, 2, ring))
	s.writeFile("image", twoCopies, 0, testBlocks(imagePages*blockstore.RunBlocks, 1))
	return s, s.files["image"]
}

// patchImage overwrites the first n blocks of the given number of pages, none next to another.
func (s *snapshotRig) patchImage(pages, n int) {
	for i := range pages {
		s.writeFile("image", twoCopies, (2*i+1)*blockstore.RunBlocks, testBlocks(n, byte(i)))
	}
}

// One disk image gets random writes and snapshots. After each walk it must have few pieces and intact snapshots, with
// no leaked blocks and no work left.
func TestDefragmentationBoundsPiecesUnderRandomSnapshots(t *testing.T) {
	s, ino := newImageRig(t)
	rng := testenv.Rand(t)
	snapshots := map[string][]meta.Ino{}
	for round := range testenv.ByTier(5, 60, 300) {
		name := fmt.Sprint(rng.IntN(8))
		if snapshots[name] != nil {
			s.dropSnapshot(name, snapshots[name])
		}
		snapshots[name] = s.takeSnapshot(name)
		for range 1 + rng.IntN(30) {
			s.writeFile("image", twoCopies, rng.IntN(1000), testBlocks(1+rng.IntN(16), byte(rng.Uint32())))
		}

		s.checkAgainstModel()
		before := s.totalBlocks()
		s.defragment(0)
		if rng.IntN(4) == 0 {
			s.checkAgainstModel()
			s.loseAndHeal(rng.IntN(2))
		}
		s.checkAgainstModel()

		if n := len(s.extents(ino).Joined()); n > 64 || s.totalBlocks() != before {
			t.Fatalf("round %d: %d pieces, and %d blocks became %d", round, n, before, s.totalBlocks())
		}
		if bytes, young := s.defragment(0); bytes != 0 || young {
			t.Fatalf("round %d: %d bytes were rewritten again, young %v", round, bytes, young)
		}
	}
}

func TestRecordsAreJoinedOnceTheirSnapshotIsDropped(t *testing.T) {
	s, ino := newImageRig(t)
	old := s.takeSnapshot("s")
	s.patchImage(40, 8)
	s.defragment(0)

	s.patchImage(3, 8)
	if bytes, _ := s.defragment(0); bytes != 0 {
		t.Errorf("three writes caused a rewrite of %d bytes", bytes)
	}

	s.dropSnapshot("s", old)
	s.defragment(0)
	if len(s.extents(ino)) != 1 {
		t.Errorf("%d records", len(s.extents(ino)))
	}
	s.checkAgainstModel()
}

func TestDefragmentationUnderSnapshotsLeavesRoom(t *testing.T) {
	for name, tc := range map[string]struct {
		blocks                       int
		clone                        bool
		tooFullPercent, roomyPercent int64 // percent of the capacity
	}{
		"whole runs":    {8, false, 91, 85},
		"parts of runs": {1, false, 51, 45},
		"a clone":       {8, true, 51, 45},
	} {
		t.Run(name, func(t *testing.T) {
			s, ino := newImageRig(t)
			if tc.clone {
				clone := s.createFile("twin", twoCopies)
				s.mustApply(meta.CloneRange{Src: ino, Dst: clone, N: int64(len(s.want[ino]))})
				s.want[clone] = s.want[ino]
			}

			s.takeSnapshot("s")
			s.patchImage(40, tc.blocks)
			s.checkAgainstModel()

			var changes rewrite.DirtyFileTracker
			for _, percent := range []int64{tc.tooFullPercent, tc.roomyPercent} {
				s.storedBytes = s.members[0].Capacity * percent / 100
				before := len(s.storedBlocks(0))
				bytes, _, err := s.Defragment(ctx, &changes, 0, unlimitedRate)
				if want := percent == tc.roomyPercent; err != nil || bytes > 0 != want ||
					len(s.storedBlocks(0)) > before != want {
					t.Errorf("%d%% full: %d bytes were rewritten, %v", percent, bytes, err)
				}
			}
			s.checkAgainstModel()
		})
	}
}

func TestRemovedFilesAreNotDefragmented(t *testing.T) {
	for event, useFile := range map[string]func(*snapshotRig, meta.Ino){
		"a restore": func(s *snapshotRig, _ meta.Ino) { s.undelete() },
		"a write":   func(s *snapshotRig, ino meta.Ino) { s.mustWrite(ino, 0, s.want[ino][:blockstore.Size]) },
	} {
		s, ino := newImageRig(t)
		s.startTrash()
		var changes rewrite.DirtyFileTracker
		s.machine.Subscribe(&changes)
		s.patchImage(40, 8)
		s.unlink("image")

		if bytes, err := s.DefragmentWindow(ctx, ino, 0); bytes != 0 || err != nil {
			t.Errorf("%d bytes of a queued window were rewritten, %v", bytes, err)
		}
		if bytes, young, err := s.Defragment(ctx, &changes, 0, unlimitedRate); bytes != 0 || young || err != nil {
			t.Errorf("%d bytes were rewritten, young %v, %v", bytes, young, err)
		}

		useFile(s, ino)
		if _, _, err := s.Defragment(ctx, &changes, 0, unlimitedRate); err != nil || len(s.extents(ino)) != 1 {
			t.Errorf("%d pieces after %s, %v", len(s.extents(ino)), event, err)
		}
		s.checkAgainstModel()
	}
}

// slowReadPool is a pool that counts its reads. Each takes a second.
type slowReadPool struct {
	repair.BlockDataPlane
	count atomic.Int64
}

func (p *slowReadPool) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, data []byte) error {
	p.count.Add(1)
	time.Sleep(time.Second)
	return p.BlockDataPlane.Read(ctx, s, l, data)
}

// The leader's walk and a mount's queue find the same window.
func TestConcurrentDefragmentationsWasteFewReads(t *testing.T) {
	for _, onePeer := range []bool{true, false} {
		clocktest.Run(t, func(t *testing.T) {
			r, ino, data := newFragmentedRig(t, twoCopies, 300, 200)
			opts := r.Options()
			maxReads := int64(len(r.extents(ino)))
			slowPool := &slowReadPool{BlockDataPlane: opts.Pool}
			opts.Pool = slowPool
			slowRewriter := rewrite.New(repair.New(opts))
			rival := slowRewriter
			if !onePeer {
				rival = r.Rewriter
				maxReads = 4
			}

			var firstRewrite sync.WaitGroup
			firstRewrite.Go(func() { _, _ = slowRewriter.DefragmentWindow(ctx, ino, 0) }) // it may lose the race
			synctest.Wait()
			if _, err := rival.DefragmentWindow(ctx, ino, 0); err != nil {
				t.Error(err)
			}
			r.runUntilIdle()
			firstRewrite.Wait()

			if slowPool.count.Load() > maxReads || len(r.extents(ino)) != 1 {
				t.Errorf("%d reads instead of %d left %d pieces", slowPool.count.Load(), maxReads, len(r.extents(ino)))
			}
			r.requireContent(ino, data)
		})
	}
}
