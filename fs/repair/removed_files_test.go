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
	ring      *crypt.KeyRing
	encrypted atomic.Bool
}

// requireAllExtents fails the test unless fn accepts every extent.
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
				r := &removedFilesRig{}
				r.ring = crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
					return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[r.encrypted.Load()], nil
				})
				r.snapshotRig = newSnapshotRig(newRigWith(t, 3, r.ring))

				const files = 44
				for i := range files {
					switch name := fmt.Sprint(i); {
					case i < 20: // enough for a pack
						r.writeFile(name, placement.Layout{Copies: 3}, 0, testBlocks(2, byte(i)))
					case i < 40:
						r.writeFile(name, twoCopies, 0, testBlocks(40, byte(i)))
					default: // enough for a stripe
						r.writeFile(name, twoPlusOneStripe, 0, testBlocks(520, byte(i)))
					}
				}

				release := r.emptyTrash
				if holder == "trash" {
					r.startTrash()
				} else {
					inos := r.takeSnapshot("s")
					release = func() { r.dropSnapshot("s", inos) }
				}

				for i := range files {
					r.unlink(fmt.Sprint(i))
				}
				r.checkAgainstModel()
				if len(r.want) != files {
					t.Fatalf("%d files are held", len(r.want))
				}

				r.checkConversion()
				r.checkEncryption()
				r.checkScrub()
				r.checkRebalance()
				r.checkDrainAndRepair()

				release()
				r.checkAgainstModel()
				if r.totalBlocks() != 0 {
					t.Errorf("%d blocks are left", r.totalBlocks())
				}
			})
		})
	}
}

func (r *removedFilesRig) checkEncryption() {
	r.encrypted.Store(true)
	r.ring.Invalidate()
	r.encrypt(func() error { return nil })
	r.requireAllExtents("encrypted", func(_ meta.Inode, e extent.Extent) bool { return e.Location.IsSealed() })
}

func (r *removedFilesRig) checkConversion() {
	r.runPackPass()
	smallFileExtents := map[blockstore.ID]bool{}
	r.requireAllExtents("as its layout asks", func(n meta.Inode, e extent.Extent) bool {
		if n.Blocks <= meta.SmallBlocks {
			smallFileExtents[e.Span.Extent] = true
		}
		return e.Location.IsStriped() == n.Layout.IsStriped()
	})
	if len(smallFileExtents) != 1 {
		r.t.Errorf("the small files are in %d extents", len(smallFileExtents))
	}
}

// checkScrub damages all replicas and shards of a peer. Its scrub must find them, and have them healed.
func (r *removedFilesRig) checkScrub() {
	stored := r.storedBlocks(0)
	for id := range stored {
		if id[len(id)-2]%2 == 0 {
			r.stores[0].Lose(id)
		} else {
			r.stores[0].Rot(id, 0)
		}
	}

	scrub := newScrubFixture(r.repairRig, repair.ScrubState{Began: time.Now()})
	healer := newHealer(r.repairRig, 0)
	scrub.OnMissing = healer.Suspect
	scrub.OnRotten = healer.SuspectRotten
	scrub.runDuring(func() {
		scrub.Start()
		time.Sleep(time.Minute)
	})
	if found := scrub.lastSavedState().Found; found < uint64(len(stored)) || found == 0 {
		r.t.Errorf("the scrub has found %d of %d", found, len(stored))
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
		leavingPeer := r.ids[1]
		if drained {
			r.drain(leavingPeer)
			r.runUntilIdle()
			r.setAway(true, r.ids[2]) // the data must not depend on the drained peer
		}
		r.removeMember(leavingPeer)
		r.requireContents(r.want)
		r.setAway(false, r.ids...)
		r.checkAgainstModel()
		if r.extentsBelowTarget() > 0 {
			r.t.Errorf("%d extents lack copies", r.extentsBelowTarget())
		}
	}
}
