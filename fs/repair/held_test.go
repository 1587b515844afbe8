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

// removedFilesRig is a drive whose files are all removed. Only the trash or a snapshot holds their bytes.
type removedFilesRig struct {
	*snapshotRig
	ring   *crypt.KeyRing
	sealed atomic.Bool
}

// requireAllExtents fails the test unless every piece is as fn wants it.
func (r *removedFilesRig) requireAllExtents(what string, fn func(meta.Inode, extent.Extent) bool) {
	r.t.Helper()
	r.checkAgainstModel()
	for ino := range r.want {
		for _, e := range r.extents(ino) {
			if !fn(r.stat(ino), e) {
				r.t.Fatalf("%+v of inode %x is not %s", e, ino, what)
			}
		}
	}
}

// Each kind of background work treats removed files like others. Their blocks are freed with the trash or snapshot.
func TestBackgroundWorkCoversRemovedFiles(t *testing.T) {
	for _, holder := range []string{"trash", "snapshot"} {
		t.Run(holder, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				x := &removedFilesRig{}
				x.ring = crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
					return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[x.sealed.Load()], nil
				})
				x.snapshotRig = newSnapshotRig(newRigWith(t, 3, x.ring))

				const files = 44
				for i := range files {
					switch name := fmt.Sprint(i); {
					case i < 20: // enough for a pack
						x.writeFile(name, placement.Layout{Copies: 3}, 0, testBlocks(2, byte(i)))
					case i < 40:
						x.writeFile(name, twoCopies, 0, testBlocks(40, byte(i)))
					default: // enough for a stripe
						x.writeFile(name, twoPlusOneStripe, 0, testBlocks(520, byte(i)))
					}
				}

				release := x.emptyTrash
				if holder == "trash" {
					x.startTrash()
				} else {
					inos := x.takeSnapshot("s")
					release = func() { x.dropSnapshot("s", inos) }
				}

				for i := range files {
					x.unlink(fmt.Sprint(i))
				}
				x.checkAgainstModel()
				if len(x.want) != files {
					t.Fatalf("%d files are held", len(x.want))
				}

				x.checkConversion()
				x.checkEncryption()
				x.checkScrub()
				x.checkRebalance()
				x.checkDrainAndRepair()

				release()
				x.checkAgainstModel()
				if x.totalBlocks() != 0 {
					t.Errorf("%d blocks are left", x.totalBlocks())
				}
			})
		})
	}
}

func (r *removedFilesRig) checkEncryption() {
	r.sealed.Store(true)
	r.ring.Invalidate()
	r.encrypt(func() error { return nil })
	r.requireAllExtents("encrypted", func(_ meta.Inode, e extent.Extent) bool { return e.Location.IsSealed() })
}

func (r *removedFilesRig) checkConversion() {
	r.runPackPass()
	small := map[blockstore.ID]bool{}
	r.requireAllExtents("as its layout asks", func(n meta.Inode, e extent.Extent) bool {
		if n.Blocks <= meta.SmallBlocks {
			small[e.Span.Extent] = true
		}
		return e.Location.IsStriped() == n.Layout.IsStriped()
	})
	if len(small) != 1 {
		r.t.Errorf("the small files are in %d extents", len(small))
	}
}

// checkScrub damages all replicas and shards of a peer. Its scrub must find them, and have them healed.
func (r *removedFilesRig) checkScrub() {
	held := r.storedBlocks(0)
	for id := range held {
		if id[len(id)-2]%2 == 0 {
			r.stores[0].Lose(id)
		} else {
			r.stores[0].Rot(id, 0)
		}
	}

	s := newScrubFixture(r.repairRig, repair.ScrubState{Began: time.Now()})
	healer := newHealer(r.repairRig, 0)
	s.Suspect = healer.Suspect
	s.runDuring(func() {
		s.Start()
		time.Sleep(time.Minute)
	})
	if found := s.saved().Found; found < uint64(len(held)) || found == 0 {
		r.t.Errorf("the scrub has found %d of %d", found, len(held))
	}

	healer.advanceUntilIdle(0)
	healer.advanceUntilIdle(time.Minute)
	r.checkAgainstModel()
}

func (r *removedFilesRig) checkRebalance() {
	r.addMember()
	r.addMember()
	r.balanceOnce(3000)
	r.checkAgainstModel()
	if slices.Min(r.blocksPerMember()) == 0 {
		r.t.Errorf("after rebalancing, the peers have %v blocks", r.blocksPerMember())
	}
}

func (r *removedFilesRig) checkDrainAndRepair() {
	for _, drained := range []bool{true, false} {
		gone := r.ids[1]
		if drained {
			r.drain(gone)
			r.runUntilIdle()
			r.setAway(true, r.ids[2]) // the data must not depend on the drained peer
		}
		r.removeMember(gone)
		r.requireContents(r.want)
		r.setAway(false, r.ids...)
		r.checkAgainstModel()
		if r.extentsBelowTarget() > 0 {
			r.t.Errorf("%d extents lack copies", r.extentsBelowTarget())
		}
	}
}
