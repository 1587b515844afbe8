package repair_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

var twoPlusOneStripe = placement.Layout{Data: 2, Parity: 1}

// convert converts all data of the files, and fails the test if any is left.
func (r *repairRig) convert(inos ...meta.Ino) rewrite.ConvertResult {
	r.t.Helper()
	r.settle()
	time.Sleep(2 * time.Millisecond) // IDs have a resolution of milliseconds
	result, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
	if err != nil || result.Left > 0 {
		r.t.Fatalf("%+v %v", result, err)
	}
	return result
}

// createErasureCodedFiles creates small and large files with an erasure-coded layout.
func (r *repairRig) createErasureCodedFiles(n int) (inos []meta.Ino, want map[meta.Ino][]byte) {
	r.t.Helper()
	want = map[meta.Ino][]byte{}
	for i := range n {
		ino := r.createFile(fmt.Sprint("f", i), twoPlusOneStripe)
		want[ino] = testBlocks(1+i*i%40, byte(i))
		r.mustWrite(ino, 0, want[ino])
		inos = append(inos, ino)
	}
	return inos, want
}

func (r *repairRig) requireContents(want map[meta.Ino][]byte) {
	r.t.Helper()
	for ino, b := range want {
		r.requireContent(ino, b)
	}
}

func TestConversionTurnsReplicasIntoStripes(t *testing.T) {
	r := newRig(t, 4)
	inos, want := r.createErasureCodedFiles(30)
	done := r.convert(inos...)
	if done.Stripes != 1 {
		t.Errorf("%d stripes for 30 small files", done.Stripes)
	}

	for _, ino := range inos {
		for _, e := range r.extents(ino) {
			if !e.Location.IsStriped() {
				t.Fatalf("inode %d has %+v", ino, e)
			}
		}
	}

	r.runUntilIdle()
	r.checkStoresMatchMaps(inos...) // the replicas are gone
	storedBlocks := int64(0)
	logicalBlocks := int64(0)
	for i := range r.ids {
		for _, n := range r.storedBlocks(i) {
			storedBlocks += int64(n)
		}
	}
	for _, b := range want {
		logicalBlocks += int64(len(b)) / blockstore.Size
	}
	if storedBlocks > logicalBlocks*3/2+3 {
		t.Errorf("%d blocks are stored for %d", storedBlocks, logicalBlocks)
	}

	for _, id := range r.ids {
		r.setAway(true, id)
		r.requireContents(want)
		r.setAway(false, id)
	}
}

// Recently written files, files whose mount does not end the delegation, and files with a replicated layout stay
// replicated.
func TestConversionSkipsRecentAndReplicatedFiles(t *testing.T) {
	r := newRig(t, 4)
	replicated, striped := r.createFile("plain", placement.Layout{Copies: 2}), r.createFile("ec", twoPlusOneStripe)
	r.mustWrite(replicated, 0, testBlocks(8, 1))
	r.mustWrite(striped, 0, testBlocks(8, 2))
	r.settle()

	result, err := r.Convert(ctx, rewrite.ConvertOptions{
		Before: time.Now().Add(-time.Hour),
		Rate:   1 << 40,
		Files:  []meta.Ino{replicated, striped},
	})
	if err != nil || result.Stripes != 0 || !result.HasRecent {
		t.Fatalf("%+v %v", result, err)
	}
	if result, err = r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40}); err != nil ||
		result.Stripes != 0 {
		t.Fatalf("a stripe for 4 KiB: %+v %v", result, err)
	}

	r.convert(replicated, striped)
	if r.extents(replicated)[0].Location.IsStriped() || !r.extents(striped)[0].Location.IsStriped() {
		t.Fatal("the wrong file was converted")
	}
}

// A conversion that fails at any step keeps the old data, and leaks no extents.
func TestFailedConversionKeepsReplicas(t *testing.T) {
	for name, injectFailure := range map[string]func(r *repairRig){
		"a peer dies": func(r *repairRig) { r.setAway(true, r.ids[0], r.ids[1]) },
		"the leader's session ends before the op": func(r *repairRig) {
			r.beforeOp = func(op meta.Op) {
				if _, ok := op.(meta.MakeStripe); ok {
					r.session = 99
				}
			}
		},
		"all is overwritten before the op": func(r *repairRig) {
			r.beforeOp = func(op meta.Op) {
				if stripeOp, ok := op.(meta.MakeStripe); ok {
					r.beforeOp = nil
					for _, piece := range stripeOp.Pieces {
						r.mustWrite(piece.Ino, piece.Off, testBlocks(int(piece.Span.Count), 77))
					}
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 4)
			inos, want := r.createErasureCodedFiles(5)
			r.settle()
			time.Sleep(2 * time.Millisecond)

			injectFailure(r)
			result, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
			if result.Stripes != 0 || result.Left == 0 {
				t.Fatalf("%+v %v", result, err)
			}

			r.beforeOp = nil
			r.session = 1
			r.setAway(false, r.ids...)
			for ino := range want {
				for _, e := range r.extents(ino) {
					if e.Location.IsStriped() {
						t.Fatalf("inode %d names %+v", ino, e)
					}
				}
				if name != "all is overwritten before the op" {
					r.requireContent(ino, want[ino])
				}
			}

			r.runUntilIdle()
			r.endSession() // the sweep spares the extents of a live session
			r.sweepAll()
			r.checkStoresMatchMaps(inos...)
		})
	}
}

func TestConcurrentConversionsWasteNoSpace(t *testing.T) {
	r := newRig(t, 3)
	inos, want := r.createErasureCodedFiles(30)
	r.settle()

	opts := r.Options()
	puts := r.faultyStores[0].Calls(faulty.Put)
	overtaken := false
	opts.View = func() (*meta.StateView, error) {
		if !overtaken && r.faultyStores[0].Calls(faulty.Put) > puts { // the shards are written
			overtaken = true
			r.convert(inos[:10]...)
		}
		return r.newestView()
	}

	convertAll := rewrite.ConvertOptions{Before: time.Now().Add(time.Minute), Rate: 1 << 40, Files: inos}
	result, err := rewrite.New(repair.New(opts)).Convert(ctx, convertAll)
	if err != nil || result.Err != nil || result.Stripes != 0 || result.Left == 0 {
		t.Fatalf("%+v %v", result, err)
	}

	r.convert(inos...)
	r.requireContents(want)
	v := r.metaView()
	defer v.Close()
	for _, ino := range inos {
		s, ok, err := v.Stripe(r.extents(ino)[0].Span.Extent)
		if err != nil || !ok || s.Live+1 < 2*s.Blocks {
			t.Fatalf("inode %d is in %+v: %v", ino, s, err)
		}
	}
}

// If the peer of a shard was removed, the shard is rebuilt on a peer without another shard of the stripe. All data
// stays readable.
func TestLostShardIsRebuilt(t *testing.T) {
	r := newRig(t, 5)
	inos, want := r.createErasureCodedFiles(20)
	r.convert(inos...)
	r.runUntilIdle()

	for range 2 {
		holders := r.extents(inos[0])[0].Location.Peers
		// The first peer keeps the session.
		removedPeer := holders[slices.IndexFunc(holders, func(id cluster.PeerID) bool { return id != r.ids[0] })]
		r.removeMember(removedPeer)
		if r.extentsBelowTarget() == 0 {
			t.Fatal("a stripe lacks a shard, but is not listed for repair")
		}
		r.requireContents(want)
		if restored, remaining := r.restoreCopies(); restored == 0 || remaining > 0 {
			t.Fatalf("raised %d, left %d", restored, remaining)
		}
		if n := r.extentsBelowTarget(); n != 0 {
			t.Fatalf("%d are below their target after repair", n)
		}
		r.requireContents(want)
		holders = r.extents(inos[0])[0].Location.Peers
		if slices.Contains(holders, removedPeer) || len(holders) != 3 {
			t.Fatalf("shards are on %v", holders)
		}
	}

	// One more peer may be away now.
	r.setAway(true, r.extents(inos[0])[0].Location.Peers[0])
	r.requireContents(want)
}

// If fewer peers are left than a stripe has shards, its files become replicated again and lose nothing.
func TestStripeBecomesReplicasWhenPeersAreTooFew(t *testing.T) {
	r := newRig(t, 3)
	inos, want := r.createErasureCodedFiles(20)
	r.convert(inos...)
	r.mustApply(meta.CloneRange{Src: inos[7], Dst: inos[8], DstOff: 64 * blockstore.Size, N: blockstore.Size})
	want[inos[8]] = slices.Concat(want[inos[8]],
		make([]byte, 64*blockstore.Size-len(want[inos[8]])), want[inos[7]][:blockstore.Size])
	r.runUntilIdle()

	v := r.metaView()
	effect, err := v.EffectOfRemoving(r.ids[2:], r.ids[:2])
	v.Close()
	if err != nil || effect.Less.Extents == 0 || effect.Only.Extents != 0 {
		t.Fatalf("%+v %v", effect, err)
	}

	r.removeMember(r.ids[2])
	r.runUntilIdle()
	if n := r.extentsBelowTarget(); n != 0 {
		t.Fatalf("%d are below their target", n)
	}

	for _, id := range r.ids[:2] {
		r.setAway(true, id)
		r.requireContents(want)
		r.setAway(false, id)
	}
	r.checkStoresMatchMaps(inos...)
}

// After overwriting, truncating and removing, a stripe may hold little data. The rest is packed into a new stripe.
func TestSparseStripeIsRewritten(t *testing.T) {
	r := newRig(t, 4)
	inos, want := r.createErasureCodedFiles(30)
	r.convert(inos...)

	old := r.extents(inos[29])[0].Span.Extent
	for i, ino := range inos[:29] {
		if i%7 != 0 {
			r.mustApply(meta.Unlink{Dir: meta.Root, Name: fmt.Sprint("f", i)})
			delete(want, ino)
		}
	}
	r.runUntilIdle()

	inos = nil
	for ino := range want {
		inos = append(inos, ino)
	}
	r.requireContents(want)

	r.convert(inos...)
	for _, ino := range inos {
		for _, e := range r.extents(ino) {
			if placement.ShardOf(e.Span.Extent, 0) == placement.ShardOf(old, 0) {
				t.Fatalf("inode %d is still in the old stripe", ino)
			}
		}
	}

	r.runUntilIdle()
	r.requireContents(want)
	r.checkStoresMatchMaps(inos...)
}

// Rotten and missing blocks in a data or parity shard are rebuilt from the others.
func TestHealerRebuildsRottenAndMissingShards(t *testing.T) {
	r := newRig(t, 3)
	inos, want := r.createErasureCodedFiles(12)
	r.convert(inos...)
	r.runUntilIdle()

	v := r.metaView()
	s, _, err := v.Stripe(r.extents(inos[0])[0].Span.Extent)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}

	for i, p := range s.Peers {
		holderIndex := slices.Index(r.ids, p)
		shard := s.Shard(i).Span
		before, err := readStored(r.stores[holderIndex], s.Shard(i))
		if err != nil {
			t.Fatal(err)
		}

		if i%2 == 0 {
			r.stores[holderIndex].Rot(shard.Extent, 3)
		} else {
			r.stores[holderIndex].Lose(shard.Extent)
		}
		r.requireContents(want)
		healer := newHealer(r, holderIndex)
		healer.Suspect(shard.Extent, 0)
		healer.advanceUntilIdle(0)
		if after, err := readStored(r.stores[holderIndex], s.Shard(i)); err != nil || !bytes.Equal(before, after) {
			t.Fatalf("shard %d was not healed: %v", i, err)
		}
	}
}

func TestConversionFailsWithoutEnoughPeers(t *testing.T) {
	r := newRig(t, 2)
	inos, want := r.createErasureCodedFiles(3)
	r.settle()
	time.Sleep(2 * time.Millisecond)
	result, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
	if !errors.Is(err, fault.NoSpace) || result.Stripes != 0 {
		t.Fatalf("%+v %v", result, err)
	}
	r.requireContents(want)
}

// A tree of small files takes little more space than the shape of the stripes requires, because files of any size are
// packed tightly.
func TestStripedSmallFilesHaveLowOverhead(t *testing.T) {
	r := newRig(t, 6)
	rng := rand.New(rand.NewPCG(1, 1))
	var inos []meta.Ino
	logical := int64(0)
	for i := range testenv.ByTier(200, 600, 600) {
		ino := r.createFile(fmt.Sprint("f", i), placement.Layout{Data: 4, Parity: 2})
		// Sizes as in source code: around 4 KiB, with a few large files.
		size := 1 + int64(math.Exp(rng.NormFloat64()*1.3+8.3))
		r.mustWrite(ino, 0, testBlocks(int((size+blockstore.Size-1)/blockstore.Size), byte(i)))
		r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: size})
		inos = append(inos, ino)
		logical += size
	}

	r.convert(inos...)
	r.runUntilIdle()
	stored := int64(0)
	for i := range r.ids {
		for _, n := range r.storedBlocks(i) {
			stored += int64(n) * blockstore.Size
		}
	}
	if ratio := float64(stored) / float64(logical); ratio > 1.6 {
		t.Errorf("%d bytes are stored for %d: %.2f for each", stored, logical, ratio)
	}
}

// Two of six peers fail at any step of a conversion. No written data is lost, and repair finishes whatever the step
// left.
func TestConversionSurvivesPeerFailuresAtEveryStep(t *testing.T) {
	for step := range 12 {
		r := newRig(t, 7)
		var inos []meta.Ino
		want := map[meta.Ino][]byte{}
		for i := range 12 {
			ino := r.createFile(fmt.Sprint("f", i), placement.Layout{Data: 4, Parity: 2})
			want[ino] = testBlocks(3+i, byte(i))
			r.mustWrite(ino, 0, want[ino])
			inos = append(inos, ino)
		}
		r.settle()
		time.Sleep(2 * time.Millisecond)

		var calls atomic.Int32
		failPeers := func() {
			if calls.Add(1) == int32(1+step*3) {
				r.setAway(true, r.ids[1+step%6], r.ids[1+(step+2)%6])
			}
		}
		for _, s := range r.faultyStores {
			s.Set(faulty.Rule{Method: faulty.Get, First: failPeers}, faulty.Rule{Method: faulty.Put, First: failPeers},
				faulty.Rule{Method: faulty.Sync, First: failPeers})
		}

		result, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
		for _, s := range r.faultyStores {
			s.Set()
		}

		r.requireContents(want)
		r.setAway(false, r.ids...)
		r.runUntilIdle()
		r.requireContents(want)
		t.Logf("step %d: %+v %v", step, result, err)
	}
}
