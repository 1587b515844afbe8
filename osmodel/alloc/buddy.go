package alloc

import (
	"math/bits"
	"slices"
)

// buddySystem allocates blocks of 2^k units, k >= 0. The address of a block's buddy is the block's address XOR its
// size; two free buddies become one block. A memory whose size is not a power of two starts as several blocks.
type buddySystem struct {
	freeLists    [48][]int64 // by order, each with ascending addresses
	maxBlockSize int64       // size of the largest possible block
	ledger
}

var _ Allocator = (*buddySystem)(nil)

func newBuddy(size int64) *buddySystem {
	b := &buddySystem{ledger: newLedger()}
	var start int64
	for k := bits.Len64(uint64(size)) - 1; k >= 0; k-- {
		if size&(1<<k) != 0 {
			b.freeLists[k] = []int64{start}
			b.maxBlockSize = max(b.maxBlockSize, 1<<k)
			start += 1 << k
		}
	}
	return b
}

// Allocate takes the smallest free block that is large enough, and halves it as long as the request fits.
func (b *buddySystem) Allocate(size int64) (Grant, error) {
	if err := checkSize(size, b.maxBlockSize); err != nil {
		return Grant{}, err
	}

	order := bits.Len64(uint64(size - 1))
	k := order
	for k < len(b.freeLists) && len(b.freeLists[k]) == 0 {
		k++
	}
	if k == len(b.freeLists) {
		return Grant{}, ErrNoSpace
	}

	g := Grant{Address: b.freeLists[k][0], Hole: 1 << k, Block: 1 << order}
	b.freeLists[k] = b.freeLists[k][1:]

	// Each split keeps the lower half for the request, and frees the upper half.
	for k > order {
		k--
		g.Splits = append(g.Splits, 1<<k)
		b.insertFree(k, g.Address+1<<k)
	}

	b.markUsed(g.Address, Block{Start: g.Address, Size: g.Block, Requested: size})
	return g, nil
}

// Free merges buddies as long as both are free.
func (b *buddySystem) Free(address int64) (int64, error) {
	block, err := b.ledger.markFreed(address)
	if err != nil {
		return 0, err
	}

	k := bits.Len64(uint64(block.Size)) - 1
	for ; k < len(b.freeLists)-1; k++ {
		buddy := address ^ 1<<k
		i, isFree := slices.BinarySearch(b.freeLists[k], buddy)
		if !isFree {
			break
		}
		b.freeLists[k] = slices.Delete(b.freeLists[k], i, i+1)
		address = min(address, buddy)
	}

	b.insertFree(k, address)
	return block.Size, nil
}

func (b *buddySystem) insertFree(order int, address int64) {
	i, _ := slices.BinarySearch(b.freeLists[order], address)
	b.freeLists[order] = slices.Insert(b.freeLists[order], i, address)
}

// Blocks implements Allocator. Free neighbours that are not buddies are separate holes.
func (b *buddySystem) Blocks() []Block {
	var holes []Block
	for k, addresses := range b.freeLists {
		for _, a := range addresses {
			holes = append(holes, Block{Start: a, Size: 1 << k})
		}
	}
	return b.allBlocks(holes)
}
