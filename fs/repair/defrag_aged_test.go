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

// newImage returns an encrypted drive with the file "image".
func newImage(t *testing.T) (*yesterday, meta.Ino) {
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil })
	y := newYesterday(newRigWith(t, 2, ring))
	y.set("image", two, 0, blocks(imagePages*blockstore.RunBlocks, 1))
	return y, y.files["image"]
}

// patch overwrites the first n blocks of so many pages of the image, none next to another.
func (y *yesterday) patch(pages, n int) {
	for i := range pages {
		y.set("image", two, (2*i+1)*blockstore.RunBlocks, blocks(n, byte(i)))
	}
}

// Random histories of one image. Each walk leaves few pieces, all snapshots, no further blocks, and no further work.
func TestAnImageDoesNotAge(t *testing.T) {
	y, ino := newImage(t)
	rng := testenv.Rand(t)
	snapshots := map[string][]meta.Ino{}
	for round := range testenv.ByTier(5, 60, 300) {
		name := fmt.Sprint(rng.IntN(8))
		if snapshots[name] != nil {
			y.drop(name, snapshots[name])
		}
		snapshots[name] = y.take(name)
		for range 1 + rng.IntN(30) {
			y.set("image", two, rng.IntN(1000), blocks(1+rng.IntN(16), byte(rng.Uint32())))
		}

		y.check()
		before := y.total()
		y.defragment(0)
		if rng.IntN(4) == 0 {
			y.check()
			y.loseAndHeal(rng.IntN(2))
		}
		y.check()

		if n := len(y.extents(ino).Joined()); n > 64 || y.total() != before {
			t.Fatalf("round %d: %d pieces, and %d blocks became %d", round, n, before, y.total())
		}
		if bytes, young := y.defragment(0); bytes != 0 || young {
			t.Fatalf("round %d: %d bytes were rewritten again, young %v", round, bytes, young)
		}
	}
}

func TestRecordsAreJoinedAfterTheirSnapshot(t *testing.T) {
	y, ino := newImage(t)
	old := y.take("s")
	y.patch(40, 8)
	y.defragment(0)

	y.patch(3, 8)
	if bytes, _ := y.defragment(0); bytes != 0 {
		t.Errorf("three writes caused a rewrite of %d bytes", bytes)
	}

	y.drop("s", old)
	y.defragment(0)
	if len(y.extents(ino)) != 1 {
		t.Errorf("%d records", len(y.extents(ino)))
	}
	y.check()
}

func TestDefragmentationUnderSnapshotsLeavesRoom(t *testing.T) {
	for name, c := range map[string]struct {
		blocks       int
		clone        bool
		waits, works int64 // percent of the capacity
	}{
		"whole runs":    {8, false, 91, 85},
		"parts of runs": {1, false, 51, 45},
		"a clone":       {8, true, 51, 45},
	} {
		t.Run(name, func(t *testing.T) {
			y, ino := newImage(t)
			if c.clone {
				twin := y.file("twin", two)
				y.do(meta.CloneRange{Src: ino, Dst: twin, N: int64(len(y.want[ino]))})
				y.want[twin] = y.want[ino]
			}

			y.take("s")
			y.patch(40, c.blocks)
			y.check()

			var changes rewrite.DirtyFileTracker
			for _, percent := range []int64{c.waits, c.works} {
				y.stored = y.members[0].Capacity * percent / 100
				before := len(y.held(0))
				bytes, _, err := y.Defragment(ctx, &changes, 0, allAtOnce)
				if want := percent == c.works; err != nil || bytes > 0 != want || len(y.held(0)) > before != want {
					t.Errorf("%d%% full: %d bytes were rewritten, %v", percent, bytes, err)
				}
			}
			y.check()
		})
	}
}

func TestRemovedFilesAreNotDefragmented(t *testing.T) {
	for until, use := range map[string]func(*yesterday, meta.Ino){
		"a restore": func(y *yesterday, _ meta.Ino) { y.undelete() },
		"a write":   func(y *yesterday, ino meta.Ino) { y.mustWrite(ino, 0, y.want[ino][:blockstore.Size]) },
	} {
		y, ino := newImage(t)
		y.startTrash()
		var changes rewrite.DirtyFileTracker
		y.machine.Subscribe(&changes)
		y.patch(40, 8)
		y.unlink("image")

		if bytes, err := y.DefragmentWindow(ctx, ino, 0); bytes != 0 || err != nil {
			t.Errorf("%d bytes of a queued window were rewritten, %v", bytes, err)
		}
		if bytes, young, err := y.Defragment(ctx, &changes, 0, allAtOnce); bytes != 0 || young || err != nil {
			t.Errorf("%d bytes were rewritten, young %v, %v", bytes, young, err)
		}

		use(y, ino)
		if _, _, err := y.Defragment(ctx, &changes, 0, allAtOnce); err != nil || len(y.extents(ino)) != 1 {
			t.Errorf("%d pieces after %s, %v", len(y.extents(ino)), until, err)
		}
		y.check()
	}
}

// slowReads is a pool that counts its reads. Each takes a second.
type slowReads struct {
	repair.BlockDataPlane
	count atomic.Int64
}

func (p *slowReads) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, data []byte) error {
	p.count.Add(1)
	time.Sleep(time.Second)
	return p.BlockDataPlane.Read(ctx, s, l, data)
}

// The leader's walk and a mount's queue find the same window.
func TestRivalRewritesWasteFewReads(t *testing.T) {
	for _, onePeer := range []bool{true, false} {
		clocktest.Run(t, func(t *testing.T) {
			r, ino, data := scattered(t, two, 300, 200)
			opts := r.Options()
			most := int64(len(r.extents(ino)))
			reads := &slowReads{BlockDataPlane: opts.Pool}
			opts.Pool = reads
			slow := rewrite.New(repair.New(opts))
			rival := slow
			if !onePeer {
				rival = r.Rewriter
				most = 4
			}

			var first sync.WaitGroup
			first.Go(func() { _, _ = slow.DefragmentWindow(ctx, ino, 0) }) // it may lose
			synctest.Wait()
			if _, err := rival.DefragmentWindow(ctx, ino, 0); err != nil {
				t.Error(err)
			}
			r.quiet()
			first.Wait()

			if reads.count.Load() > most || len(r.extents(ino)) != 1 {
				t.Errorf("%d reads instead of %d left %d pieces", reads.count.Load(), most, len(r.extents(ino)))
			}
			r.same(ino, data)
		})
	}
}
