// Package alloc simulates the ways to divide a memory: first, best, worst and next fit over a list of holes, the buddy
// system, slabs of equal objects, and TLSF.
//
// An Allocator manages addresses only; there are no bytes behind them. Ties go to the lowest address. Splitting a hole
// allocates its low part. A freed block merges at once with free neighbours on both sides. Sizes and addresses are
// whole numbers of units. Nothing here is safe for concurrent use.
package alloc

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// The errors of Allocate and Free.
var (
	ErrZeroSize   = errors.New("size is not above zero")
	ErrTooBig     = errors.New("larger than any block could ever be")
	ErrNoSpace    = errors.New("no hole is large enough")
	ErrDoubleFree = errors.New("freed already")
	ErrBadAddress = errors.New("no block begins there")
)

// Allocator divides a memory into blocks that do not overlap.
type Allocator interface {
	// Allocate takes size units. Its errors are ErrZeroSize, ErrTooBig and ErrNoSpace; they change nothing.
	Allocate(size int64) (Grant, error)
	// Free gives back the block whose Grant had this address, and returns the size of the block. ErrDoubleFree means
	// that the address was granted and freed, and not granted again; ErrBadAddress that it was not granted.
	Free(address int64) (int64, error)
	// Blocks returns the whole memory, used and free blocks, in order of addresses.
	Blocks() []Block
}

// Grant is a successful request.
type Grant struct {
	Address int64   // for the user, after the header
	Hole    int64   // size of the chosen hole before it was split
	Block   int64   // size of the allocated block, with header and rounding
	Splits  []int64 // buddy: the sizes into which the hole was split, one after the other
}

// Block is a piece of the memory.
type Block struct {
	Start, Size int64
	Used        bool
	Requested   int64 // of a used block
}

// End returns the first address after b.
func (b Block) End() int64 { return b.Start + b.Size }

// MaxSize is the limit of every memory and request.
const MaxSize = 1_000_000_000_000

// Stats measures fragmentation.
type Stats struct {
	Total, Free, LargestHole int64
	Holes                    int
	External                 float64 // 1 - largest hole / free; 0 if nothing is free
	Internal                 float64 // share of used blocks that was not requested; 0 if no block is used
}

// Measure returns the Stats of a memory.
func Measure(blocks []Block) (s Stats) {
	var used, requested int64
	for _, b := range blocks {
		s.Total += b.Size
		if b.Used {
			used += b.Size
			requested += b.Requested
			continue
		}
		s.Free += b.Size
		s.Holes++
		s.LargestHole = max(s.LargestHole, b.Size)
	}

	if s.Free > 0 {
		s.External = 1 - float64(s.LargestHole)/float64(s.Free)
	}
	if used > 0 {
		s.Internal = float64(used-requested) / float64(used)
	}
	return s
}

// Unusable returns the share of the free memory that is in holes too small for a request of size; 0 if nothing is free.
func Unusable(blocks []Block, size int64) float64 {
	var free, unusableUnits int64
	for _, b := range blocks {
		if !b.Used {
			free += b.Size
			if b.Size < size {
				unusableUnits += b.Size
			}
		}
	}
	if free == 0 {
		return 0
	}
	return float64(unusableUnits) / float64(free)
}

// Name names an allocator.
type Name string

// The allocators that New knows. Slabs are made with NewSlab.
const (
	First Name = "first"
	Best  Name = "best"
	Worst Name = "worst"
	Next  Name = "next"
	Buddy Name = "buddy"
	TLSF  Name = "tlsf"
)

// Names lists them.
var Names = []Name{First, Best, Worst, Next, Buddy, TLSF}

// New makes an allocator over size units from address 0.
func New(n Name, size int64) (Allocator, error) {
	if size < 1 || size > MaxSize {
		return nil, fmt.Errorf("alloc: a memory of %d units, want 1 to %d", size, int64(MaxSize))
	}
	switch n {
	case First, Best, Worst, Next:
		return NewFit(n, []int64{size}, Options{})
	case Buddy:
		return newBuddy(size), nil
	case TLSF:
		return newTLSF(size), nil
	}
	return nil, fmt.Errorf("alloc: %q is none of %v", n, Names)
}

// ledger has the blocks in use, by the address that their users know, and the addresses that were freed.
type ledger struct {
	usedBlocks     map[int64]Block
	freedAddresses map[int64]bool
}

func newLedger() ledger { return ledger{map[int64]Block{}, map[int64]bool{}} }

func (l ledger) markUsed(address int64, b Block) {
	b.Used = true
	l.usedBlocks[address] = b
	delete(l.freedAddresses, address)
}

func (l ledger) markFreed(address int64) (Block, error) {
	b, ok := l.usedBlocks[address]
	switch {
	case ok:
		delete(l.usedBlocks, address)
		l.freedAddresses[address] = true
		return b, nil
	case l.freedAddresses[address]:
		return b, ErrDoubleFree
	}
	return b, ErrBadAddress
}

// allBlocks returns used blocks and holes in order of addresses.
func (l ledger) allBlocks(holes []Block) []Block {
	blocks := slices.AppendSeq(slices.Clone(holes), maps.Values(l.usedBlocks))
	slices.SortFunc(blocks, func(a, b Block) int { return cmp.Compare(a.Start, b.Start) })
	return blocks
}

// checkSize returns the error of a request that can never be met: limit is the size of the largest block.
func checkSize(size, limit int64) error {
	switch {
	case size <= 0:
		return ErrZeroSize
	case size > limit:
		return ErrTooBig
	}
	return nil
}
