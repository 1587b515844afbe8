package repair_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
)

// encrypt walks until nothing is plain, and returns the number of walks.
func (r *repairRig) encrypt(mayContinue func() error) (walks int) {
	r.t.Helper()
	for walks = 1; walks < 10; walks++ {
		result, err := r.Encrypt(ctx, rewrite.EncryptOptions{BeforeBatch: mayContinue, AfterBatch: func(int64) {}})
		if err != nil {
			r.t.Fatal(err)
		}
		if result.Found == 0 {
			return walks
		}
		if result.Err != nil {
			r.t.Fatalf("%+v", result)
		}
	}
	r.t.Fatal("the walks do not end")
	return walks
}

// Everything that was stored before the cluster had a key is encrypted: replicas, pieces, stripes and clones, with the
// same bytes. Nothing plain is left on any peer, and clones still share their blocks.
func TestEncryptCoversAllExistingPlainData(t *testing.T) {
	var encrypted atomic.Bool
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
		if !encrypted.Load() {
			return nil, nil
		}
		return map[uint32]crypt.Key{1: {1}}, nil
	})
	r := newRigWith(t, 4, ring)

	want := map[meta.Ino][]byte{}
	var inos, striped []meta.Ino
	addFile := func(name string, layout placement.Layout, data []byte) meta.Ino {
		ino := r.createFile(name, layout)
		r.mustWrite(ino, 0, data)
		inos = append(inos, ino)
		want[ino] = data
		return ino
	}

	for i := range 12 {
		ino := addFile(fmt.Sprint("file", i), placement.Layout{Copies: uint8(1 + i%3)}, testBlocks(1+i*i, byte(i)))
		if i%3 == 2 { // leaves pieces of an extent
			r.mustWrite(ino, blockstore.Size, testBlocks(2, 99))
			want[ino] = slices.Concat(want[ino][:blockstore.Size], testBlocks(2, 99), want[ino][3*blockstore.Size:])
		}
	}
	for i := range 5 {
		striped = append(striped, addFile(fmt.Sprint("striped", i), twoPlusOneStripe, testBlocks(20+i, byte(40+i))))
	}

	original := addFile("whole", placement.Layout{Copies: 2}, testBlocks(64, 77))
	r.settle()
	for i := range 3 {
		ino := r.createFile(fmt.Sprint("clone", i), placement.Layout{Copies: 2})
		n := int64(64*blockstore.Size) - int64(i)*100 // the last block is shared in part
		r.mustApply(meta.CloneRange{Src: original, Dst: ino, N: n})
		inos = append(inos, ino)
		want[ino] = want[original][:n]
	}

	r.convert(striped[:3]...) // plain stripes
	r.runUntilIdle()
	countStoredBlocks := func() (n uint32) {
		for i := range r.ids {
			for _, blocks := range r.storedBlocks(i) {
				n += blocks
			}
		}
		return n
	}
	before := countStoredBlocks()

	encrypted.Store(true)
	ring.Invalidate()
	if n, err := r.PlainBytes(ctx); err != nil || n == 0 {
		t.Fatalf("%d bytes are plain, %v", n, err)
	}

	stopErr := errors.New("on purpose")
	calls := 0
	if _, err := r.Encrypt(ctx, rewrite.EncryptOptions{AfterBatch: func(int64) {}, BeforeBatch: func() error {
		calls++
		if calls > 2 {
			return stopErr
		}
		return nil
	}}); !errors.Is(err, stopErr) {
		t.Fatalf("an interrupted walk: %v", err)
	}

	r.electLeader() // the next leader goes on
	r.encrypt(func() error { return nil })
	r.runUntilIdle()

	for _, ino := range inos {
		for _, e := range r.extents(ino) {
			if !e.Location.IsSealed() {
				t.Errorf("inode %d is plain at %d", ino, e.Off)
			}
		}
	}
	if n, err := r.PlainBytes(ctx); err != nil || n != 0 {
		t.Errorf("%d bytes are plain, %v", n, err)
	}
	r.checkStoresMatchMaps(inos...)
	r.requireContents(want)
	if after := countStoredBlocks(); after > before {
		t.Errorf("%d blocks are stored instead of %d: clones share less", after, before)
	}
}

// A shared extent that was freed before all its files switched to it is not referenced again.
func TestEncryptDoesNotReuseFreedSharedExtent(t *testing.T) {
	var encrypted atomic.Bool
	ring := crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
		return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[encrypted.Load()], nil
	})
	r := newRigWith(t, 2, ring)

	a, b := r.createFile("a", placement.Layout{Copies: 2}), r.createFile("b", placement.Layout{Copies: 2})
	data := testBlocks(16, 3)
	r.mustWrite(a, 0, data)
	r.settle()
	r.mustApply(meta.CloneRange{Src: a, Dst: b, N: int64(len(data))})

	encrypted.Store(true)
	ring.Invalidate()
	var secondFileSeen atomic.Bool
	r.beforeOp = func(op meta.Op) {
		if replace, ok := op.(meta.ReplaceSharedExtents); ok && replace.Again && !secondFileSeen.Swap(true) {
			first := a
			if replace.Ino == a {
				first = b
			}
			r.mustApply(meta.SetAttr{Ino: first, Mask: meta.SetSize, Size: 0})
			r.runUntilIdle()
		}
	}

	r.encrypt(func() error { return nil })
	r.runUntilIdle()
	if !secondFileSeen.Load() {
		t.Fatal("the files did not follow each other")
	}

	want := map[meta.Ino][]byte{a: data, b: data}
	for ino := range want {
		if r.stat(ino).Size == 0 {
			want[ino] = nil
		}
	}
	r.requireContents(want)
	r.checkStoresMatchMaps(a, b)
}
