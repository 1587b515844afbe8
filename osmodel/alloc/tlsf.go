package alloc

import "math/bits"

// tlsfAllocator is TLSF, two-level segregated fit (Masmano, Ripoll, Crespo, Real 2004). Free blocks are in lists by
// size: a power of two, divided into 16 parts. A bitmap for each level marks the lists that are not empty, so that
// allocating and freeing take a constant number of steps. A request is rounded up to a list whose blocks all fit. The
// list below may have a block that fits, but is not searched.
type tlsfAllocator struct {
	size            int64
	firstLevelBits  uint64     // bit f: some list of row f is not empty
	secondLevelBits [64]uint16 // bit s of row f: list f, s is not empty
	freeLists       [64][16]*linkedBlock
	blocksAt        map[int64]*linkedBlock // by address, used and free
	ledger
}

// linkedBlock is a block with its neighbours in memory. A free one is also in a list.
type linkedBlock struct {
	Block
	below, above *linkedBlock // in order of addresses
	prev, next   *linkedBlock // in its list
}

var _ Allocator = (*tlsfAllocator)(nil)

func newTLSF(size int64) *tlsfAllocator {
	t := &tlsfAllocator{size: size, blocksAt: map[int64]*linkedBlock{}, ledger: newLedger()}
	p := &linkedBlock{Block: Block{Size: size}}
	t.blocksAt[0] = p
	t.insert(p)
	return t
}

// sizeClass returns the list for blocks of a size. Sizes below 16 have a list each, in row 0.
func sizeClass(size int64) (f, s int) {
	if size < 16 {
		return 0, int(size)
	}
	log := bits.Len64(uint64(size)) - 1
	return log - 3, int(size>>(log-4)) & 15
}

// roundUp returns the smallest size from which on all blocks of a list fit.
func roundUp(size int64) int64 {
	if size < 16 {
		return size
	}
	step := int64(1) << (bits.Len64(uint64(size)) - 1 - 4)
	return (size + step - 1) / step * step
}

func (t *tlsfAllocator) insert(p *linkedBlock) {
	f, s := sizeClass(p.Size)
	p.Used = false
	p.prev = nil
	p.next = t.freeLists[f][s]
	if p.next != nil {
		p.next.prev = p
	}
	t.freeLists[f][s] = p
	t.secondLevelBits[f] |= 1 << s
	t.firstLevelBits |= 1 << f
}

func (t *tlsfAllocator) remove(p *linkedBlock) {
	f, s := sizeClass(p.Size)
	if p.next != nil {
		p.next.prev = p.prev
	}
	if p.prev != nil {
		p.prev.next = p.next
	} else {
		t.freeLists[f][s] = p.next
		if p.next == nil {
			t.secondLevelBits[f] &^= 1 << s
			if t.secondLevelBits[f] == 0 {
				t.firstLevelBits &^= 1 << f
			}
		}
	}
	p.prev = nil
	p.next = nil
}

// findFree returns a free block from the lists at or above the class of size.
func (t *tlsfAllocator) findFree(size int64) *linkedBlock {
	f, s := sizeClass(roundUp(size))

	// The two shifts clear the bits of the lists whose blocks may be too small.
	if row := t.secondLevelBits[f] >> s << s; row != 0 {
		return t.freeLists[f][bits.TrailingZeros16(row)]
	}
	rows := t.firstLevelBits >> (f + 1) << (f + 1)
	if rows == 0 {
		return nil
	}
	f = bits.TrailingZeros64(rows)
	return t.freeLists[f][bits.TrailingZeros16(t.secondLevelBits[f])]
}

// Allocate implements Allocator.
func (t *tlsfAllocator) Allocate(size int64) (Grant, error) {
	if err := checkSize(size, t.size); err != nil {
		return Grant{}, err
	}
	block := t.findFree(size)
	if block == nil {
		return Grant{}, ErrNoSpace
	}

	holeSize := block.Size
	t.remove(block)
	if block.Size > size {
		remainder := &linkedBlock{
			Block: Block{Start: block.Start + size, Size: block.Size - size},
			below: block,
			above: block.above,
		}
		if block.above != nil {
			block.above.below = remainder
		}
		block.above = remainder
		block.Size = size
		t.blocksAt[remainder.Start] = remainder
		t.insert(remainder)
	}

	block.Used = true
	t.markUsed(block.Start, Block{Start: block.Start, Size: size, Requested: size})
	return Grant{Address: block.Start, Hole: holeSize, Block: size}, nil
}

// Free implements Allocator.
func (t *tlsfAllocator) Free(address int64) (int64, error) {
	b, err := t.markFreed(address)
	if err != nil {
		return 0, err
	}

	block := t.blocksAt[address]
	if above := block.above; above != nil && !above.Used {
		t.remove(above)
		t.merge(block, above)
	}
	if below := block.below; below != nil && !below.Used {
		t.remove(below)
		t.merge(below, block)
		block = below
	}

	t.insert(block)
	return b.Size, nil
}

// merge joins low and the block right above it.
func (t *tlsfAllocator) merge(low, high *linkedBlock) {
	delete(t.blocksAt, high.Start)
	low.Size += high.Size
	low.above = high.above
	if low.above != nil {
		low.above.below = low
	}
}

// Blocks implements Allocator.
func (t *tlsfAllocator) Blocks() []Block {
	var holes []Block
	for p := t.blocksAt[0]; p != nil; p = p.above {
		if !p.Used {
			holes = append(holes, p.Block)
		}
	}
	return t.allBlocks(holes)
}
