package alloc

import (
	"cmp"
	"math/bits"
	"slices"
)

// Restore makes an allocator whose blocks in use are those of Blocks that are Used. Rover is the value that Rover
// returned. Earlier frees are forgotten: freeing such an address again is ErrBadAddress. The lists of TLSF are then in
// order of addresses. ErrBadAddress means that the blocks overlap, or that this allocator never makes such blocks.
func Restore(n Name, size int64, used []Block, rover int64) (Allocator, error) {
	a, err := New(n, size)
	if err != nil {
		return nil, err
	}

	used = slices.Clone(used)
	slices.SortFunc(used, func(a, b Block) int { return cmp.Compare(a.Start, b.Start) })
	prevEnd := int64(0)
	for _, b := range used {
		if b.Start < prevEnd || b.Size < 1 || b.Size > size-b.Start || b.Requested < 1 || b.Requested > b.Size {
			return nil, ErrBadAddress
		}
		prevEnd = b.End()
	}

	switch a := a.(type) {
	case *Fit:
		a.holes = holesBetween(used, size)
		a.rover = rover
		for _, b := range used {
			a.markUsed(b.Start, b)
		}
	case *tlsfAllocator:
		a.restore(used)
	case *buddySystem:
		for _, b := range used {
			if !a.allocateExact(b) {
				return nil, ErrBadAddress
			}
		}
	}
	return a, nil
}

// Rover returns the address at which next fit continues, 0 for other allocators.
func Rover(a Allocator) int64 {
	if f, ok := a.(*Fit); ok {
		return f.rover
	}
	return 0
}

// holesBetween returns the holes between blocks, which must be in order.
func holesBetween(used []Block, size int64) (holes []Block) {
	prevEnd := int64(0)
	for _, b := range append(slices.Clone(used), Block{Start: size}) {
		if b.Start > prevEnd {
			holes = append(holes, Block{Start: prevEnd, Size: b.Start - prevEnd})
		}
		prevEnd = b.End()
	}
	return holes
}

// restore divides a new memory into used blocks and the holes between them.
func (t *tlsfAllocator) restore(used []Block) {
	t.remove(t.blocksAt[0])
	t.blocksAt = map[int64]*linkedBlock{}
	blocks := append(slices.Clone(used), holesBetween(used, t.size)...)
	slices.SortFunc(blocks, func(a, b Block) int { return cmp.Compare(a.Start, b.Start) })

	var below *linkedBlock
	for _, b := range blocks {
		block := &linkedBlock{Block: Block{Start: b.Start, Size: b.Size}, below: below}
		if below != nil {
			below.above = block
		}
		t.blocksAt[b.Start] = block
		below = block
		if b.Requested > 0 {
			block.Used = true
			t.markUsed(b.Start, b)
		} else {
			t.insert(block)
		}
	}
}

// allocateExact splits free blocks until one of them is b, and allocates it.
func (b *buddySystem) allocateExact(used Block) bool {
	order := bits.Len64(uint64(used.Size)) - 1
	if used.Size != 1<<order || used.Start&(used.Size-1) != 0 {
		return false
	}

	for k := order; k < len(b.freeLists); k++ {
		address := used.Start &^ (1<<k - 1)
		i, isFree := slices.BinarySearch(b.freeLists[k], address)
		if !isFree {
			continue
		}
		b.freeLists[k] = slices.Delete(b.freeLists[k], i, i+1)
		for k > order {
			k--
			half := used.Start &^ (1<<k - 1)
			b.insertFree(k, half^1<<k)
		}
		b.markUsed(used.Start, used)
		return true
	}
	return false
}
