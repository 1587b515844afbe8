package pool

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/net/bufpool"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// newKeyRing returns the keys of a cluster with so many generations.
func newKeyRing(generations uint32) KeySource {
	return crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
		keys := map[uint32]crypt.Key{}
		for g := range generations {
			keys[g+1] = crypt.Key{byte(g + 1)}
		}
		return keys, nil
	})
}

// Stores and repair see only ciphertext. A replica that was changed together with its sums is rejected,
// and extents of an earlier key stay readable.
func TestEncryptionHidesDataAndRejectsForgedReplica(t *testing.T) {
	stores := map[cluster.PeerID]*mem.Store{}
	keys := map[uint32]crypt.Key{1: {1}}
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return keys, nil })
	fx := newFixture(2, 1, func(opts *Options) {
		opts.Store = func(id cluster.PeerID) blockstore.Store { return stores[id] }
		opts.Keys = ring
	})
	for _, id := range fx.ids {
		stores[id] = mem.New()
	}

	marker := bytes.Repeat([]byte("a marker"), 1000)
	data := append(marker, randomBlocks(3, 1)...)[:len(marker)/512*512]
	pieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: 2})
	if err != nil {
		t.Fatal(err)
	}

	keys[2] = crypt.Key{2}
	ring.Invalidate()
	if newerPieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{},
		placement.Layout{Copies: 2}); err != nil ||
		newerPieces[0].Location.Key/2 != 2 || !bytes.Equal(fx.readAll(t, newerPieces), data) {
		t.Fatalf("with the next key: %+v, %v", newerPieces, err)
	}

	piece := pieces[0]
	stored := make([]byte, blockstore.SealedBytes(piece.Span.Count))
	for _, id := range piece.Location.Peers {
		if err := stores[id].Get(t.Context(), piece.Span, stored); err != nil ||
			bytes.Contains(stored, []byte("marker")) {
			t.Fatalf("a store has the marker, or: %v", err)
		}
	}

	stored[700] ^= 1
	forgedPeer := piece.Location.Peers[0]
	if err := stores[forgedPeer].Delete(t.Context(), piece.Span); err != nil {
		t.Fatal(err)
	}
	forged := blockstore.Extent{
		ID:   piece.Span.Extent,
		Data: stored,
		Sums: blockstore.SumsOf(stored, piece.Span.Count, true),
		Key:  piece.Location.Key,
	}
	if err := stores[forgedPeer].Put(t.Context(), forged); err != nil {
		t.Fatal(err)
	}

	if !bytes.Equal(fx.readAll(t, pieces), data) {
		t.Fatal("a forged replica was believed")
	}
	if err := fx.Read(t.Context(), piece.Span, piece.Location.OnPeer(forgedPeer),
		make([]byte, len(data))); fault.KindOf(err) != fault.Damaged {
		t.Fatalf("only the forged replica is left: %v", err)
	}

	delete(keys, 1)
	ringWithoutKey := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return keys, nil })
	fx.opts.Keys = ringWithoutKey
	if err := fx.Read(t.Context(), piece.Span, piece.Location,
		make([]byte, len(data))); fault.KindOf(err) != fault.Refused {
		t.Fatalf("the key is lost: %v", err)
	}
}

// Every extent gets a buffer of its length.
func TestBorrowedBufferHasExactLength(t *testing.T) {
	for blocks := uint32(1); blocks <= blockstore.MaxBlocks; blocks += 7 {
		n := blockstore.SealedBytes(blocks)
		b, release := borrowBuffer(n)
		if int64(len(b)) != n || cap(b) != len(b) {
			t.Fatalf("%d blocks: %d bytes, capacity %d, want %d", blocks, len(b), cap(b), n)
		}
		release()
	}
	if longest := blockstore.SealedBytes(blockstore.MaxBlocks); longest > bufpool.Max {
		t.Errorf("the longest extent has %d bytes, and its buffer is not kept", longest)
	}
}

// TestReadAndCopySurviveLostReplica writes, loses replicas, reads random spans and repairs, over stores that pass the
// contract suite.
func TestReadAndCopySurviveLostReplica(t *testing.T) {
	for seed := range testenv.Seeds(t, 20) {
		rng := rand.New(rand.NewPCG(seed, 4))
		stores := map[cluster.PeerID]*mem.Store{}
		fx := newFixture(4, seed, func(opts *Options) {
			opts.Store = func(id cluster.PeerID) blockstore.Store { return stores[id] }
			opts.Keys = newKeyRing(uint32(seed % 3))
		})
		for _, id := range fx.ids {
			stores[id] = mem.New()
		}

		data := randomBlocks(1+rng.IntN(40), seed)
		pieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{},
			placement.Layout{Copies: 2, UnitBlocks: uint32(1 + rng.IntN(16))})
		if err != nil {
			t.Fatal(err)
		}
		if err := fx.Sync(t.Context(), fx.ids); err != nil {
			t.Fatal(err)
		}

		for _, piece := range pieces {
			lostPeer, keptPeer := piece.Location.Peers[seed%2], piece.Location.Peers[1-seed%2]
			if err := fx.Delete(t.Context(), lostPeer, piece.Span); err != nil {
				t.Fatal(err)
			}

			part := piece.Span
			part.First = rng.Uint32N(piece.Span.Count)
			part.Count = 1 + rng.Uint32N(piece.Span.Count-part.First)
			buf := make([]byte, part.Bytes())
			off := piece.Off + int64(part.First)*blockstore.Size
			if err := fx.Read(t.Context(), part, piece.Location, buf); err != nil ||
				!bytes.Equal(buf, data[off:off+part.Bytes()]) {
				t.Fatalf("seed %d: one replica lost: %v", seed, err)
			}

			if err := fx.Copy(t.Context(), piece.Span, blockstore.ExtentOwner{}, piece.Location, lostPeer); err != nil {
				t.Fatalf("seed %d: copy: %v", seed, err)
			}
			if err := fx.Delete(t.Context(), keptPeer, piece.Span); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(fx.readAll(t, pieces), data) {
			t.Fatalf("seed %d: other bytes after the repair", seed)
		}

		piece := pieces[0]
		for _, id := range piece.Location.Peers {
			fx.Delete(t.Context(), id, piece.Span)
		}
		if err := fx.Read(t.Context(), piece.Span, piece.Location,
			make([]byte, piece.Span.Bytes())); fault.KindOf(err) != fault.Damaged {
			t.Fatalf("seed %d: no replica left: %v", seed, err)
		}
	}
}

// TestReadCombinesGoodBlocksOfRottenReplicas reads an extent of which every replica has rotten blocks, but every block
// is good in some replica.
func TestReadCombinesGoodBlocksOfRottenReplicas(t *testing.T) {
	t.Run("plain", func(t *testing.T) { checkReadOfRottenReplicas(t, 0) })
	t.Run("encrypted", func(t *testing.T) { checkReadOfRottenReplicas(t, 1) })
}

func checkReadOfRottenReplicas(t *testing.T, generations uint32) {
	stores := map[cluster.PeerID]*mem.Store{}
	fx := newFixture(2, 1, func(opts *Options) {
		opts.Store = func(id cluster.PeerID) blockstore.Store { return stores[id] }
		opts.Keys = newKeyRing(generations)
	})
	for _, id := range fx.ids {
		stores[id] = mem.New()
	}

	data := randomBlocks(100, 7)
	pieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: 2, UnitBlocks: 128})
	if err != nil {
		t.Fatal(err)
	}

	piece := pieces[0]
	for _, b := range []uint32{0, 1, 50, 99} {
		stores[piece.Location.Peers[b%2]].Rot(piece.Span.Extent, b)
	}
	if !bytes.Equal(fx.readAll(t, pieces), data) {
		t.Fatal("other bytes")
	}

	stores[piece.Location.Peers[0]].Rot(piece.Span.Extent, 99)
	err = fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, piece.Span.Bytes()))
	if fault.KindOf(err) != fault.Damaged {
		t.Fatal("a block that rotted everywhere:", err)
	}
}
