package repair_test

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var twoCopies = placement.Layout{Copies: 2}

// newOneCopyRig returns a rig with a file of n blocks that was written while the second peer was away.
func newOneCopyRig(t *testing.T, n int) (*repairRig, meta.Ino, []byte) {
	t.Helper()
	r := newRig(t, 2)
	ino := r.createFile("f", twoCopies)
	r.setAway(true, r.ids[1])
	data := testBlocks(n, 1)
	r.mustWrite(ino, 0, data)
	return r, ino, data
}

func TestRepairRestoresSecondCopy(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 9)
	mtime := r.stat(ino).Mtime
	if r.extentsBelowTarget() != 1 {
		t.Fatalf("%d below", r.extentsBelowTarget())
	}

	r.setAway(false, r.ids[1])
	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 0 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}
	if r.extentsBelowTarget() != 0 || len(r.extents(ino)[0].Location.Peers) != 2 || r.stat(ino).Mtime != mtime {
		t.Fatalf("%+v", r.extents(ino))
	}

	r.setAway(true, r.ids[0])
	r.requireContent(ino, data)
	r.setAway(false, r.ids[0])
	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)

	owner, blocks, err := r.stores[1].OwnerOf(ctx, r.extents(ino)[0].Span.Extent)
	if err != nil || owner.Ino != uint64(ino) || blocks != 9 {
		t.Fatalf("the copy is noted as %+v, %d blocks, %v", owner, blocks, err)
	}
}

// Small extents are copied concurrently, with one sync for all. Large extents are limited by the memory budget.
func TestRepairCopiesExtentsInBoundedBatches(t *testing.T) {
	for _, tc := range []struct{ extents, blocks, wantParallel int }{{100, 1, 64}, {6, blockstore.MaxBlocks, 4}} {
		clocktest.Run(t, func(t *testing.T) {
			r := newRig(t, 2)
			ino := r.createFile("f", twoCopies)
			r.setAway(true, r.ids[1])
			for i := range tc.extents {
				r.mustWrite(ino, int64(i*tc.blocks)*blockstore.Size, make([]byte, tc.blocks*blockstore.Size))
			}
			if n := len(r.extents(ino)); n != tc.extents {
				t.Fatalf("%d extents", n)
			}

			r.setAway(false, r.ids[1])
			gate := make(chan struct{})
			r.faultyStores[1].Set(faulty.Rule{Method: faulty.Put, Delay: gate})
			restoredCount := make(chan int)
			go func() {
				restored, _ := r.restoreCopies()
				restoredCount <- restored
			}()

			synctest.Wait()
			if n := r.faultyStores[1].Calls(faulty.Put); n != tc.wantParallel {
				t.Errorf("%d copies of %d blocks at once", n, tc.blocks)
			}
			close(gate)
			if restored := <-restoredCount; restored != tc.extents || r.faultyStores[1].Calls(faulty.Sync) != 1 {
				t.Errorf("raised %d, with %d syncs", restored, r.faultyStores[1].Calls(faulty.Sync))
			}
		})
	}
}

// A new replica is durable before the map refers to it.
func TestRepairSyncsBeforeItCommits(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 4)
	r.setAway(false, r.ids[1])
	r.restoreCopies()
	r.stores[1].Crash()
	r.setAway(true, r.ids[0])
	r.requireContent(ino, data)
}

func TestUnsyncedCopyDoesNotCount(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 4)
	r.setAway(false, r.ids[1])
	r.faultyStores[1].Set(faulty.Rule{Method: faulty.Sync, Err: fault.New("sync", fault.ReadOnly, "no")})
	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 1 || r.extentsBelowTarget() != 1 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}

	r.faultyStores[1].Set()
	if restored, _ := r.restoreCopies(); restored != 1 {
		t.Fatal("not raised although the peer works again")
	}
	r.requireContent(ino, data)
	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
}

func TestRepairNeedsAnAvailablePeer(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 4)
	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 1 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}
	if r.proposalCount() != 0 {
		t.Fatal("an op was proposed")
	}
	r.requireContent(ino, data)
}

// An absent peer that comes back finds everything unchanged: nothing was copied or deleted because of it.
func TestAbsenceCausesNoCopies(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", twoCopies)
	data := testBlocks(30, 2)
	r.mustWrite(ino, 0, data)
	before := r.extents(ino)[0].Location

	r.setAway(true, before.Peers[0])
	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 0 || r.proposalCount() != 0 {
		t.Errorf("raised %d, left %d, %d ops", restored, remaining, r.proposalCount())
	}

	r.setAway(false, before.Peers[0])
	r.runUntilIdle()
	if after := r.extents(ino)[0].Location; !slices.Equal(after.Peers, before.Peers) {
		t.Errorf("the file was on %v and is on %v", before, after)
	}
	r.checkStoresMatchMaps(ino)
	r.requireContent(ino, data)
}

func TestRemovedMemberIsReplaced(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", twoCopies)
	data := testBlocks(30, 2)
	r.mustWrite(ino, 0, data)

	lostPeer := r.extents(ino)[0].Location.Peers[0]
	r.setAway(true, lostPeer)
	r.markLost(lostPeer)
	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 0 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}

	r.requireContent(ino, data)
	holders := r.extents(ino)[0].Location.Peers
	if len(slices.DeleteFunc(slices.Clone(holders), func(id cluster.PeerID) bool { return id == lostPeer })) != 2 {
		t.Fatalf("%v", holders)
	}
}

// Partly overwritten extents are rewritten, because a copy of one piece would be mistaken for the whole extent.
func TestRepairRewritesPartialExtents(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 16)
	copy(data[5*512:], testBlocks(4, 9))
	r.mustWrite(ino, 5*512, testBlocks(4, 9))
	before := r.extents(ino)
	if len(before) != 3 {
		t.Fatalf("%d pieces", len(before))
	}

	r.setAway(false, r.ids[1])
	if restored, remaining := r.restoreCopies(); restored != 3 || remaining != 0 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}

	r.requireContent(ino, data)
	for _, e := range r.extents(ino) {
		if len(e.Location.Peers) != 2 || e.Span.First != 0 || e.Span.Extent == before[0].Span.Extent {
			t.Fatalf("%+v", e)
		}
		copied := e.Span.Extent == before[1].Span.Extent // the piece that was written as a whole extent
		if n, _, err := r.stores[1].OwnerOf(ctx, e.Span.Extent); err != nil ||
			(n.Session != 1 && !copied) || n.Off != e.Off {
			t.Fatalf("noted as %+v, %v: the sweep needs the file and session", n, err)
		}
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
}

// An open file can stay delegated indefinitely. Repair must not wait for it to be closed.
func TestRepairRewritesPartialExtentsOfOpenFile(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createOpenFile("f", twoCopies)
	r.setAway(true, r.ids[1])
	data := testBlocks(16, 1)
	r.mustWrite(ino, 0, data)
	copy(data[5*512:], testBlocks(4, 9))
	r.mustWrite(ino, 5*512, testBlocks(4, 9))

	r.restoreCopies()
	if r.stat(ino).DelegatedTo == 0 || len(r.storedBlocks(0)) != 2 {
		t.Errorf("delegated to session %d, in %d extents: something was done although no peer is there",
			r.stat(ino).DelegatedTo, len(r.storedBlocks(0)))
	}

	r.setAway(false, r.ids[1])
	if restored, remaining := r.restoreCopies(); restored != 3 || remaining != 0 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}

	r.setAway(true, r.ids[0])
	r.requireContent(ino, data)
	r.setAway(false, r.ids[0])
	r.runUntilIdle()
	r.checkStoresMatchMaps(ino)
}

// After a truncation inside a block, the rest of that block reads as zeros. That also holds after the piece was
// rewritten and the file was extended.
func TestRepairKeepsTailOfTruncatedBlock(t *testing.T) {
	for _, overwritten := range []bool{false, true} {
		r, ino, data := newOneCopyRig(t, 8)
		if overwritten {
			copy(data[:512], testBlocks(1, 5))
			r.mustWrite(ino, 0, testBlocks(1, 5))
		}
		r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 5*512 + 77})
		r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 8 * 512})
		clear(data[5*512+77:])

		r.setAway(false, r.ids[1])
		if _, remaining := r.restoreCopies(); remaining != 0 || r.extentsBelowTarget() != 0 {
			t.Fatalf("left %d", remaining)
		}

		m := r.extents(ino)
		if m[len(m)-1].Tail != 77 {
			t.Fatalf("tail %d", m[len(m)-1].Tail)
		}
		r.requireContent(ino, data)
		r.runUntilIdle()
		r.checkStoresMatchMaps(ino)
	}
}

// A write between the copy and the commit wins, and the unused copy is deleted.
func TestWriteDuringRepairLeavesNoOrphanedCopies(t *testing.T) {
	for _, splitExtent := range []bool{false, true} {
		clocktest.Run(t, func(t *testing.T) {
			r, ino, data := newOneCopyRig(t, 8)
			if splitExtent {
				r.mustWrite(ino, 512, data[512:1024])
			}

			stop := r.startPool()
			defer stop()
			r.setAway(false, r.ids[1])
			var once sync.Once
			r.beforeOp = func(meta.Op) {
				once.Do(func() {
					for i := range 8 {
						r.mustWrite(ino, int64(i)*512, testBlocks(1, byte(40+i)))
						copy(data[i*512:], testBlocks(1, byte(40+i)))
					}
				})
			}

			if restored, remaining := r.restoreCopies(); restored != 0 || remaining == 0 {
				t.Fatalf("raised %d, left %d", restored, remaining)
			}
			r.requireContent(ino, data)
			r.runUntilIdle()
			r.requireContent(ino, data)

			time.Sleep(time.Minute)
			r.sweepAll() // session 1 is alive, so none of its extents are swept
			r.endSession()
			r.sweepAll()
			r.checkStoresMatchMaps(ino)
		})
	}
}

// If a rewrite gains no additional replica, its new extent is deleted.
func TestUselessRewriteIsDeleted(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, ino, data := newOneCopyRig(t, 8)
		stop := r.startPool()
		defer stop()
		copy(data[3*512:], testBlocks(1, 5))
		r.mustWrite(ino, 3*512, testBlocks(1, 5))

		r.setAway(false, r.ids[1])
		r.faultyStores[1].Set(faulty.Rule{Method: faulty.Put, Err: fault.New("put", fault.NoSpace, "no")})
		if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 3 {
			t.Fatalf("raised %d, left %d", restored, remaining)
		}

		time.Sleep(time.Minute)
		r.settle()
		r.settle()
		r.checkStoresMatchMaps(ino)
		r.requireContent(ino, data)
	})
}

// A longer copy from a failed attempt does not prevent a shorter one.
func TestRepairSucceedsDespiteLongerLeftoverCopy(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 8)
	r.setAway(false, r.ids[1])
	e := r.extents(ino)[0]
	if err := r.pool.Copy(ctx, e.Span, blockstore.ExtentOwner{Ino: uint64(ino)}, e.Location, r.ids[1]); err != nil {
		t.Fatal(err)
	}

	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 3 * 512})
	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 0 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}

	r.requireContent(ino, data[:3*512])
	r.runUntilIdle()
	r.sweepAll()
	r.checkStoresMatchMaps(ino)
}

// A peer that restarted before it synced its copy may have lost it. The copy does not count and is made again.
func TestCopyOnARestartedPeerDoesNotCount(t *testing.T) {
	r, ino, data := newOneCopyRig(t, 4)
	r.setAway(false, r.ids[1])
	r.pool.RecordStart(r.ids[1], 1)
	r.faultyStores[1].Set(faulty.Rule{Method: faulty.Sync, First: func() {
		r.stores[1].Crash()
		r.pool.RecordStart(r.ids[1], 2)
	}})

	if restored, remaining := r.restoreCopies(); restored != 0 || remaining != 1 {
		t.Fatalf("raised %d, left %d", restored, remaining)
	}

	r.faultyStores[1].Set()
	if restored, remaining := r.restoreCopies(); restored != 1 || remaining != 0 {
		t.Fatalf("then raised %d, left %d", restored, remaining)
	}
	r.setAway(true, r.ids[0])
	r.requireContent(ino, data)
}
