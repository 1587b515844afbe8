package alloc

import (
	"cmp"
	"fmt"
	"slices"
)

// Options choose the shape of the blocks of a Fit.
type Options struct {
	Align  int64 // power of two that divides all addresses and sizes, default 1
	Header int64 // units of the allocator before each block, default 0
}

// Fit allocates from a list of holes in order of addresses.
type Fit struct {
	policy  Name
	opts    Options
	regions []Block // the memory; regions do not touch
	holes   []Block // in order of addresses; holes do not touch
	rover   int64   // next fit: the end of the last allocation
	ledger
}

var _ Allocator = (*Fit)(nil)

// NewFit makes a memory of one or more regions. They lie in order from address 0 on, one unit apart, so that they never
// merge.
func NewFit(n Name, regions []int64, opts Options) (*Fit, error) {
	if !slices.Contains([]Name{First, Best, Worst, Next}, n) {
		return nil, fmt.Errorf("alloc: %q is no fit", n)
	}
	opts.Align = cmp.Or(opts.Align, 1)
	if opts.Align < 0 || opts.Align > MaxSize || opts.Align&(opts.Align-1) != 0 {
		return nil, fmt.Errorf("alloc: an alignment of %d is no power of two", opts.Align)
	}
	if opts.Header < 0 || opts.Header > MaxSize {
		return nil, fmt.Errorf("alloc: a header of %d", opts.Header)
	}

	f := &Fit{policy: n, opts: opts, ledger: newLedger()}
	var start int64
	for _, size := range regions {
		if size < 1 || size > MaxSize-start {
			return nil, fmt.Errorf("alloc: a hole of %d units, want at least 1 and %d in all", size, int64(MaxSize))
		}
		f.regions = append(f.regions, Block{Start: start, Size: size})
		start += size + 1
	}
	f.holes = slices.Clone(f.regions)
	return f, nil
}

// placeInHole returns the begin of a request in hole h and the units that it takes, or false if it does not fit.
func (f *Fit) placeInHole(h Block, size int64) (start, blockSize int64, ok bool) {
	align := f.opts.Align
	address := (h.Start + f.opts.Header + align - 1) / align * align
	start = address - f.opts.Header
	blockSize = (f.opts.Header + size + align - 1) / align * align
	return start, blockSize, start+blockSize <= h.End()
}

// chooseHole returns the index of the hole that the policy takes, or -1 if none is large enough.
func (f *Fit) chooseHole(size int64) int {
	best := -1
	for k := range f.holes {
		i := k
		if f.policy == Next { // start at the first hole that ends after the rover, and go around
			first, _ := slices.BinarySearchFunc(f.holes, f.rover+1, func(h Block, at int64) int {
				return int(min(1, max(-1, h.End()-at)))
			})
			i = (first + k) % len(f.holes)
		}
		if _, _, ok := f.placeInHole(f.holes[i], size); !ok {
			continue
		}
		switch {
		case f.policy == First || f.policy == Next:
			return i
		case best < 0,
			f.policy == Best && f.holes[i].Size < f.holes[best].Size,
			f.policy == Worst && f.holes[i].Size > f.holes[best].Size:
			best = i
		}
	}
	return best
}

// Allocate implements Allocator. Units that alignment skips at the low end of a hole remain a hole.
func (f *Fit) Allocate(size int64) (Grant, error) {
	var limit int64
	for _, r := range f.regions {
		limit = max(limit, r.Size-f.opts.Header)
	}
	if err := checkSize(size, limit); err != nil {
		return Grant{}, err
	}

	i := f.chooseHole(size)
	if i < 0 {
		return Grant{}, ErrNoSpace
	}

	h := f.holes[i]
	start, blockSize, _ := f.placeInHole(h, size)
	var leftovers []Block
	if start > h.Start {
		leftovers = append(leftovers, Block{Start: h.Start, Size: start - h.Start})
	}
	if start+blockSize < h.End() {
		leftovers = append(leftovers, Block{Start: start + blockSize, Size: h.End() - start - blockSize})
	}
	f.holes = slices.Replace(f.holes, i, i+1, leftovers...)

	f.rover = start + blockSize
	f.markUsed(start+f.opts.Header, Block{Start: start, Size: blockSize, Requested: size})
	return Grant{Address: start + f.opts.Header, Hole: h.Size, Block: blockSize}, nil
}

// Free implements Allocator.
func (f *Fit) Free(address int64) (int64, error) {
	b, err := f.markFreed(address)
	if err != nil {
		return 0, err
	}

	size := b.Size
	hole := Block{Start: b.Start, Size: b.Size}
	i, _ := slices.BinarySearchFunc(f.holes, hole.Start, func(h Block, at int64) int {
		return int(min(1, max(-1, h.Start-at)))
	})

	// The new hole replaces holes[low:high], the neighbours that it touches.
	low := i
	high := i
	if i > 0 && f.holes[i-1].End() == hole.Start {
		low--
		hole = Block{Start: f.holes[low].Start, Size: f.holes[low].Size + hole.Size}
	}
	if i < len(f.holes) && hole.End() == f.holes[i].Start {
		hole.Size += f.holes[i].Size
		high++
	}

	f.holes = slices.Replace(f.holes, low, high, hole)
	return size, nil
}

// Blocks implements Allocator.
func (f *Fit) Blocks() []Block { return f.allBlocks(f.holes) }

// Move is a move of a block during compaction, with the addresses that its user knows.
type Move struct{ From, To, Size int64 }

// Compact moves the blocks of each region to its low end, in order, and returns the moves. Afterwards, addresses that
// were freed earlier are bad addresses.
func (f *Fit) Compact() []Move {
	var moves []Move
	blocks := f.Blocks()
	f.holes = nil
	f.freedAddresses = map[int64]bool{}
	f.rover = 0

	for _, r := range f.regions {
		cursor := r.Start
		for _, b := range blocks {
			if !b.Used || b.Start < r.Start || b.Start >= r.End() {
				continue
			}
			// Sizes are multiples of the alignment, so the block that follows is aligned too.
			start, _, _ := f.placeInHole(Block{Start: cursor, Size: r.End() - cursor}, b.Requested)
			if start > cursor {
				f.holes = append(f.holes, Block{Start: cursor, Size: start - cursor})
			}
			if start != b.Start {
				from := b.Start + f.opts.Header
				moves = append(moves, Move{from, start + f.opts.Header, b.Size})
				delete(f.usedBlocks, from)
				b.Start = start
				f.usedBlocks[start+f.opts.Header] = b
			}
			cursor = b.End()
		}

		if cursor < r.End() {
			f.holes = append(f.holes, Block{Start: cursor, Size: r.End() - cursor})
		}
	}
	return moves
}
