package repair_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
)

// removedFiles is a drive whose files are all removed. Only the trash or a snapshot holds their bytes.
type removedFiles struct {
	*yesterday
	ring   *crypt.KeyRing
	sealed atomic.Bool
}

// all fails the test unless every piece is as fn wants it.
func (x *removedFiles) all(what string, fn func(meta.Inode, extent.Extent) bool) {
	x.t.Helper()
	x.check()
	for ino := range x.want {
		for _, e := range x.extents(ino) {
			if !fn(x.stat(ino), e) {
				x.t.Fatalf("%+v of inode %x is not %s", e, ino, what)
			}
		}
	}
}

// Each kind of background work does to removed files what it does to others. Their blocks go with their holder.
func TestBackgroundWorkCoversRemovedFiles(t *testing.T) {
	for _, holder := range []string{"trash", "snapshot"} {
		t.Run(holder, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				x := &removedFiles{}
				x.ring = crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
					return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[x.sealed.Load()], nil
				})
				x.yesterday = newYesterday(newRigWith(t, 3, x.ring))

				const files = 44
				for i := range files {
					switch name := fmt.Sprint(i); {
					case i < 20: // enough for a pack
						x.set(name, placement.Layout{Copies: 3}, 0, blocks(2, byte(i)))
					case i < 40:
						x.set(name, two, 0, blocks(40, byte(i)))
					default: // enough for a stripe
						x.set(name, twoAndOne, 0, blocks(520, byte(i)))
					}
				}

				release := x.emptyTrash
				if holder == "trash" {
					x.startTrash()
				} else {
					inos := x.take("s")
					release = func() { x.drop("s", inos) }
				}

				for i := range files {
					x.unlink(fmt.Sprint(i))
				}
				x.check()
				if len(x.want) != files {
					t.Fatalf("%d files are held", len(x.want))
				}

				x.converted()
				x.encrypted()
				x.scrubbed()
				x.rebalanced()
				x.drainedAndRepaired()

				release()
				x.check()
				if x.total() != 0 {
					t.Errorf("%d blocks are left", x.total())
				}
			})
		})
	}
}

func (x *removedFiles) encrypted() {
	x.sealed.Store(true)
	x.ring.Invalidate()
	x.encrypt(func() error { return nil })
	x.all("encrypted", func(_ meta.Inode, e extent.Extent) bool { return e.Location.IsSealed() })
}

func (x *removedFiles) converted() {
	x.pack()
	small := map[blockstore.ID]bool{}
	x.all("as its layout asks", func(n meta.Inode, e extent.Extent) bool {
		if n.Blocks <= meta.SmallBlocks {
			small[e.Span.Extent] = true
		}
		return e.Location.IsStriped() == n.Layout.IsStriped()
	})
	if len(small) != 1 {
		x.t.Errorf("the small files are in %d extents", len(small))
	}
}

// scrubbed damages all replicas and shards of a peer. Its scrub must find them, and have them healed.
func (x *removedFiles) scrubbed() {
	held := x.held(0)
	for id := range held {
		if id[len(id)-2]%2 == 0 {
			x.stores[0].Lose(id)
		} else {
			x.stores[0].Rot(id, 0)
		}
	}

	s := newScrubbed(x.rig, repair.ScrubState{Began: time.Now()})
	w := newWard(x.rig, 0)
	s.Suspect = w.Suspect
	s.run(func() {
		s.Start()
		time.Sleep(time.Minute)
	})
	if found := s.saved().Found; found < uint64(len(held)) || found == 0 {
		x.t.Errorf("the scrub has found %d of %d", found, len(held))
	}

	w.rest(0)
	w.rest(time.Minute)
	x.check()
}

func (x *removedFiles) rebalanced() {
	x.join()
	x.join()
	x.balanceOnce(3000)
	x.check()
	if slices.Min(x.spread()) == 0 {
		x.t.Errorf("after rebalancing, the peers have %v blocks", x.spread())
	}
}

func (x *removedFiles) drainedAndRepaired() {
	for _, drained := range []bool{true, false} {
		gone := x.ids[1]
		if drained {
			x.drain(gone)
			x.quiet()
			x.setAway(true, x.ids[2]) // the data must not depend on the drained peer
		}
		x.remove(gone)
		x.sameAll(x.want)
		x.setAway(false, x.ids...)
		x.check()
		if x.below() > 0 {
			x.t.Errorf("%d extents lack copies", x.below())
		}
	}
}
