package extent

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// blockArray lists the block that each block of a file shows. The zero value is a hole.
type blockArray []blockRef

type blockRef struct {
	id    blockstore.ID
	block uint32
	tail  uint16
}

func (a blockArray) put(e Extent) {
	for i := range e.Span.Count {
		ref := blockRef{id: e.Span.Extent, block: e.Span.First + i}
		if i == e.Span.Count-1 {
			ref.tail = e.Tail
		}
		a[e.Off/blockstore.Size+int64(i)] = ref
	}
}

func (a blockArray) clear(from, to int64) { clear(a[from:to]) }

func modelOf(t *testing.T, m Map, blocks int) blockArray {
	t.Helper()
	if err := m.Check(); err != nil {
		t.Fatalf("%v\n%v", err, m)
	}
	model := make(blockArray, blocks)
	for _, e := range m {
		model.put(e)
	}
	return model
}

func extentID(n uint64) (id blockstore.ID) {
	binary.BigEndian.PutUint64(id[8:], n)
	return id
}

const fileBlocks = 64

func randomExtent(r *rand.Rand, n uint64) Extent {
	count := 1 + r.Uint32N(12)
	return Extent{
		Off:  int64(r.IntN(fileBlocks-int(count)+1)) * blockstore.Size,
		Span: blockstore.Span{Extent: extentID(n), First: r.Uint32N(4), Count: count},
		Tail: uint16(r.IntN(3)) * 100,
	}
}

// A map shows the same blocks as an array of blocks after the same random changes.
func TestMapMatchesBlockArrayModel(t *testing.T) {
	seed := testenv.Seed(t)
	r := rand.New(rand.NewPCG(seed, 1))
	var m Map
	model := make(blockArray, fileBlocks)

	for n := uint64(1); n < 4000; n++ {
		switch r.IntN(4) {
		case 0:
			off, size := r.Int64N(fileBlocks*512), 1+r.Int64N(6*512)
			size = min(size, fileBlocks*512-off)
			want := m.Slice(off, size)
			next, removed := m.Remove(off, size)
			if !slices.EqualFunc(want, Map(removed), Extent.Same) {
				t.Fatalf("removed %v, want %v", removed, want)
			}
			model.clear(off/512, (off+size+511)/512)
			m = next
		case 1:
			off := r.Int64N(fileBlocks * 512)
			next := m.Split(off)
			for _, e := range next {
				if e.Off < off&^511 && e.End() > off&^511 {
					t.Fatalf("%v crosses %d", e, off)
				}
			}
			m = next
		default:
			e := randomExtent(r, n)
			want := m.Slice(e.Off, e.Span.Bytes())
			next, hidden := m.Insert(e)
			if !slices.EqualFunc(want, Map(hidden), Extent.Same) {
				t.Fatalf("hidden %v, want %v", hidden, want)
			}
			if next.Bytes() != m.Bytes()+e.Span.Bytes()-Map(hidden).Bytes() {
				t.Fatalf("Insert changed the number of bytes wrongly")
			}
			model.put(e)
			m = next
		}

		if got := modelOf(t, m, fileBlocks); !slices.Equal(got, model) {
			t.Fatalf("step %d: map shows\n%v\nwant\n%v", n, got, model)
		}
	}
}

// Slice shows exactly the blocks that the range touches.
func TestSliceReturnsTheBlocksOfItsRange(t *testing.T) {
	r := testenv.PCG(t, 7, 7)
	for range 500 {
		var m Map
		for n := range uint64(8) {
			m, _ = m.Insert(randomExtent(r, n+1))
		}

		all := modelOf(t, m, fileBlocks)
		off, size := r.Int64N(fileBlocks*512), r.Int64N(9*512)
		size = min(size, fileBlocks*512-off)
		got := modelOf(t, m.Slice(off, size), fileBlocks)
		want := make(blockArray, fileBlocks)
		if size > 0 {
			from, to := off/512, (off+size+511)/512
			copy(want[from:to], all[from:to])
		}

		for i := range want {
			if want[i].id != got[i].id || want[i].block != got[i].block {
				t.Fatalf("[%d,+%d) block %d: %v, want %v", off, size, i, got[i], want[i])
			}
		}

		e, ok := m.Find(off)
		if ok != (all[off/512].id != blockstore.ID{}) || (ok && e.Block(off&^511).First != all[off/512].block) {
			t.Fatalf("find %d: %v %v", off, e, ok)
		}
	}
}

// Maps are values: no method changes its receiver.
func TestMapMethodsDoNotModifyTheReceiver(t *testing.T) {
	r := testenv.PCG(t, 3, 9)
	var m Map
	for n := range uint64(10) {
		m, _ = m.Insert(randomExtent(r, n+1))
	}

	original := slices.Clone(m)
	for n := range uint64(100) {
		m.Insert(randomExtent(r, n+100))
		m.Remove(r.Int64N(30000), r.Int64N(9000))
		m.Split(r.Int64N(30000))
		m.Slice(r.Int64N(30000), r.Int64N(9000))
		if !slices.EqualFunc(m, original, Extent.Same) {
			t.Fatal("the receiver changed")
		}
	}
}

// A tail applies only to the last block.
func TestTailStaysWithTheLastBlock(t *testing.T) {
	e := Extent{Off: 0, Span: blockstore.Span{Extent: extentID(1), Count: 4}, Tail: 100}
	left, _ := e.Clip(0, 1024)
	right, _ := e.Clip(1024, 2048)
	if left.Tail != 0 || right.Tail != 100 {
		t.Fatalf("tails %d and %d", left.Tail, right.Tail)
	}
}

func FuzzMap(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9})
	f.Fuzz(func(t *testing.T, b []byte) {
		var m Map
		want := make(blockArray, 320)
		for n := uint64(1); len(b) >= 3 && n < 64; n++ {
			off := int64(b[1])
			count := uint32(b[2]%32) + 1
			if b[0]&1 == 0 {
				e := Extent{Off: off * 512, Span: blockstore.Span{Extent: extentID(n), Count: count}}
				m, _ = m.Insert(e)
				want.put(e)
			} else {
				m, _ = m.Remove(off*512, int64(count)*512)
				want.clear(off, off+int64(count))
			}
			b = b[3:]
		}

		if got := modelOf(t, m, len(want)); !slices.Equal(got, want) {
			t.Fatal("the map shows other blocks than the array")
		}
	})
}

func TestValidEndAccountsForTheTail(t *testing.T) {
	e := Extent{Off: 512, Span: blockstore.Span{Count: 2}}
	if e.ValidEnd() != 1536 {
		t.Errorf("a whole extent shows bytes up to %d", e.ValidEnd())
	}
	e.Tail = 7
	if e.ValidEnd() != 1024+7 {
		t.Errorf("an extent with a tail shows bytes up to %d", e.ValidEnd())
	}
}

func TestJoinedMergesOnlyContiguousExtents(t *testing.T) {
	whole := Extent{Span: blockstore.Span{Extent: blockstore.ID{1}, Count: 9}, Tail: 7}
	parts := Map{whole}.Split(3 * blockstore.Size).Split(6 * blockstore.Size)
	if m := parts.Joined(); len(m) != 1 || !m[0].Same(whole) || parts[0].Span.Count != 3 {
		t.Errorf("%v became %v", parts, m)
	}

	for name, change := range map[string]func(Map){
		"a tail":           func(m Map) { m[1].Tail = 1 },
		"a hole":           func(m Map) { m[2].Off += blockstore.Size },
		"other blocks":     func(m Map) { m[2].Span.First++ },
		"another extent":   func(m Map) { m[2].Span.Extent[0]++ },
		"another location": func(m Map) { m[2].Location.Peers = []cluster.PeerID{{1}} },
	} {
		m := slices.Clone(parts)
		change(m)
		if got := m.Joined(); len(got) != 2 || !got[1].Same(m[2]) {
			t.Errorf("%s: %v", name, got)
		}
	}
}
